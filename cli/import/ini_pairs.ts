/**
 * Reads INI files as PHP, Python, git, MySQL and systemd write them. Where the dialects disagree, a value stays as
 * written or its line is rejected. The `ini` package is not used because it cuts `a#b` to `a`, turns `'1.10'` into
 * `1.1`, and splits a multi-line value into names, all without an error.
 *
 * Nothing is expanded or inherited, and no other file is read: `!includedir` is a key like any other. A name without a
 * value has the empty value. `a[] = 1` gives a JSON list of strings.
 */
import { Budget } from "./expanded_size.ts";
import { badLine, type Pair, pairOf } from "./pair.ts";
import type { FlatDocument } from "./tree.ts";
import { windowsPath } from "../input/escaped_field.ts";
import { keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { stringEnd } from "../../src/lib/text/json.ts";

interface IniEntry {
  /** The section and the name, joined by a slash. */
  readonly key: string;
  readonly line: number;
  readonly value: string;
  readonly isQuoted: boolean;
  /** Whether nothing follows the delimiter. A name without a delimiter is not blank. */
  readonly isBlank: boolean;
}

type Value = Pick<IniEntry, "value" | "isQuoted">;

const sectionHeader = /^\[(?!\[[^\]]*\]\])(.+?)\]\s*(?:[;#].*)?$/;
const bareName = /^([\w.-]+)(?:\s+[;#].*)?$/;
const includeDirective = /^(!include(?:dir)?)(\s.*)$/;
const commentOrEnd = /^\s*(?:[;#]|$)/;
/** The files of git, MySQL, PHP, EditorConfig and systemd, in which indentation has no meaning, and a name may be repeated. */
const flatDialect = /(?:gitconfig|git[/\\]config|php\.ini|\.(?:gitmodules|cnf|editorconfig|service))$/i;
/** In these files, each indented line continues a value. */
const pythonDialect = /(?:setup\.cfg|(?:tox|pytest)\.ini)$/i;
const quoteHint = "put single quotes around the value";

/** `text` has LF line endings. Throws USAGE and TOO_LARGE. */
export function readIni(text: string, file = "-", budget = new Budget()): FlatDocument {
  const dialect = flatDialect.test(file) ? "flat" : pythonDialect.test(file) ? "python" : null;
  const groups = new Map<string, [IniEntry, ...IniEntry[]]>();
  for (const entry of new IniReader(text.split("\n"), dialect).entries()) {
    budget.spend("bytes", entry.key.length + entry.value.length);
    const key = entry.key.replace(/\[\]$/, ""); // an element of a PHP array
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [entry]);
    else if (dialect === "flat" || key !== entry.key) group.push(entry);
    else
      throw badLine(
        entry.line,
        `it repeats the name of line ${group[0].line}`,
        "remove one line, or write NAME[] = VALUE for each item of a list",
      );
  }
  const pairs = [...groups].map(([key, group]) => {
    const [{ key: written, line, value, isQuoted, isBlank }] = group;
    if (group.length > 1 || written !== key)
      return pairOf({ key, value: JSON.stringify(group.map((item) => item.value)) }, line);
    const [, own, other] = /%\((\w+)\)s|\$\{([\w:]+)\}/.exec(isQuoted ? "" : value) ?? [];
    const name = own ?? other?.replace(":", "/");
    if (name !== undefined && [key.replace(/[^/]*$/, ""), "DEFAULT/", ""].some((section) => groups.has(section + name)))
      throw badLine(
        line,
        "it refers to another value, and proa expands nothing",
        `write that value in its place, or ${quoteHint}`,
      );
    return { ...pairOf({ key, value }, line), isBlank };
  });
  return { pairs: pairs.map((pair) => besideValues(pair, groups)), nulls: [] };
}

/** A value has no members. Beside `b` of `[a]`, the section `[a.b.c]` is therefore recorded as the name `b/c` of `a`. */
function besideValues(pair: Pair, values: ReadonlyMap<string, unknown>): Pair {
  const key = Buffer.from(pair.command.key).toString();
  const names: string[] = [];
  let start = 0;
  for (const { index } of key.matchAll(/\//g)) {
    if (values.has(key.slice(0, index))) continue;
    names.push(key.slice(start, index));
    start = index + 1;
  }
  const type = keyTypeOf("text", [...names, key.slice(start)]);
  return type.slashes.length === 0 ? pair : { ...pair, command: { ...pair.command, type } };
}

class IniReader {
  /** The index of the next line, which is also the number of the latest line. */
  private next = 0;

  constructor(
    private readonly lines: readonly string[],
    private readonly dialect: "flat" | "python" | null,
  ) {}

  *entries(): Generator<IniEntry, void, void> {
    let prefix = "";
    while (this.next < this.lines.length) {
      const raw = this.lines[this.next++] ?? "";
      const text = raw.trim();
      const line = this.next;
      if (commentOrEnd.test(text)) continue;
      const section = sectionHeader.exec(text)?.[1];
      if (section !== undefined) {
        prefix = `${sectionPath(section.trim())}/`;
        continue;
      }
      const [name, rest] = splitEntry(text, line);
      const value = rest === null ? { value: "", isQuoted: false } : this.readValue(rest, indentOf(raw));
      yield { key: prefix + name, line, ...value, isBlank: rest !== null && value.value === "" && !value.isQuoted };
    }
  }

  /** `rest` follows the delimiter on the latest line. Consumes the other lines of the value. */
  private readValue(rest: string, indent: number): Value {
    const text = rest.trim();
    const line = this.next;
    if (/^(?:"""|''')/.test(text)) throw badLine(line, "INI has no triple quotes", "--from toml reads them");
    if (text.startsWith('"') && closingQuote(text, 1) === -1) return this.readOpenQuote(text, line);
    const joined = this.joinContinued(rest, line);
    const end = /^["']/.test(text) ? quotedEnd(joined.trim()) : -1;
    const isQuoted = end !== -1 && commentOrEnd.test(joined.trim().slice(end + 1));
    const first = isQuoted ? joined.trim().slice(0, end + 1) : this.withoutComment(joined, line);
    const indented = this.dialect === "flat" ? [] : this.readIndented(first, indent);
    if (indented.length > 0) return { value: [first, ...indented].join("\n").trim(), isQuoted: false };
    if (!isQuoted) return { value: first, isQuoted };
    return { value: first.startsWith('"') ? this.unescaped(first.slice(1, -1), line) : first.slice(1, -1), isQuoted };
  }

  /** A quoted value continues until its closing quote, as in PHP. A backslash joins its lines, as in git. */
  private readOpenQuote(text: string, line: number): Value {
    if (text.endsWith('\\"')) return { value: text.slice(1, -1), isQuoted: true }; // "C:\dir\"
    const parts = [text.slice(1)];
    while (this.next < this.lines.length) {
      const part = this.lines[this.next++] ?? "";
      const end = closingQuote(part, 0);
      parts.push(end === -1 ? part : part.slice(0, end));
      if (end === -1) continue;
      if (!commentOrEnd.test(part.slice(end + 1))) break;
      return { value: this.unescaped(parts.join("\n").replaceAll("\\\n", ""), line), isQuoted: true };
    }
    throw badLine(line, "a quote is not closed");
  }

  /** A final backslash continues the line only after a space or comma, because Windows paths end with one too. */
  private joinContinued(first: string, line: number): string {
    const parts: string[] = [];
    let part = first;
    while (/[\s,]\\$/.test(part) && part.trim() !== "\\" && !/\s[;#]\s/.test(part)) {
      parts.push(part.slice(0, -1));
      if (this.next === this.lines.length) throw badLine(line, "the value is incomplete");
      part = (this.lines[this.next++] ?? "").trimEnd();
    }
    return parts.join("") + part;
  }

  /** The deeper-indented lines that continue a value, as in Python. */
  private readIndented(first: string, indent: number): readonly string[] {
    const parts: string[] = [];
    // After a complete value, an indented name or section is more likely uneven indentation.
    const isComplete = first !== "" && !/^[\w.-]+\s*=|[,\\]$/.test(first);
    let emptyLines = 0;
    for (let at = this.next; at < this.lines.length; at++) {
      const raw = this.lines[at] ?? "";
      const text = raw.trim();
      if (text === "") emptyLines++;
      if (commentOrEnd.test(text)) continue;
      if (indentOf(raw) <= indent) break;
      if (isComplete && parts.length === 0 && (/^\w[\w .-]*=(?!=)/.test(text) || sectionHeader.test(text))) break;
      const mayBeEntry = /^[\w.-]+(?: *=(?!=)|:\s)/.test(text) || (isComplete && bareName.test(text));
      if (mayBeEntry && this.dialect === null)
        throw badLine(
          at + 1,
          "it may be a setting, or continue the value above it",
          "remove its indentation, or put double quotes around the whole value",
        );
      parts.push("\n".repeat(emptyLines) + text);
      [emptyLines, this.next] = [0, at + 1];
    }
    return parts;
  }

  /** A comment needs a space on both sides of its marker, so that `#fff` and `a;b` stay whole. */
  private withoutComment(text: string, line: number): string {
    let isInQuotes = false;
    for (const { 0: found, index } of text.matchAll(/\\.|"|(?<=\s)[;#]+/g)) {
      if (found === '"') isInQuotes = !isInQuotes;
      if (isInQuotes || !/^[;#]/.test(found)) continue;
      const value = text.slice(0, index).trim();
      const after = text.charAt(index + found.length);
      const isScalar = /^(?:[-+]?\d[\d._]*|true|false|on|off|yes|no)$/i.test(value);
      if (isScalar || (after === "" ? value !== "" : /\s/.test(after))) return value;
      if (value !== "")
        throw badLine(
          line,
          "its ; or # may begin a comment, or belong to the value",
          `put a space after it, or ${quoteHint}`,
        );
    }
    return text.trim();
  }

  /** The dialects agree only on `\"` and `\\`. Any other backslash suggests a Windows path or a regular expression. */
  private unescaped(content: string, line: number): string {
    const escape = /\\(["\\])/g;
    if (!content.replace(escape, "").includes("\\")) return content.replace(escape, "$1");
    if (!windowsPath.test(content) && !content.replace(/\\["\\ntb]/g, "").includes("\\"))
      throw badLine(
        line,
        "git reads its backslash as an escape, and PHP keeps it",
        "write the value as it should be stored, in single quotes",
      );
    return content;
  }
}

/** `[a.b]` and git's `[a "b"]` are subsections. Any other name, such as `[*.js]`, stays as written. */
function sectionPath(section: string): string {
  return /^[\w.-]+$/.test(section) ? section.replace(/\b\.\b/g, "/") : section.replace(/^([\w.-]+)\s+"(.*)"$/, "$1/$2");
}

/** The name and the text after the delimiter; null for a name without a value, such as MySQL's `skip-networking`. */
function splitEntry(text: string, line: number): readonly [string, string | null] {
  const [, word, path = null] = bareName.exec(text) ?? includeDirective.exec(text) ?? [];
  if (word !== undefined) return [word, path];
  const delimiter = text.search(text.includes("=") ? /=|:\s(?!\s*=)/ : /:/);
  if (delimiter < 1 || text.startsWith("["))
    throw badLine(
      line,
      "it is neither [SECTION] nor NAME=VALUE",
      "if the file is not INI, name its format with --from",
    );
  return [
    text
      .slice(0, delimiter)
      .trim()
      .replace(/^"(.+)"$/, "$1"),
    text.slice(delimiter + 1),
  ];
}

/** The offset of the quote that matches the first character; -1 if there is none. */
function quotedEnd(text: string): number {
  return text.startsWith('"') ? closingQuote(text, 1) : text.indexOf("'", 1);
}

function closingQuote(text: string, from: number): number {
  const end = stringEnd(text, from - 1);
  return end === text.length ? -1 : end;
}

/** A tab counts as eight spaces. */
function indentOf(line: string): number {
  return line.slice(0, line.search(/\S|$/)).replaceAll("\t", "        ").length;
}
