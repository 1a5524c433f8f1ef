/**
 * Reads `.env` files as shells and dotenv write them, and rejects a value on which they disagree. The dotenv parsers are not used because
 * they skip malformed lines and cut `a#b` to `a` without an error.
 */
import { badLine, pairOf, type Pair } from "./pair.ts";
import { curlyQuoteError } from "../input/curly_quotes.ts";
import { windowsPath } from "../input/escaped_field.ts";
import type { Line } from "../input/line_reader.ts";

export const envName = /^[A-Za-z_][A-Za-z0-9_.-]*$/;
const assignment = /^\s*(?:export\s+)?(\w[\w.-]*)\s*=([ \t]*)(.*)$/s;

/** The maximum length of a quoted value, over all its lines. Characters. */
const valueLengthMax = 4 * 1024 * 1024;

/** Whether `line` sets a variable. */
export function isAssignment(line: string): boolean {
  return assignment.test(line);
}

/** A quoted value that continues on the next line. */
interface PendingValue {
  readonly name: string;
  readonly line: number;
  /** Empty for a value without quotes. */
  readonly quote: string;
  /** Whether the value is a certificate or key in PEM format, without quotes. */
  readonly isPem: boolean;
  text: string;
}

/** Parses the lines of a file in order. Throws USAGE. */
export class EnvReader {
  private open: PendingValue | null = null;

  /** `isGuess`: neither the file name nor --from says that the input is a `.env` file. */
  constructor(private readonly isGuess: boolean) {}

  /** The pair that ends on this line, or null. */
  push({ number, text }: Line): Pair | null {
    if (this.open !== null) {
      this.open.text += `\n${text}`;
      if (this.open.text.length > valueLengthMax) this.finish();
      return continues(this.open, `\n${text}`) ? null : this.complete(this.open);
    }
    if (/^\s*(?:#|$)/.test(text)) return null;
    const [, name, gap = "", rest = ""] = assignment.exec(text) ?? [];
    const value = gap !== "" && rest.startsWith("#") ? gap + rest : rest; // a # after a blank begins a comment
    if (name === undefined) throw badLine(number, "it is not NAME=VALUE", "a comment begins with #");
    const quote = /^["']/.exec(value)?.[0] ?? "";
    if (quote === "" && /;\s*export\s+\w+=/.test(value))
      throw badLine(number, "it sets several variables", "put each variable on its own line");
    if (this.isGuess && isAmbiguous(name, rest, gap !== ""))
      throw badLine(number, "its value depends on the format", "add --from env, --from properties or --from toml");
    const error = value.startsWith("$'") ? "proa does not read the quotes $'…' of bash" : curlyQuoteError(value);
    if (error !== null) throw badLine(number, error, "JSON holds every value: direnv export json, or jq -n env");
    this.open = { name, line: number, quote, isPem: value.startsWith("-----BEGIN "), text: value };
    return continues(this.open, value) ? null : this.complete(this.open);
  }

  /** Throws USAGE if a quote is still open. */
  finish(): void {
    if (this.open !== null)
      throw badLine(this.open.line, this.open.quote === "" ? "the value is incomplete" : "a quote is not closed");
  }

  private complete(open: PendingValue): Pair {
    const { name, line, text } = open;
    this.open = null;
    if (open.quote === "") {
      const value = withoutComment(text.replaceAll("\\\n", ""), line);
      rejectDoubts(value, unquotedDoubts, line);
      const pair = pairOf({ key: name, value }, line);
      return value === "" ? { ...pair, isBlank: true } : pair;
    }
    const end = closingQuote(text, open.quote);
    const content = text.slice(1, end);
    const rest = text.slice(end + 1).trim();
    if (text.startsWith('"') && windowsPath.test(content))
      throw badLine(line, "the value begins like a Windows path, whose backslashes would be escapes", literalHint);
    if (rest !== "" && !rest.startsWith("#")) throw badLine(line, "text follows the quote that closes the value");
    if (open.quote === "'") return pairOf({ key: name, value: content.replaceAll(escapedQuote, "'") }, line);
    rejectDoubts(content.replace(knownEscape, " "), doubleQuotedDoubts, line);
    const value = content.replace(knownEscape, (escape) => (escape === "\\n" ? "\n" : "\r"));
    return pairOf({ key: name, value }, line);
  }
}

/** What shells, `docker --env-file` and the dotenv libraries read differently. */
type Doubts = readonly (readonly [RegExp, string])[];

const doubleQuotedDoubts: Doubts = [
  [/\\/, "programs disagree about whether its backslash is an escape"],
  [/\$[\w{($!@#*?-]|`/, "other programs expand its $ or backtick, and proa expands nothing"],
];

const unquotedDoubts: Doubts = [
  ...doubleQuotedDoubts,
  // Node.js, Bun, Deno and dotenv end a value at any #, and shells do not.
  [/#|\s;/, "programs disagree about whether its # or ; begins a comment"],
  [/[ \t][A-Z_][A-Z\d_]*=/, "a shell reads its second NAME=VALUE as another variable"],
];

const literalHint =
  "write the value as it should be stored, in single quotes; or use JSON or YAML, as in sops --output-type json";

function rejectDoubts(value: string, doubts: Doubts, line: number): void {
  for (const [pattern, reason] of doubts) if (pattern.test(value)) throw badLine(line, reason, literalHint);
}

/** Whether a value continues after its latest line, which begins with the opening quote or the line feed before it. */
function continues({ quote, isPem }: PendingValue, latest: string): boolean {
  if (quote !== "") return closingQuote(latest, quote) === -1;
  return isPem ? !latest.includes("-----END ") : /^[^#]*[\s,]\\$/.test(latest);
}

function withoutComment(text: string, line: number): string {
  const start = /\s#.*$/.exec(text)?.index ?? text.length;
  const value = text.slice(0, start);
  const comment = text.slice(start);
  if (value.split('"').length % 2 === 0 && comment.includes('"'))
    throw badLine(line, "a # inside quotes would begin a comment", "put single quotes around the whole value");
  if ((value.trim() === "" ? /^\s#+[^#\s]/ : /^\s#\d/).test(comment))
    throw badLine(line, "its # may begin a comment", "put a space after the #, or single quotes around the value");
  return value.trimEnd();
}

/** How shells write a single quote inside single quotes. */
const escapedQuote = "'\\''";

function closingQuote(text: string, quote: string): number {
  for (let at = 1; at < text.length; at++) {
    if (quote === '"' && text[at] === "\\") at++;
    else if (quote === "'" && text.startsWith(escapedQuote, at)) at += escapedQuote.length - 1;
    else if (text[at] === quote) return at;
  }
  return -1;
}

/** Whether Java properties or TOML would give another key or value. Only they have lower-case names. */
function isAmbiguous(name: string, value: string, isSpaced: boolean): boolean {
  if (!/[a-z]/.test(name)) return false;
  if (name.includes(".") ? /^(?:["[{]|\d+_)/.test(value) : isSpaced && /^[[{]/.test(value)) return true;
  if (/^["']/.test(value)) return value.startsWith('"') && value.includes("\\u");
  return /(?:^|\s)#/.test(value) || unquotedDoubts.some(([doubt]) => doubt.test(value));
}

/** The escapes of a line end. Node.js and dotenv keep or reject `\"`, `\$`, `\t` and `\\`, and other programs decode them. */
const knownEscape = /\\(?:n|r(?=\\n|\n))/g;
