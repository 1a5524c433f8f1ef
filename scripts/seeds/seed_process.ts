/** Runs seeds of the simulator in a child process, which has its own engine settings and keeps its compiled code. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { optionsOf } from "../../cli/commands/sim/request.ts";
import type { PlanOverrides, RunResult } from "../../src/sim/mod.ts";
import { engineSettings } from "../engine_settings.mjs";

export interface SeedRequest extends PlanOverrides {
  readonly seed: number;
  readonly isTraced?: boolean;
}

export interface SeedResult extends Omit<RunResult, "plan"> {
  /** Empty without `isTraced`. */
  readonly trace: readonly string[];
}

/** How many new seeds of each kind CI runs. */
export const ciSeeds = { core: 100, whole: 32 } as const;

/** A seed takes seconds, so this limit only ends an endless loop. Milliseconds. */
const seedMsMax = 5 * 60_000;

export class SeedProcess implements AsyncDisposable {
  private readonly child = spawn(process.execPath, [join(import.meta.dirname, "worker.ts")], {
    env: { ...process.env, ...engineSettings },
    stdio: ["pipe", "pipe", "inherit"],
  });
  private readonly exited = new Promise((resolve) => this.child.on("exit", resolve));
  private readonly lines = createInterface({ input: this.child.stdout })[Symbol.asyncIterator]();

  /** Calls must not overlap. If the seed fails, rejects with the command that repeats it. */
  async run(request: SeedRequest): Promise<SeedResult> {
    // A simulation in an endless loop cannot handle SIGTERM.
    const timer = setTimeout(() => this.child.kill("SIGKILL"), seedMsMax);
    this.child.stdin.write(`${JSON.stringify(request)}\n`);
    const line = await this.lines.next();
    clearTimeout(timer);
    const result = line.done === true ? null : (JSON.parse(line.value) as SeedResult);
    if (result?.failure === null) return result;
    const reason = result?.failure.message ?? "the simulator crashed or did not end";
    const command = ["npx bun cli/bun.ts sim --seed", request.seed, ...optionsOf(request)].join(" ");
    throw new Error(`Seed ${request.seed} failed: ${reason}\nrepeat: ${command}`);
  }

  /** Waits for the exit, because only then does the CPU time of the child count for this process. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.child.kill("SIGKILL");
    await this.exited;
  }
}
