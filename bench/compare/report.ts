/** Formats the results of the comparison as Markdown tables. */
import { grouped, median, tableOf } from "../markdown.ts";
import { type Result, type Row, units } from "./rows.ts";

export interface Measured {
  readonly row: Row;
  /** The results of all rounds, by column. */
  readonly rounds: ReadonlyMap<string, readonly Result[]>;
}

type Field = keyof typeof units;

export const libraryColumn = "proa, library";

/** Columns with the same kind of client. */
const comparedColumns = [
  ["proa", "etcd"],
  ["proa", "before"],
  [libraryColumn, "Dongting"],
  [libraryColumn, "floor"],
] as const;

/** The medians of all figures, and then the CPU time per operation of the throughput rows. */
export function report(measured: readonly Measured[]): string {
  const columns = [...new Set(measured.flatMap(({ rounds }) => [...rounds.keys()]))];
  const pairs = comparedColumns.filter((pair) => pair.every((name) => columns.includes(name)));
  const head = [...columns, ...pairs.map((pair) => pair.join(" ÷ "))];
  const line = ({ rounds }: Measured, field: Field, title: string): readonly string[] => {
    const of = (column: string): number => median((rounds.get(column) ?? []).flatMap((result) => result[field] ?? []));
    const ratios = pairs.map(([ours, theirs]) => format(of(ours) / of(theirs), ""));
    return [title, ...columns.map((column) => format(of(column), units[field])), ...ratios];
  };
  const figures = measured.flatMap((one) =>
    Object.entries(one.row.figures).map(([field, title]) => line(one, field as Field, title)),
  );
  const costs = measured.flatMap((one) => {
    const title = one.row.figures.perSecond;
    return title === undefined ? [] : [line(one, "cpuMicros", title)];
  });
  const table = tableOf(["Workload", ...head], figures);
  return costs.length === 0 ? table : `${table}\n${tableOf(["CPU time of all nodes per operation", ...head], costs)}`;
}

/** One run, for the progress output. */
export function summary({ figures }: Row, result: Result): string {
  const fields = [...Object.keys(figures), "cpuMicros", "peakMb"] as Field[];
  return [...new Set(fields)].map((field) => `${field} ${format(result[field] ?? NaN, "")}`).join(", ");
}

function format(value: number, unit: string): string {
  if (!Number.isFinite(value)) return "–";
  return `${value < 10 ? value.toPrecision(2) : grouped(Math.round(Number(value.toPrecision(3))))}${unit}`;
}
