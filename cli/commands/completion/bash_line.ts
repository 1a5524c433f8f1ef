/**
 * Parses incomplete bash lines. Readline replaces only the part of the last word after an open quote or a character
 * such as `:`, so a completion must be written as the remainder of that word.
 */
import { escapes, type Quote, splitLine } from "../../input/shell_words.ts";

export interface BashLine {
  readonly words: readonly string[];
  /** The last word so far: its unquoted text, and the prefix that readline does not replace. */
  readonly currentWord: string;
  readonly kept: string;
  readonly quote: Quote | null;
}

/** Reads `line` up to the cursor; `replaced` is the part at its end that readline replaces. */
export function readBashLine(line: string, replaced: string): BashLine {
  const whole = splitLine(line, "bash");
  const start = line.length - replaced.length;
  const keptWords = splitLine(line.slice(0, start), "bash").words;
  const kept = start > whole.lastWordOffset ? (keptWords.at(-1) ?? "") : "";
  return { words: whole.words.slice(0, -1), currentWord: whole.words.at(-1) ?? "", kept, quote: whole.quote };
}

/**
 * What readline inserts for each of `texts`. If one needs quoting, all are quoted, because readline inserts their
 * common prefix first. Texts that the open quote cannot hold are omitted.
 */
export function bashCompletions(texts: readonly string[], { kept, quote }: BashLine): readonly string[] {
  const suffixes = texts.filter((text) => text.startsWith(kept)).map((text) => text.slice(kept.length));
  if (quote !== null) return suffixes.flatMap((rest) => quoteWith(quote, rest) ?? []);
  const isPlain = suffixes.every((rest) => /^[\w@%+=:,./-]*$/.test(rest));
  return isPlain ? suffixes : suffixes.map((rest) => quoteWith("'", rest) ?? escapeAnsiC(rest, "$'"));
}

/** A quoted text; null where the quote cannot hold it. */
function quoteWith(quote: Quote, text: string): string | null {
  if (quote === "$'") return escapeAnsiC(text, "'");
  if (/[\0-\x1f\x7f]/.test(text)) return null;
  if (quote === "'") return `'${text.replaceAll("'", "'\\''")}'`;
  return text.includes("!") ? null : `"${text.replace(/["\\$`]/g, "\\$&")}"`; // bash looks for "!" in its history
}

function escapeAnsiC(text: string, opening: string): string {
  const inner = text.replace(
    /[\0-\x1f\x7f'\\]/g,
    (character) => escapes[character] ?? `\\${character.charCodeAt(0).toString(8).padStart(3, "0")}`,
  );
  return `${opening}${inner}'`;
}
