/** Finds the header and the field separator of a table, as saved by spreadsheets in any locale. */

export interface TableLayout {
  readonly separator: Separator;
  /** The column names in lower case; empty for an unnamed column. */
  readonly columns: readonly string[];
  /** Whether each row begins with a row name that has no cell in the header, as R's `write.table` writes it. */
  readonly hasRowNames: boolean;
  /** The line of the header, from 1. Titles may precede it. */
  readonly headerLine: number;
  /** Where the header begins. Characters. */
  readonly start: number;
}

export type Separator = "," | ";" | "\t" | "|";

const separators: readonly Separator[] = [",", ";", "\t", "|"];

/** The maximum number of lines above a header. */
const titleLinesMax = 20;

/** The columns that --key-column and --value-column name. */
export interface ColumnNames {
  readonly keyColumn?: string | undefined;
  readonly valueColumn?: string | undefined;
}

const keyAliases = ["name", "setting", "variable", "variable_name", "property", "parameter", "path"];
const valueAliases = ["val", "content", "data"];

/** The header of a single column with its index: `Series.to_csv` in pandas, `write.csv` of a vector in R. */
const seriesHeader = /^(?:"")?([,;\t])"?(?:value|0|x)"?$/i;

/** The layout of a table that begins with `head`; null if no line names a key column. */
export function layoutOf(
  head: string,
  allowed: readonly Separator[] = separators,
  names: ColumnNames = {},
): TableLayout | null {
  const lines = head.split(/\r\n|\n|\r/, titleLinesMax + 3);
  let start = 0;
  for (const [at, line] of lines.slice(0, titleLinesMax + 1).entries()) {
    // A header may call its first column #.
    for (const separator of /^\s*#(?![,;\t|])/.test(line) ? [] : allowed) {
      const cells = cellsOf(line, separator);
      const columns = withRoles(cells.map(nameOf), names);
      if (columns.some((name) => name === "key" || name === "key_b64")) {
        const rows = lines.slice(at + 1, at + 3).map((row) => cellsOf(row, separator));
        const hasRowNames = areRowNames(cells, rows[0] ?? []);
        const named = hasRowNames ? ["", ...columns] : withNamedCounter(columns, rows);
        return { separator, columns: named, hasRowNames, headerLine: at + 1, start };
      }
    }
    start += line.length;
    if (head.startsWith("\r\n", start)) start++;
    start++;
  }
  const separator = allowed.find((candidate) => candidate === seriesHeader.exec(lines[0] ?? "")?.[1]);
  if (separator === undefined || (names.keyColumn ?? names.valueColumn) !== undefined) return null;
  return { separator, columns: ["key", "value"], hasRowNames: false, headerLine: 1, start: 0 };
}

/** R quotes the column names and the row numbers. Without the quotes, the extra cell may come from a decimal comma. */
function areRowNames(header: readonly string[], row: readonly string[]): boolean {
  const isQuoted = header.every((cell) => /^".+"$/.test(cell));
  return isQuoted && row.length === header.length + 1 && /^"\d+"$/.test(row[0] ?? "") && row.at(-1) !== "";
}

/** Names an unnamed column that counts the rows, so that it is ignored in any position. */
function withNamedCounter(columns: readonly string[], rows: readonly (readonly string[])[]): readonly string[] {
  const isCounter = (at: number): boolean => ["0,1", "1,2"].includes(rows.map((row) => unquoted(row[at] ?? "")).join());
  const leading = indexColumnCount(columns);
  return columns.map((name, at) => (name === "" && at > leading && isCounter(at) ? "(index)" : name));
}

/** The number of unnamed columns before the first named one. pandas and R write their row index there. */
export function indexColumnCount(columns: readonly string[]): number {
  return columns.findIndex((name) => name !== "");
}

/** The cells of a line without their quotes, split by the separator that gives the most cells. */
export function likelyCells(line: string, allowed: readonly Separator[] = separators): readonly string[] {
  const [cells = []] = allowed.map((separator) => cellsOf(line, separator)).sort((a, b) => b.length - a.length);
  return cells.map(unquoted);
}

function cellsOf(line: string, separator: Separator): readonly string[] {
  const masked = line.replace(/"[^"]*"/g, (quoted) => quoted.replaceAll(separator, "\0"));
  return masked.split(separator).map((cell) => cell.replaceAll("\0", separator));
}

/** Renames the columns that hold keys and values to `key` and `value`. An alias counts only if it is the only one. */
function withRoles(columns: readonly string[], { keyColumn, valueColumn }: ColumnNames): readonly string[] {
  const find = (role: string, given: string | undefined, aliases: readonly string[]): string => {
    if (given !== undefined) return nameOf(given);
    const [only = role, other] = aliases.filter((alias) => columns.includes(alias));
    return other !== undefined || columns.includes(role) || columns.includes(`${role}_b64`) ? role : only;
  };
  // Names such as config_key and config_value count only as a pair, so that a row of data is not taken for a header.
  const partners = (name: string): readonly string[] =>
    /.value$/.test(name) ? ["key", "name"].map((word) => name.replace(/value$/, word)) : [];
  const paired = columns.filter((name) => partners(name).some((partner) => columns.includes(partner)));
  const value = find("value", valueColumn, [
    ...valueAliases,
    ...(columns.some((name) => valueAliases.includes(name)) ? [] : paired),
  ]);
  const key = find("key", keyColumn, columns.includes(value) ? [...new Set([...keyAliases, ...partners(value)])] : []);
  return columns.map((name, at) => {
    // --key-column '' selects the index, which is the first cell of a line that names the value column.
    if (name === "" && (at > 0 || !columns.includes(value))) return name;
    if (name === key || name === value) return name === key ? "key" : "value";
    return name === "key" || name === "value" ? `(${name})` : name;
  });
}

/** Normalizes column names such as `KEY `, `"Key"` and `if absent`. */
export function nameOf(cell: string): string {
  return unquoted(cell).toLowerCase().replace(/[ -]/g, "_");
}

function unquoted(cell: string): string {
  return cell
    .trim()
    .replace(/^"(.*)"$/s, "$1")
    .trim();
}
