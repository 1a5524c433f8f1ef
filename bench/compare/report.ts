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
export const libraryBeforeColumn = "before, library";

/** Columns with the same kind of client. */
const comparedColumns = [
  ["proa", "etcd"],
  ["proa", "before"],
  [libraryColumn, libraryBeforeColumn],
  [libraryColumn, "Dongting"],
  [libraryColumn, "floor"],
] as const;

/** The medians of all figures, and then the CPU time per operation of the rows that make calls. */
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
  const costs = (field: Field, rows: readonly Measured[]) => rows.map((one) => line(one, field, titleOf(one.row)));
  const calls = measured.filter(({ rounds }) => rounds.get("proa")?.[0]?.cpuMicros !== undefined);
  const throughputs = calls.filter(({ row }) => row.figures.perSecond !== undefined);
  const tables = {
    Workload: figures,
    "CPU time of all nodes per operation": costs("cpuMicros", calls),
    "CPU time of etcd's client per operation": costs("clientMicros", throughputs),
    "CPU time of the busiest thread per operation": costs("threadMicros", throughputs),
    "Estimate: the throughput that this thread allows with a core of its own": costs("ceilingPerSecond", throughputs),
  };
  return Object.entries(tables)
    .flatMap(([title, lines]) => (lines.length === 0 ? [] : tableOf([title, ...head], lines)))
    .join("\n");
}

/** One run, for the progress output. */
export function summary({ figures }: Row, result: Result): string {
  const fields = [...Object.keys(figures), "cpuMicros", "threadMicros", "peakMb"] as Field[];
  return [...new Set(fields)].map((field) => `${field} ${format(result[field] ?? NaN, "")}`).join(", ");
}

/** The title of the first figure, without the name of its statistic. */
function titleOf({ figures }: Row): string {
  return Object.values(figures)[0]?.replace(/: \w+$/, "") ?? "";
}

function format(value: number, unit: string): string {
  if (!Number.isFinite(value)) return "–";
  return `${value < 10 && !Number.isInteger(value) ? value.toPrecision(2) : grouped(Math.round(Number(value.toPrecision(3))))}${unit}`;
}
