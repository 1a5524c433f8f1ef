/** Runs steps side by side, remembers the parts that have passed, and reports the results. */
import { createHash } from "node:crypto";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";
import process from "node:process";
import type { Sources } from "./sources.ts";

export interface Step {
  readonly name: string;
  /** The time limit, from the start of the first command. */
  readonly minutes: number;
  /** How many slots each command occupies. */
  readonly slots: number;
  /** What is remembered separately, such as test files. */
  readonly parts: readonly string[];
  /** The largest number of parts in one command. Default: 1. */
  readonly batch?: number;
  readonly command: (parts: readonly string[]) => readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The files that a part depends on, besides {@link Sources.common}. */
  readonly files: (part: string) => readonly string[];
  /** Any other data that a part depends on. */
  readonly settings?: () => unknown;
  /** Whether the command passes although it has skipped a test. */
  readonly maySkip?: boolean;
}

export interface Run {
  readonly sources: Sources;
  /** Holds the logs, and an empty file for each part that has passed. */
  readonly directory: string;
  /** The capacity of the machine. A command waits until its slots are free. */
  readonly slots: number;
  readonly interrupted: AbortSignal;
  readonly print: (line: string) => void;
}

export type Result = "passed" | "remembered" | "failed" | "timed out" | "interrupted";

/** These variables change what tests do. */
const testVariable = /^(FUZZ_|PROA_|ALL_SETUPS$|UPDATE$)/;
/** Bun's summary. Every test can run on Bun, so a skip means that a prerequisite is missing. */
const skipped = /^ +\d+ skip$/m;
/** Of the log of a failed command. A hosted run keeps only what is printed. */
const shownLines = 60;

/** Starts the commands in the order of the steps, prints a table at the end, and returns the result of each step. */
export async function runSteps(steps: readonly Step[], run: Run): Promise<readonly Result[]> {
  const startedAt = performance.now();
  const states = steps.map((step) => new StepRun(step, run));
  const running = new Map<Promise<void>, number>();
  const freeSlots = (): number => [...running.values()].reduce((free, slots) => free - slots, run.slots);
  for (const state of states) {
    const { slots } = state.step;
    for (const parts of state.batches) {
      while (running.size > 0 && freeSlots() < slots && !state.isStopped) await Promise.race(running.keys());
      if (state.isStopped) break;
      const command: Promise<void> = state.runCommand(parts).finally(() => running.delete(command));
      running.set(command, slots);
    }
  }
  await Promise.all(running.keys());

  const cpuMs = states.reduce((sum, state) => sum + state.cpuMs, 0);
  const rows = [
    ["step", "result", "duration", "CPU time"],
    ...states.map((state) => [state.step.name, state.result, clockText(state.durationMs), clockText(state.cpuMs)]),
    ["total", "", clockText(performance.now() - startedAt), clockText(cpuMs)],
  ];
  for (const line of ["", ...states.flatMap((state) => state.failures), ""]) run.print(line);
  for (const row of rows) run.print(row.map((cell, at) => (at < 2 ? cell.padEnd(12) : cell.padStart(9))).join(" "));
  return states.map((state) => state.result);
}

class StepRun {
  /** The parts of each command. */
  readonly batches: (readonly string[])[] = [];
  readonly failures: string[] = [];
  cpuMs = 0;
  durationMs = 0;
  private startedAt: number | null = null;
  private stop: AbortSignal;
  /** Whether a command has failed without being stopped. */
  private hasFailed = false;
  /** The parts that have not passed yet, and the files that will record them. */
  private readonly pending: Map<string, string>;

  constructor(
    readonly step: Step,
    private readonly run: Run,
  ) {
    if (step.parts.length === 0) throw new Error(`The step ${step.name} has nothing to run`);
    const common = run.sources.hashOf(run.sources.common);
    const variables = Object.entries(process.env).filter(([name]) => testVariable.test(name));
    const recordOf = (part: string): string => {
      const files = run.sources.hashOf(step.files(part));
      const inputs = [part, step.command([part]), step.env, step.settings?.(), variables.sort(), common, files];
      return join(run.directory, "passed", createHash("sha256").update(JSON.stringify(inputs)).digest("hex"));
    };
    const records = step.parts.map((part) => [part, recordOf(part)] as const);
    this.pending = new Map(records.filter(([, record]) => !existsSync(record)));
    for (const waiting = [...this.pending.keys()]; waiting.length > 0;)
      this.batches.push(waiting.splice(0, step.batch ?? 1));
    this.stop = run.interrupted;
    for (const folder of ["passed", step.name]) mkdirSync(join(run.directory, folder), { recursive: true });
  }

  get isStopped(): boolean {
    return this.stop.aborted;
  }

  get result(): Result {
    if (this.pending.size === 0) return this.batches.length === 0 ? "remembered" : "passed";
    if (this.durationMs >= this.limitMs) return "timed out";
    return this.run.interrupted.aborted && !this.hasFailed ? "interrupted" : "failed";
  }

  private get limitMs(): number {
    return Math.round(this.step.minutes * 60_000);
  }

  async runCommand(parts: readonly string[]): Promise<void> {
    const { step, run } = this;
    const startedAt = performance.now();
    if (this.startedAt === null) this.stop = AbortSignal.any([run.interrupted, AbortSignal.timeout(this.limitMs + 1)]);
    this.startedAt ??= startedAt;
    const [first = ""] = parts;
    const log = join(run.directory, step.name, `${first.replaceAll("/", "-")}.log`);
    const status = await this.execute(step.command(parts), log);
    this.durationMs = performance.now() - this.startedAt;

    const output = readFileSync(log, "utf8");
    const hasPassed = status === 0 && (step.maySkip === true || !skipped.test(output));
    if (hasPassed) for (const part of parts) this.remember(part);
    const title = `${step.name}: ${first}${parts.length > 1 ? ` and ${parts.length - 1} more` : ""}`;
    const reason = this.isStopped ? "stopped" : status === 0 ? "skipped a test" : "failed";
    const outcome = hasPassed ? "passed" : `${reason}, see ${relative(run.sources.root, log)}`;
    run.print(`${clockText(performance.now() - startedAt).padStart(6)} ${title} ${outcome}`);
    if (hasPassed) return;
    this.hasFailed ||= !this.isStopped;
    this.failures.push(`${title} ${outcome}`);
    if (!run.interrupted.aborted) run.print(output.trimEnd().split("\n").slice(-shownLines).join("\n"));
  }

  private async execute(command: readonly string[], log: string): Promise<number> {
    const output = openSync(log, "w");
    const child = Bun.spawn([process.execPath, join(import.meta.dirname, "contained.ts"), ...command], {
      cwd: this.run.sources.root,
      env: { ...process.env, NO_COLOR: "1", FORCE_COLOR: undefined, ...this.step.env },
      stdio: ["pipe", output, output],
      detached: true, // Ctrl-C must not end it before it has cleaned up
    });
    closeSync(output);
    const stop = (): void => void child.stdin.end();
    this.stop.addEventListener("abort", stop);
    const status = await child.exited;
    this.stop.removeEventListener("abort", stop);
    this.cpuMs += Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1000;
    return status;
  }

  /** If a file was edited during the run, it is unknown which of its versions has passed. */
  private remember(part: string): void {
    const { sources } = this.run;
    const record = this.pending.get(part);
    if (record === undefined) return;
    this.pending.delete(part);
    if (!sources.hasChanged([...sources.common, ...this.step.files(part)])) writeFileSync(record, "");
  }
}

/** Minutes and seconds. */
function clockText(ms: number): string {
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
}
