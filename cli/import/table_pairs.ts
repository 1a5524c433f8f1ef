/** Reads keys and values from a CSV or TSV table, row by row. Every cell is treated as text. */
import { pipeline, Readable } from "node:stream";
import { CsvError, Parser, type Options } from "csv-parse";
import { badLine, QuotingError, isKnownField, knownFields, pairOf, shortList, type Gap, type Pair } from "./pair.ts";
import { indexColumnCount, nameOf, type TableLayout } from "./table_layout.ts";

/** The maximum size of a row: a key and a 1 MiB value that consists of doubled quotes. Bytes. */
const rowBytesMax = 4 * 1024 * 1024;
/** The number of rows in a batch. */
const rowsMax = 500;

/** What programs read differently in a row: the cause, and the remedy. */
const doubts = {
  blanks: ["some programs keep the blanks around a cell", "remove them, or put quotes around the cell"],
  backslash: [
    "PostgreSQL and MySQL write a backslash as an escape, and other programs as itself",
    "save the table as CSV",
  ],
  quotes: ["some programs keep the quotes around a cell of TSV", "remove them, or save the table as CSV"],
} as const;

type Doubt = keyof typeof doubts;

interface Row {
  /** The row as it was written. */
  readonly raw: string;
  readonly record: readonly string[];
  /** The line of the input on which the row begins. */
  readonly line: number;
}

/**
 * The pairs of a table; `text` begins with its header. `isExplicit`: the format was specified, not detected.
 * Returns a gap if psql's row count exceeds the rows. Throws USAGE.
 */
export async function* pairsOfTable(
  text: AsyncIterable<string>,
  { separator, columns, hasRowNames, headerLine }: TableLayout,
  isExplicit: boolean,
): AsyncGenerator<readonly Pair[], Gap | null, void> {
  checkColumns(columns, headerLine);
  // The parser's own count takes a CRLF inside quotes for two lines.
  let nextLine = headerLine;
  const numbered = ({ record, raw }: Omit<Row, "line">): Row => {
    const line = nextLine++;
    for (const cell of record) nextLine += cell.match(/\r\n?|\n/g)?.length ?? 0;
    return { record, raw, line };
  };
  const options: Options<Row, Omit<Row, "line">> = {
    delimiter: separator,
    recordDelimiter: ["\r\n", "\n", "\r"],
    relaxColumnCount: true,
    relaxQuotes: true, // 5" and {"a":1} without quotes around them
    trim: true,
    raw: true,
    on_record: numbered,
    maxRecordSize: rowBytesMax,
  };
  const parser = new Parser(options as unknown as Options); // its types allow other records only with `columns`
  pipeline(Readable.from(text), parser, () => undefined); // an error also ends the loop below
  let pairs: Pair[] = [];
  let rows = 0;
  let gap: Gap | null = null;
  let header: readonly string[] | null = null;
  let headerStyle: readonly Doubt[] = [];
  try {
    for await (const { record, raw, line } of parser as AsyncIterable<Row>) {
      const names = (header ??= record.map(nameOf));
      if (line === headerLine) headerStyle = doubtsOf(raw, separator);
      const declared = separator === "|" ? declaredRows(record) : null;
      if (declared !== null && declared > rows) gap = { line, reason: `the table holds ${rows} of ${declared} rows` };
      if (line === headerLine || record.every((cell) => cell === "") || (separator === "|" && isSeparatorRow(record)))
        continue;
      if (record.every((cell, at) => nameOf(cell) === names[at]))
        throw badLine(line, "it repeats the header, as in concatenated tables", "remove the line");
      const key = record[columns.indexOf("key")] ?? "";
      if (!isExplicit && totalRowPattern.test(key))
        throw badLine(line, `${JSON.stringify(key)} may be the sum of a column`, totalHint);
      if (hasRowNames && record.length < columns.length) throw badLine(line, "it has fewer cells than the first row");
      const pair = pairOfRow(record, columns, line);
      const isBlank =
        pair.command.value.length === 0 && !cellsOf(raw, separator)[columns.indexOf("value")]?.includes('"');
      pairs.push(isBlank ? { ...pair, isBlank } : pair);
      // Blanks or quotes that the header has too are the style of the table.
      const doubt = doubtsOf(raw, separator).find((kind) => !headerStyle.includes(kind));
      if (doubt !== undefined) throw badLine(line, doubts[doubt][0], doubts[doubt][1]);
      rows++;
      if (pairs.length < rowsMax) continue;
      yield pairs;
      pairs = [];
    }
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    throw badLine(nextLine, reasonOf(error), quotesHint);
  }
  yield pairs;
  return gap;
}

/** The cells as they are written, without the text between quotes. */
function cellsOf(row: string, separator: TableLayout["separator"]): readonly string[] {
  return row.replace(/"[^"]*"/g, '""').split(separator);
}

