/** `proa lab ls`: lists the experiments. */
import type { Context } from "../../context.ts";
import { table } from "../../output/table.ts";
import { jsonLine, out } from "../../output/output.ts";
import { experiments } from "./experiments.ts";

export function listExperiments(_request: unknown, { output }: Context): void {
  const rows = experiments.map(({ name, title, question }, at) => ({ number: at + 1, name, title, question }));
  if (output.mode === "jsonl") for (const row of rows) out(jsonLine(row));
  else
    output.result({ experiments: rows }, () =>
      table(
        [{ title: "NR", align: "right" }, "NAME", "WHAT IT SHOWS"],
        rows.map(({ number, name, title }) => [String(number), name, title]),
      ),
    );
}
