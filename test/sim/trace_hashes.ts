/** The hashes of the traces of some seeds. A failed run gives its message instead. */
import { runInMode } from "../../src/sim/mod.ts";

/** Each seed runs in both modes. */
export async function tracesHere(wanted: readonly number[]): Promise<string> {
  const hashes: string[] = [];
  for (const seed of wanted) {
    for (const isWhole of [false, true]) {
      const { traceHash, failure } = await runInMode(seed, { isWhole });
      hashes.push(failure?.message ?? String(traceHash));
    }
  }
  return hashes.join(" ");
}
