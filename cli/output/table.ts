/** Formats tables: columns aligned by display width, two spaces apart, without trailing spaces. */

/** The title of a left-aligned column, or a column from {@link rightAligned}. */
export type Column = string | { readonly title: string };

/** Columns of numbers, by their titles. */
export function rightAligned(...titles: readonly string[]): readonly Column[] {
  return titles.map((title) => ({ title }));
}

/** The rows under their titles, one line each. The time and the size of the text are linear in the cells. */
export function table(columns: readonly Column[], rows: readonly (readonly string[])[]): string {
  const titles = columns.map((column) => (typeof column === "string" ? column : column.title));
  const alignsRight = columns.map((column) => typeof column !== "string");
  return aligned([titles, ...rows], alignsRight);
}

/** The cell of a number that may be unknown. */
export function numberOrDash(value: number | null): string {
  return value === null ? "–" : String(value);
}

/** One line for each name and its value, except for null and empty values. Names take at least `nameWidth` columns. */
export function fieldLines(fields: readonly (readonly [name: string, value: string | null])[], nameWidth = 0): string {
  const rows = fields.flatMap(([name, value]) => (value ? [[name.padEnd(nameWidth), value]] : []));
  return aligned(rows, [false, false]);
}

/**
 * The display width of `text`, excluding colour codes. Assumes one column per character, as in all of proa's own text.
 */
export function displayWidth(text: string): number {
  return /^[ -~]*$/.test(text) ? text.length : [...text.replace(colorSequence, "")].length;
}

const colorSequence = new RegExp("\\u001b\\[\\d+m", "g");

/** A wider cell shifts the rest of its own row. Otherwise one key of 8 KiB would add 8 KiB to each of a million rows. */
const alignedWidthMax = 128;

function aligned(lines: readonly (readonly string[])[], alignsRight: readonly boolean[]): string {
  const widths = alignsRight.map((_, at) =>
    lines.reduce((widest, cells) => {
      const width = displayWidth(cells[at] ?? "");
      return width > alignedWidthMax ? widest : Math.max(widest, width);
    }, 0),
  );
  const padded = (cell: string, at: number): string => {
    const padding = " ".repeat(Math.max(0, (widths[at] ?? 0) - displayWidth(cell)));
    return alignsRight[at] === true ? padding + cell : cell + padding;
  };
  return lines.map((cells) => `${cells.slice(0, widths.length).map(padded).join("  ").trimEnd()}\n`).join("");
}
