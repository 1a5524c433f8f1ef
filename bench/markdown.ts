/** Formats measurements as Markdown. */
import { cpus, release } from "node:os";

/** When, how and where it was measured. */
export function headOf(command: string): string {
  const date = new Date().toISOString().slice(0, 16).replace("T", " ");
  return `Measured ${date} UTC with \`${command}\` on ${cpus().length} cores (${cpus()[0]?.model.trim()}), Linux ${release()}.`;
}

export function tableOf(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |\n`).join("");
}

export function median(values: readonly number[]): number {
  return [...values].sort((a, b) => a - b)[values.length >> 1] ?? NaN;
}

export function grouped(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, ",");
}
