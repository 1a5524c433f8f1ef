/** What was measured, as tables in docs/reference/benchmarks.md. */
import { readFileSync, writeFileSync } from "node:fs";
import { cpus, loadavg, release } from "node:os";
import type { Comparison } from "./comparison.ts";

/** When, how and where it was measured. */
export function headOf(command: string): string {
  const date = new Date().toISOString().slice(0, 16).replace("T", " ");
  return `Measured ${date} UTC with \`${command}\` on ${cpus().length} cores (${cpus()[0]?.model.trim()}), Linux ${release()}.`;
}

/** The load of the last minute. */
export function loadNow(): string {
  return loadavg()[0]?.toFixed(1) ?? "";
}

/** Puts `table` between the marks of that name. */
export function replaceTable(name: string, table: string): void {
  const path = "docs/reference/benchmarks.md";
  const [before, after] = [`<!-- ${name} -->\n`, `<!-- end of ${name} -->\n`] as const;
  const text = readFileSync(path, "utf8");
  const [from, to] = [text.indexOf(before) + before.length, text.indexOf(after)];
  if (to < from) throw new Error(`${path} has no place for the ${name}`);
  writeFileSync(path, `${text.slice(0, from)}\n${table}\n${text.slice(to)}`);
}

export function tableOf(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |\n`).join("");
}

/** Medians, and the median of the ratios of each round: what else the machine does falls on both. */
export function comparisonTable(comparisons: readonly Comparison[], load: string): string {
  const names = [...new Set(comparisons.flatMap(({ peers }) => [...peers.keys()]))];
  const head = ["work", "proa", ...names, ...names.map((name) => `proa ÷ ${name}`), "goal", "met"];
  const rows = comparisons.map(({ what, unit, proa, peers, goals }) => {
    const isLess = unit !== "/s";
    const ratios = new Map([...peers].map(([name, values]) => [name, ratioOf(proa, values)]));
    const wanted = Object.entries(goals).filter(([name]) => ratios.has(name));
    const isMet = wanted.every(([name, goal]) =>
      isLess ? (ratios.get(name) ?? 0) <= goal : (ratios.get(name) ?? 0) >= goal,
    );
    const shown = (values: readonly number[] | undefined): string =>
      values === undefined ? "" : `${grouped(Math.round(median(values)))}${unit === "/s" ? "" : " "}${unit}`;
    return [
      what,
      shown(proa),
      ...names.map((name) => shown(peers.get(name))),
      ...names.map((name) => shortOf(ratios.get(name))),
      wanted.map(([name, goal]) => `${isLess ? "≤" : "≥"} ${goal} × ${name}`).join(", "),
      wanted.length === 0 ? "" : isMet ? "yes" : "no",
    ];
  });
  return `${tableOf(head, rows)}\nLoad at the end: ${load}.\n`;
}

/** Two digits say enough. */
function shortOf(ratio: number | undefined): string {
  if (ratio === undefined) return "";
  return ratio < 10 ? ratio.toPrecision(2) : grouped(Math.round(ratio));
}

function ratioOf(proa: readonly number[], peer: readonly number[]): number {
  return median(proa.map((value, round) => value / (peer[round] ?? NaN)));
}

export function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] ?? NaN;
}

export function grouped(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, ",");
}
