/** Wraps help pages to the terminal's width. Wrapped commands can still be pasted into a shell. */

/** A term and what it means; the meaning may be empty. */
export type Row = readonly [term: string, meaning: string];

/** A paragraph, or rows under a title. */
export type Part = string | Section;

export interface Section {
  readonly title: string;
  readonly rows: readonly Row[];
  /** Whether the terms are lines for a shell. */
  readonly isShellCode?: boolean;
}

/** Longer lines are hard to read, however wide the terminal is. */
export const columnsMax = 100;
const columnsMin = 20;
/** About four lines. */
const paragraphLengthMax = 400;
/** A longer term does not widen the column: its description starts on the next line. */
const termColumnsMax = 36;
/** If the column of descriptions would be narrower, descriptions go below their terms. */
const descriptionColumnsMin = 30;

/** The parts that are not empty, one below the other. */
export function pageText(parts: readonly Part[], columns: number): string {
  const width = Math.max(columns, columnsMin);
  const texts = parts.map((part) => (typeof part === "string" ? wrap(part, { width }) : sectionText(part, width)));
  return `${texts.filter((text) => text !== "").join("\n\n")}\n`;
}

/** Splits a description between sentences: before a paragraph gets long, and before a label such as `Operations:`. */
export function paragraphsOf(description: string): readonly string[] {
  const paragraphs: string[] = [];
  for (const sentence of description.split(/(?<=\.) +/)) {
    const last = paragraphs.at(-1);
    const startsTopic = /^\w+(?:, \w+)?: /.test(sentence) && description.length > paragraphLengthMax;
    if (last === undefined || startsTopic || last.length + sentence.length > paragraphLengthMax)
      paragraphs.push(sentence);
    else paragraphs[paragraphs.length - 1] = `${last} ${sentence}`;
  }
  return paragraphs;
}

function sectionText({ title, rows, isShellCode = false }: Section, width: number): string {
  if (rows.length === 0) return "";
  const fitting = rows.map(([term]) => term.length).filter((length) => length <= termColumnsMax);
  const termColumns = Math.max(0, ...fitting);
  const isTwoColumn = width - termColumns - 4 >= descriptionColumnsMin;
  const lines = rows.map(([term, description]) => {
    if (isTwoColumn && description !== "" && term.length <= termColumns)
      return `  ${term.padEnd(termColumns)}  ${wrap(description, { width, indent: termColumns + 4 })}`;
    const shown = isShellCode ? wrapLines(term, width) : wrap(term.trim(), { width, indent: 6, first: 2 });
    return `  ${shown}${description === "" ? "" : `\n      ${wrap(description, { width, indent: 6 })}`}`;
  });
  return [`${title}:`, ...lines].join("\n");
}

interface WrapOptions {
  readonly width: number;
  /** The prefix of all lines but the first. */
  readonly indent?: number;
  /** The prefix of the first line. Default: that of the other lines. */
  readonly first?: number;
  /** The suffix of a line that is continued. */
  readonly continuation?: string;
}

/** `text` in lines, broken at blanks, and where a word is longer than a line. */
function wrap(text: string, options: WrapOptions): string {
  const available = options.width - (options.indent ?? 0);
  return join(
    text.split(" ").flatMap((word) => (word.length > available ? splitEvery(word, available) : [word])),
    options,
  );
}

/** Lines for a shell, broken with a backslash between words, and within quotes where a word is too long. */
function wrapLines(text: string, width: number): string {
  return text
    .split("\n")
    .map((line) => {
      const words = line.match(/(?:[^\s'"]|'[^']*'|"[^"]*")+/g) ?? [];
      return join(
        words.map((word) => (word.length > width - 6 ? foldQuoted(word, width) : word)),
        { width, indent: 4, first: 2, continuation: " \\" },
      );
    })
    .join("\n  ");
}

/** Splits a single-quoted word into adjacent pieces, which a shell joins again if no space separates them. */
function foldQuoted(word: string, width: number): string {
  if (!/^'[^']*'$/.test(word)) return word;
  return splitEvery(word.slice(1, -1), width - 7)
    .map((piece) => `'${piece}'`)
    .join("\\\n");
}

function splitEvery(text: string, length: number): readonly string[] {
  return Array.from({ length: Math.ceil(text.length / length) }, (_, at) => text.slice(at * length, (at + 1) * length));
}

function join(words: readonly string[], { width, indent = 0, first = indent, continuation = "" }: WrapOptions): string {
  const lines: string[] = [];
  for (const word of words) {
    const line = lines.at(-1);
    const available = width - continuation.length - (lines.length === 1 ? first : indent);
    if (line !== undefined && line.length + 1 + word.length <= available) lines[lines.length - 1] = `${line} ${word}`;
    else lines.push(word);
  }
  return lines.join(`${continuation}\n${" ".repeat(indent)}`);
}