function doubtsOf(raw: string, separator: TableLayout["separator"]): readonly Doubt[] {
  if (separator === "|" || !/[ "\\]/.test(raw)) return [];
  const row = raw.replace(/^[\r\n]+|[\r\n]+$/g, "");
  const cells = cellsOf(row, separator);
  const found: Doubt[] = cells.some((cell) => cell !== cell.trim() && !cell.trim().startsWith('"')) ? ["blanks"] : [];
  if (separator !== "\t") return found;
  if (/\\[\\tnrN]/.test(row)) found.push("backslash");
  // A spreadsheet quotes only a cell with a separator, a quote, a line break or outer blanks. Empty quotes are the empty value.
  if (/(?:^|\t)"(?! )[^"\t\n,]+(?<! )"(?:\t|$)/.test(row)) found.push("quotes");
  return found;
}

/** The label of a totals row below a table. Real keys are seldom capitalized. */
const totalRowPattern =
  /^(?:(?:Grand |Sub-?)?[Tt]otals?|TOTAL|Sum|Summe|Gesamt(?:summe)?|Somme|Suma|Totale|Totaal)\s*:?$/;
const totalHint = "remove the row, or import it as a key with --from csv or --from tsv";

/** Whether a row is the rule that psql, mysql and Markdown draw under the header, or psql's final row count. */
function isSeparatorRow(record: readonly string[]): boolean {
  if (declaredRows(record) !== null) return true;
  return record.some((cell) => cell !== "") && record.every((cell) => /^(?:\+?:?-{2,}[-+]*:?)?$/.test(cell));
}

/** The number in psql's final row count; null for any other row. */
function declaredRows(record: readonly string[]): number | null {
  const count = record.length === 1 ? /^\((\d+) rows?\)$/.exec(record[0] ?? "")?.[1] : undefined;
  return count === undefined ? null : Number(count);
}

/** The columns that an import does not read. */
export function ignoredColumns(columns: readonly string[]): readonly string[] {
  return columns.filter((name) => name !== "" && !isKnownField(name));
}

function checkColumns(columns: readonly string[], line: number): void {
  const hint = `proa reads the columns ${knownFields}; --key-column and --value-column select others`;
  // Ignoring an operation, or a misspelt condition or expiry, would change what the import does.
  const unknown = ignoredColumns(columns).find((name) => /^(?:if_|ifabs|ifrev|ttl|op$)/.test(name));
  if (unknown !== undefined) throw badLine(line, `there is no column ${JSON.stringify(unknown)}`, hint);
  const repeated = columns.find((name, at) => isKnownField(name) && columns.indexOf(name) !== at);
  if (repeated !== undefined) throw badLine(line, `the column ${repeated} appears twice`, hint);
  if (columns.some((name) => name === "value" || name === "value_b64")) return;
  const others = shortList(ignoredColumns(columns)).replace("(value)", "value");
  const error = badLine(line, "it has no value column", hint);
  if (others === "") throw error;
  // In a table without a header, this line is the row of a setting named key.
  throw new QuotingError(error, badLine(line, "it has no value column", `--value-column selects one of ${others}`));
}

const quotesHint = "end a quoted field with a quote, and double any quotes inside it";

function reasonOf({ code }: CsvError): string {
  if (code === "CSV_QUOTE_NOT_CLOSED") return "a quote is not closed at the end of the file";
  if (code === "CSV_MAX_RECORD_SIZE") return `the row has more than ${rowBytesMax} bytes, or a quote is not closed`;
  return code.includes("QUOTE") ? "text follows the quote that closes a field" : `it is not a valid row (${code})`;
}

function pairOfRow(record: readonly string[], columns: readonly string[], line: number): Pair {
  const fields: Record<string, unknown> = {};
  const indexColumns = indexColumnCount(columns);
  for (const [at, cell] of record.entries()) {
    const column = columns[at] ?? "";
    if (column === "" && cell !== "" && at >= indexColumns) {
      const errorOf = (subject: string) =>
        badLine(line, `${subject} has no column in the header`, "put quotes around a field with separators in it");
      throw new QuotingError(errorOf(`cell ${at + 1}`), errorOf(JSON.stringify(cell)));
    }
    if (!isKnownField(column)) continue;
    if (cell !== "" || isContent(column, record, columns)) fields[column] = parseCell(column, cell);
  }
  return pairOf(fields, line);
}

/**
 * Whether an empty cell counts: as an empty value, or as an empty key, which is rejected. It does not if the base64
 * column is filled.
 */
function isContent(column: string, record: readonly string[], columns: readonly string[]): boolean {
  const encoded = record[columns.indexOf(`${column}_b64`)] ?? "";
  return (column === "key" || column === "value") && encoded === "";
}

/** Converts a cell to the type that its field has in JSON. */
function parseCell(column: string, cell: string): unknown {
  if (column === "if_absent") return /^(?:true|yes|1)$/i.test(cell) || (/^(?:false|no|0)$/i.test(cell) ? false : cell);
  return ["if_rev", "lease"].includes(column) && /^\d{1,16}$/.test(cell) ? Number(cell) : cell;
}
