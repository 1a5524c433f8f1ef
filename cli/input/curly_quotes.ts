/** Quotes that a word processor or a chat has put in place of plain ones. */

/** The error for a text that begins with a curly quote; null for any other text. */
export function curlyQuoteError(text: string): string | null {
  const [quote] = /^[“”„‘’]/.exec(text) ?? [];
  if (quote === undefined) return null;
  return `${quote} is a typographic quote: type " instead, or put plain quotes around it if it is part of the text`;
}
