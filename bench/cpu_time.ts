/** What processes took of the processors, as Linux tells. */
import { readFileSync } from "node:fs";

/** Linux counts in hundredths of a second, whatever the machine. */
const tickMicros = 10_000;

/** What a process or a thread took since it began. Microseconds. */
export interface ProcessorTime {
  readonly name: string;
  readonly program: number;
  readonly system: number;
}

/** Of all `pids` together, since each began. Microseconds. */
export function processorMicros(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const { program, system } = processorTimeIn(`/proc/${pid}`);
    return sum + program + system;
  }, 0);
}

/** `folder` is that of a process or a thread below `/proc`. */
export function processorTimeIn(folder: string): ProcessorTime {
  const stat = readFileSync(`${folder}/stat`, "utf8");
  const nameEnd = stat.lastIndexOf(")"); // a name may hold one
  const [program = 0, system = 0] = stat
    .slice(nameEnd + 2)
    .split(" ")
    .slice(11, 13)
    .map((ticks) => Number(ticks) * tickMicros);
  return { name: stat.slice(stat.indexOf("(") + 1, nameEnd), program, system };
}
