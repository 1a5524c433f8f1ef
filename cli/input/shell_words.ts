/** Splits a command line into words: at proa's own prompt, and for the completion of bash. */
import { ProaError } from "../../src/lib/errors.ts";

/** The open quote. Only `$'` supports escapes. */
export type Quote = "'" | '"' | "$'";

/** The prompt has no `$'`, and there a backslash in double quotes escapes any character. */
type Dialect = "bash" | "prompt";

interface SplitLine {
  /** The last word is still being typed, and may be empty. */
  readonly words: readonly string[];
  /** The offset of the last word. */
  readonly lastWordOffset: number;
  readonly quote: Quote | null;
}

/** The escapes of `$'`, by character. */
export const escapes: Readonly<Record<string, string>> = {
  "\n": "\\n",
  "\t": "\\t",
  "\r": "\\r",
  "'": "\\'",
  "\\": "\\\\",
};

/** The words of a complete line at the prompt. Throws USAGE for an unclosed quote. */
export function splitWords(line: string): readonly string[] {
  const { words, lastWordOffset, quote } = splitLine(line, "prompt");
  if (quote === null) return lastWordOffset === line.length ? words.slice(0, -1) : words;
  throw new ProaError("USAGE", `Cannot read the line: a ${quote} is not closed`, {
    hint: `close it, or write \\${quote}`,
  });
}

/** Splits a line that may be incomplete. Text in single quotes is literal. */
export function splitLine(line: string, dialect: Dialect): SplitLine {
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
    if (dialect === "bash" && quote === null && character === "$" && next === "'") [quote, at] = ["$'", at + 1];
    else if (quote === null && (character === "'" || character === '"')) quote = character;
    else if (quote !== null && character === quote.slice(-1)) quote = null;
    else if (character === "\\" && quote !== "'") {
      const [length, text] =
        dialect === "bash" ? readEscape(line.slice(at + 1), quote) : [1, next === "" ? "\\" : next];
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
