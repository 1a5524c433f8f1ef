/** Splits a line into words: at whitespace, with quotes around words that contain it, or exactly at tabs. */
import { curlyQuoteError } from "./curly_quotes.ts";
import { FieldError } from "./escaped_field.ts";

/** Words are returned escaped, as input for {@link escapedField}. Every function throws {@link FieldError}. */
export interface LineWords {
  /** The next word; empty at the end of the line. */
  next(): string;
  /** The last word of the line, which is a value. */
  last(): string;
  readonly isAtEnd: boolean;
}

/** A line with tabs after its first two words is tab-separated. In other lines, spaces and tabs both separate words. */
export function lineWords(line: string): LineWords {
  const text = line.trimStart();
  return /^[^\s"']+\t[^\s"']+(?:\t|$)/.test(text)
    ? new TabSeparatedFields(text)
    : new SpaceSeparatedWords(text.trimEnd());
}

/** Fields are not trimmed. Spreadsheets append empty fields. */
class TabSeparatedFields implements LineWords {
  private readonly fields: string[];

  constructor(text: string) {
    this.fields = text.split("\t");
  }

  get isAtEnd(): boolean {
    return this.fields.every((field) => field === "");
  }

  next(): string {
    return this.fields.shift() ?? "";
  }

  last(): string {
    const value = this.next();
    if (this.isAtEnd) return value;
    throw new FieldError("text follows its last field: write a tab in a value as \\t");
  }
}

const plainWord = /^([^ \t]*)[ \t]*/;
const doubleQuoted = /^"((?:[^"\\]|\\.)*)"(?:[ \t]+|$)/s;
const singleQuoted = /^'([^']*)'(?:[ \t]+|$)/s;

class SpaceSeparatedWords implements LineWords {
  constructor(private rest: string) {}

  get isAtEnd(): boolean {
    return this.rest === "";
  }

  next(): string {
    if (/^["']/.test(this.rest)) return this.quoted();
    this.rejectCurlyQuote();
    const word = this.take(plainWord);
    if (!/\s/.test(word)) return word;
    throw new FieldError("a word contains a non-ASCII space: type it again");
  }

  last(): string {
    this.rejectCurlyQuote();
    const value = /^["']/.test(this.rest) ? this.quoted() : this.take(plainWord);
    if (this.isAtEnd) return value;
    throw new FieldError(
      "text follows the value: a line has no options or comments, and a value with spaces needs quotes",
    );
  }

  private rejectCurlyQuote(): void {
    const error = curlyQuoteError(this.rest);
    if (error !== null) throw new FieldError(error);
  }

  private quoted(): string {
    if (doubleQuoted.test(this.rest))
      return this.take(doubleQuoted).replace(/\\(.)/gs, (escape, character) => (character === '"' ? '"' : escape));
    if (singleQuoted.test(this.rest)) return this.take(singleQuoted).replaceAll("\\", "\\\\");
    throw new FieldError("a quote is not closed, or closed inside of a word");
  }

  private take(pattern: RegExp): string {
    const match = pattern.exec(this.rest);
    this.rest = this.rest.slice(match?.[0].length ?? 0);
    return match?.[1] ?? "";
  }
}
