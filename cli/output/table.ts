/** Formats tables: columns aligned by display width, two spaces apart, without trailing spaces. */

export interface Column {
  readonly title: string;
  readonly align?: "left" | "right";
}

/** The rows under their titles, one line each. */
export function table(columns: readonly Column[], rows: readonly (readonly string[])[]): string {
  const lines = [columns.map((column) => column.title), ...rows];
  const widths = columns.map((_, at) => Math.max(...lines.map((line) => displayWidth(line[at] ?? ""))));
  return lines.map((line) => `${alignLine(columns, widths, line).trimEnd()}\n`).join("");
}

/**
 * The display width of `text`, excluding colour codes. Assumes one column per character, as in all of proa's own text.
 */
export function displayWidth(text: string): number {
  return [...text.replace(colorSequence, "")].length;
}

const colorSequence = new RegExp("\\u001b\\[\\d+m", "g");

function alignLine(columns: readonly Column[], widths: readonly number[], cells: readonly string[]): string {
  return columns
    .map((column, at) => {
      const cell = cells[at] ?? "";
      const padding = " ".repeat((widths[at] ?? 0) - displayWidth(cell));
      return column.align === "right" ? padding + cell : cell + padding;
    })
    .join("  ");
}
