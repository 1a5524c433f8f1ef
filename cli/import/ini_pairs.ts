/**
 * Reads INI files as PHP, Python, git, MySQL and systemd write them. Where the dialects disagree, a value stays as
 * written or a note names its line. The `ini` package is not used because it cuts `a#b` to `a`, turns `'1.10'` into
 * `1.1`, and splits a multi-line value into names, all without an error.
 *
 * Nothing is expanded or inherited, and no other file is read: `!includedir` is a key like any other. A name without a
 * value has the empty value. A repeated name, or `a[] = 1`, gives a JSON list of strings.
 */
import { checkExpandedBytes } from "./expanded_size.ts";
import { LineNotes } from "./line_notes.ts";
import { badLine, pairOf } from "./pair.ts";
import type { FlatDocument } from "./tree.ts";
import { stringEnd } from "../../src/lib/json.ts";

export interface IniEntry {
  /** The section and the name, joined by a slash. */
  readonly key: string;
  readonly line: number;
  readonly value: string;
  readonly isQuoted: boolean;
  /** Whether nothing follows the delimiter. A name without a delimiter is not blank. */
  readonly isBlank: boolean;
}

export interface IniDocument extends FlatDocument {
  readonly entries: readonly IniEntry[];
}

const noteTexts = {
  comment: "a comment was removed from the value",
  marker: "a ; or # was kept as part of the value",
  repeated: "the values of a repeated name were stored as a JSON list",
  backslash: "backslashes inside quotes were kept as written",
  quotes: "the quotes around a value were removed, although Python keeps them",
  joined: "a line was joined to the value above it",
  reference: "a reference to another value was not expanded",
  inherited: "a value of [DEFAULT] was not copied to the other sections",
} as const;

type Value = Pick<IniEntry, "value" | "isQuoted">;

const sectionHeader = /^\[(?!\[[^\]]*\]\])(.+?)\]\s*(?:[;#].*)?$/;
const bareName = /^([\w.-]+)(?:\s+[;#].*)?$/;
const includeDirective = /^(!include(?:dir)?)(\s.*)$/;
const commentOrEnd = /^\s*(?:[;#]|$)/;
/** The files of git, MySQL, PHP, EditorConfig and systemd, in which indentation has no meaning. */
const ignoresIndentation = /(?:gitconfig|git[/\\]config|php\.ini|\.(?:gitmodules|cnf|editorconfig|service))$/i;

/** `text` has LF line endings. Throws USAGE and TOO_LARGE. */
export function readIni(text: string, file = "-"): IniDocument {
  const reader = new IniReader(text.split("\n"), !ignoresIndentation.test(file));
  const entries = [...reader.entries()];
  checkExpandedBytes(entries.reduce((bytes, { key, value }) => bytes + key.length + value.length, 0));
  const groups = new Map<
    string,
    { readonly line: number; readonly values: string[]; readonly isBlank: boolean; isList: boolean }
  >();
  for (const { key, line, value, isBlank } of entries) {
    const name = key.replace(/\[\]$/, ""); // an element of a PHP array
    const group = groups.getOrInsert(name, { line, values: [], isBlank, isList: name !== key });
    if (group.values.push(value) === 1 || group.isList) continue;
    group.isList = true;
    reader.notes.add("repeated", line);
  }
  const pairs = [...groups].map(([key, { line, values, isBlank, isList }]) => {
    const pair = pairOf({ key, value: isList ? JSON.stringify(values) : values[0] }, line);
    return isBlank && !isList ? { ...pair, isBlank } : pair;
  });
  const hasOtherSections = entries.some(({ key }) => !key.startsWith("DEFAULT/"));
  for (const { key, line, value, isQuoted } of entries) {
    if (isQuoted) reader.notes.add("quotes", line);
    if (/%\(\w+\)s|\$\{[\w:.]+\}/.test(value)) reader.notes.add("reference", line);
    if (hasOtherSections && key.startsWith("DEFAULT/")) reader.notes.add("inherited", line);
  }
  const notes = reader.notes.list();
  if (pairs.length === 0) notes.push("the input was read as INI, and has only section headers and comments");
  return { pairs, nulls: [], entries, notes };
}

class IniReader {
  readonly notes = new LineNotes(noteTexts);
  /** The index of the next line, which is also the number of the latest line. */
  private next = 0;

  constructor(
    private readonly lines: readonly string[],
    private readonly joinsIndented: boolean,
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
    const indented = this.joinsIndented ? this.readIndented(first, indent) : [];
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
      this.notes.add("joined", this.next);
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
      this.notes.add("joined", this.next);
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
      parts.push("\n".repeat(emptyLines) + text);
      [emptyLines, this.next] = [0, at + 1];
      this.notes.add("joined", this.next);
    }
    return parts;
  }

  /** A comment needs a space on both sides of its marker, so that `#fff` and `Order #5` stay whole. */
  private withoutComment(text: string, line: number): string {
    let isInQuotes = false;
    let hasMarker = false;
    for (const { 0: found, index } of text.matchAll(/\\.|"|(?<=\s)[;#]+/g)) {
      if (found === '"') isInQuotes = !isInQuotes;
      if (isInQuotes || !/^[;#]/.test(found)) continue;
      const value = text.slice(0, index).trim();
      const after = text.charAt(index + found.length);
      const isScalar = !hasMarker && /^(?:[-+]?\d[\d._]*|true|false|on|off|yes|no)$/i.test(value);
      if (isScalar || (after === "" ? value !== "" : /\s/.test(after))) {
        this.notes.add("comment", line);
        return value;
      }
      if (!hasMarker) this.notes.add("marker", line);
      hasMarker = true;
    }
    // PHP and git begin a comment without a space too.
    if (/[;#]/.test(text.replace(/"[^"]*"/g, ""))) this.notes.add("marker", line);
    return text.trim();
  }

  /** The dialects agree only on `\"` and `\\`. Any other backslash suggests a Windows path or a regular expression. */
  private unescaped(content: string, line: number): string {
    const escape = /\\(["\\])/g;
    if (!content.replace(escape, "").includes("\\")) return content.replace(escape, "$1");
    this.notes.add("backslash", line);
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
