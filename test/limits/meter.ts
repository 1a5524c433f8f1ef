/**
 * Preloaded into a node's process to count the steps of each event-loop turn. A step is a function call or a loop
 * iteration in `src`, or an equivalent amount of work in a built-in function. The parent process reads the counts.
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { countBuiltIns } from "./built_ins.ts";
import { instrumented } from "./instrument.ts";

/** The longest turn since the previous reading. */
export interface Reading {
  readonly steps: number;
  /** The call stack that was sampled most often in that turn. */
  readonly where: string;
}

const stepsPerSample = 500_000;
/** The node counts as idle after this many consecutive turns with few steps. */
const idle = { turns: 4, stepsMax: 5000 };

/** At 0, the first step of a turn schedules the end of that turn. An idle node therefore uses no processor time. */
const turn = { steps: 0, nextSample: 0 };
let samples: Record<string, number> = {};
let longest: Reading = { steps: 0, where: "" };
/** How many more idle turns precede the next reading; null if none was requested. */
let idleTurnsLeft: number | null = null;

function count(added: number): void {
  if ((turn.steps += added) >= turn.nextSample) sample();
}

function sample(): void {
  const { steps, nextSample } = turn;
  turn.nextSample = steps + stepsPerSample;
  if (nextSample === 0) setImmediate(endTurn);
  if (steps < stepsPerSample) return;
  const frames = new Error().stack?.match(/(?<=\/src\/)[\w/]+\.ts:\d+/g) ?? [];
  const where = frames.slice(0, 4).join(" < ");
  samples[where] = (samples[where] ?? 0) + steps - nextSample + stepsPerSample;
}

function endTurn(): void {
  const { steps } = turn;
  if (steps > longest.steps) {
    const [where = ""] = Object.keys(samples).sort((a, b) => (samples[b] ?? 0) - (samples[a] ?? 0));
    longest = { steps, where };
  }
  if (idleTurnsLeft !== null) idleTurnsLeft = steps > idle.stepsMax ? idle.turns : idleTurnsLeft - 1;
  if (idleTurnsLeft === 0) {
    process.send?.(longest);
    longest = { steps: 0, where: "" };
    idleTurnsLeft = null;
  }
  samples = {};
  Object.assign(turn, { steps: 0, nextSample: 0 });
  if (idleTurnsLeft !== null) count(0);
}

Bun.plugin({
  name: "count steps",
  setup(build) {
    const source = new URL("../../src/", import.meta.url).pathname;
    build.onLoad({ filter: new RegExp(`^${RegExp.escape(source)}.*\\.ts$`) }, ({ path }) => {
      const before = turn.steps;
      const contents = instrumented(readFileSync(path, "utf8"));
      turn.steps = before;
      return { contents, loader: "ts" };
    });
  },
});
Object.assign(globalThis, {
  countSteps: count,
  countSpread: (value: { readonly length?: number; readonly size?: number } | null | undefined) => {
    count(value?.length ?? value?.size ?? 1);
    return value;
  },
});
Error.stackTraceLimit = 12;
countBuiltIns(count);
process.on("message", () => {
  idleTurnsLeft = idle.turns;
  count(0);
});
