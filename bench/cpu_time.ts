/** What processes took of the processors, as Linux tells. */
import { readdirSync, readFileSync } from "node:fs";
import { orNull } from "../src/lib/system_errors.ts";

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

/** The CPU time of each thread of `pids` since it began, by thread id. Microseconds, and not rounded to ticks. */
export function threadMicros(pids: readonly number[]): ReadonlyMap<string, number> {
  const threads = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => {
      const stat = orNull(() => readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8")); // it may have ended
      return [thread, parseInt(stat ?? "0") / 1000] as const;
    }),
  );
  return new Map(threads);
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
