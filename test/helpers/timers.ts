/** Observes the event loop of this process. */
import { fileURLToPath } from "node:url";
import { run } from "./run.ts";
import { runFile } from "./runtime.ts";

/** Returns the output of a scenario of `leftover_timers.ts`. */
export async function timersLeftBy(scenario: "client" | "replicas"): Promise<string> {
  const [program, ...flags] = runFile;
  const file = fileURLToPath(new URL("leftover_timers.ts", import.meta.url));
  const { status, stdout, stderr } = await run(program, [...flags, file], {
    env: { SCENARIO: scenario },
  });
  return status === 0 ? stdout : stderr;
}

/** Counts steps that each take a millisecond, and the most that ran without a turn of the event loop between them. */
export class SlowSteps {
  longestRun = 0;
  private run = 0;

  readonly step = (): void => {
    if (this.run++ === 0) setImmediate(() => (this.run = 0));
    this.longestRun = Math.max(this.longestRun, this.run);
    for (const end = performance.now() + 1; performance.now() < end;);
  };
}
