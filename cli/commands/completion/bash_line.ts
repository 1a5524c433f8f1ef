/**
 * Parses incomplete bash lines. Readline replaces only the part of the last word after an open quote or a character
 * such as `:`, so a completion must be written as the remainder of that word.
 */
export interface BashLine {
  readonly words: readonly string[];
  /** The last word so far: its unquoted text, and the prefix that readline does not replace. */
  readonly currentWord: string;
  readonly kept: string;
  readonly quote: Quote | null;
}

/** The open quote. Only `$'` supports escapes. */
type Quote = "'" | '"' | "$'";

/** Reads `line` up to the cursor; `replaced` is the part at its end that readline replaces. */
export function readBashLine(line: string, replaced: string): BashLine {
  const whole = split(line);
  const start = line.length - replaced.length;
  const keptWords = split(line.slice(0, start)).words;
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

const escapes: Readonly<Record<string, string>> = { "\n": "\\n", "\t": "\\t", "\r": "\\r", "'": "\\'", "\\": "\\\\" };

function escapeAnsiC(text: string, opening: string): string {
  const inner = text.replace(
    /[\0-\x1f\x7f'\\]/g,
    (character) => escapes[character] ?? `\\${character.charCodeAt(0).toString(8).padStart(3, "0")}`,
  );
  return `${opening}${inner}'`;
}

interface SplitLine {
  /** The last word is still being typed, and may be empty. */
  readonly words: readonly string[];
  /** The offset of the last word. */
  readonly lastWordOffset: number;
  readonly quote: Quote | null;
}

function split(line: string): SplitLine {
  const words: string[] = [];
  let word = "";
  let lastWordOffset = 0;
  let isBlank = true;
  let quote: Quote | null = null;
  for (let at = 0; at < line.length; at++) {
    const character = line.charAt(at);
    const next = line.charAt(at + 1);
    if (quote === null && /\s/.test(character)) {
      if (!isBlank) words.push(word);
      [word, isBlank, lastWordOffset] = ["", true, at + 1];
      continue;
    }
    isBlank = false;
    if (quote === null && character === "$" && next === "'") [quote, at] = ["$'", at + 1];
    else if (quote === null && (character === "'" || character === '"')) quote = character;
    else if (quote !== null && character === quote.slice(-1)) quote = null;
    else if (character === "\\" && quote !== "'") {
      const [length, text] = readEscape(line.slice(at + 1), quote);
      word += text;
      at += length;
    } else word += character;
  }
  return { words: [...words, word], lastWordOffset, quote };
}

/** The character that a backslash escape produces, and the length of the escape. */
function readEscape(text: string, quote: Quote | null): [length: number, text: string] {
  const first = text.charAt(0);
  if (quote === '"' && !/["\\$`]/.test(first)) return [0, "\\"];
  if (quote !== "$'") return [1, first];
  const octal = /^[0-7]{1,3}/.exec(text)?.[0];
  if (octal !== undefined) return [octal.length, String.fromCharCode(parseInt(octal, 8))];
  const character = Object.entries(escapes).find(([, escape]) => escape[1] === first)?.[0];
  return [1, character ?? `\\${first}`];
}
