/** The hashes of the traces of some seeds. A failed run gives its message instead. */
import { runInMode, wholeFaultNames } from "../../src/sim/mod.ts";

const allFaults = { nodes: 3, clients: 3, faultsMs: 1000, faults: wholeFaultNames };

/** Each seed runs in both modes. With the first seed, whole nodes get all faults at once. */
export async function tracesHere(
  wanted: readonly number[],
  write: ((line: string) => void) | null = null,
): Promise<string> {
  const hashes: string[] = [];
  for (const seed of wanted) {
    for (const isWhole of [false, true]) {
      const { traceHash, failure } = await runInMode(
        seed,
        { isWhole, ...(isWhole && seed === wanted[0] && allFaults) },
        write,
      );
      hashes.push(failure?.message ?? String(traceHash));
    }
  }
  return hashes.join(" ");
}
