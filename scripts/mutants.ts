/**
 * Plants each mutant in a copy of the sources, and reports how many seeds the simulator needs to find it. If no seed
 * fails, the tests of the protocol rules run against the mutant. A mutant that names a scenario runs only that test.
 *
 *     bun run mutants [--seeds MOST] [--jobs N] [--part K/N] [WORD...]
 *
 * Words select the mutants whose names contain one of them. `--part` takes every Nth of those, beginning with the Kth.
 * Exits with 7 when a bug was not found.
 */
import { spawn } from "node:child_process";
import { dirname } from "node:path";
import process from "node:process";
import { text } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { mutants } from "./mutants/list.ts";
import type { Mutant, Scenario } from "./mutants/mutant.ts";
import { withMutant } from "./mutants/plant.ts";
import { engineSettings } from "./engine_settings.mjs";

/** A bug may make a run that never ends. Milliseconds. */
const patienceMs = 20 * 60_000;
/** The tests of protocol rules. They run in virtual time, so a busy machine cannot fail them. */
const ruleTests = [
  "test/raft/",
  "test/store/groups/groups_test.ts",
  "test/long/store/groups/snapshots_test.ts",
  "test/transport/datagram_test.ts",
];
const usage = "bun run mutants [--seeds MOST] [--jobs N] [--part K/N] [WORD...]";

/** What became of a mutant. `seeds`: how many were run, the failing one included. */
type Outcome =
  | { readonly kind: "found"; readonly seeds: number; readonly message: string; readonly replay: string }
  | { readonly kind: "failedTest"; readonly seeds: number; readonly test: string }
  | { readonly kind: "survived"; readonly seeds: number }
  | { readonly kind: "broken"; readonly message: string };

type Finished = [stdout: string, stderr: string, status: number | null];

interface Options {
  readonly seedsMax: number;
  readonly jobs: number;
  readonly chosen: readonly Mutant[];
}

/** The runs of scenarios on the original sources. Many mutants share a generated test, which takes minutes to pass. */
const baselines = new Map<string, Promise<Finished>>();

process.exitCode = await main();

async function main(): Promise<number> {
  const options = optionsOf(process.argv.slice(2));
  if (typeof options === "string") {
    console.error(`${options}\nusage: ${usage}`);
    return 2;
  }
  const startedAt = performance.now();
  const waiting = [...options.chosen];
  const outcomes: Outcome[] = [];
  const work = async (): Promise<void> => {
    for (let mutant = waiting.shift(); mutant !== undefined; mutant = waiting.shift()) {
      const begunAt = performance.now();
      const outcome = await withMutant(mutant, async (directory) => {
        if (mutant.scenario !== undefined) return testScenario(directory, mutant.scenario);
        const simulated = await simulate(directory, options.seedsMax, mutant);
        return simulated.kind === "survived" && mutant.isWhole !== true
          ? testRules(directory, simulated.seeds)
          : simulated;
      });
      outcomes.push(outcome);
      const seconds = ((performance.now() - begunAt) / 1000).toFixed(1).padStart(6);
      console.log(`${mutant.name.padEnd(70)}${seconds} s  ${describe(outcome)}`);
    }
  };
  await Promise.all(Array.from({ length: options.jobs }, work));
  console.log(summary(outcomes, performance.now() - startedAt));
  return outcomes.every(({ kind }) => kind === "found" || kind === "failedTest") ? 0 : 7;
}

/** What was asked for, or why it cannot be done. */
function optionsOf(args: readonly string[]): Options | string {
  try {
    const { values, positionals } = parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        seeds: { type: "string", default: "5000" },
        jobs: { type: "string", default: "1" },
        part: { type: "string", default: "1/1" },
      },
    });
    const [seedsMax, jobs] = [Number(values.seeds), Number(values.jobs)];
    if (!Number.isSafeInteger(seedsMax) || seedsMax < 1) return `--seeds must be a number from 1, not ${values.seeds}`;
    if (!Number.isSafeInteger(jobs) || jobs < 1) return `--jobs must be a number from 1, not ${values.jobs}`;
    const [part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(values.part)?.slice(1).map(Number) ?? [];
    if (part < 1 || part > parts) return `--part must be K/N with K from 1 to N, not ${values.part}`;
    const named = mutants.filter(
      ({ name }) => positionals.length === 0 || positionals.some((word) => name.includes(word)),
    );
    if (named.length === 0) return `no mutant is named like ${positionals.join(" or ")}`;
    return { seedsMax, jobs, chosen: named.filter((_, position) => position % parts === part - 1) };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return error.message;
  }
}

async function runBun(directory: string, args: readonly string[], env: Scenario["env"] = {}): Promise<Finished> {
  const child = spawn(process.execPath, args, {
    cwd: directory,
    // The default seed follows the hash of the sources, so it would differ between a mutant and its baseline.
    env: { ...process.env, FUZZ_SEED: "1", FUZZ_SHRINK: "0", ...env },
    stdio: ["ignore", "pipe", "pipe"],
    timeout: patienceMs,
    killSignal: "SIGKILL", // a simulation in an endless loop cannot handle SIGTERM
  });
  const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
  return await Promise.all([text(child.stdout), text(child.stderr), ended]);
}

/** The scenario must pass on the original sources, and fail on the copy that has the bug. */
async function testScenario(directory: string, { file, title, env }: Scenario): Promise<Outcome> {
  const args = ["test", `--timeout=${patienceMs}`, `./${file}`, "-t", RegExp.escape(title)];
  const key = JSON.stringify([args, env]);
  const baseline = baselines.getOrInsertComputed(key, () => runBun(dirname(import.meta.dirname), args, env));
  const [, original, status] = await baseline;
  if (status !== 0 || !/^ 1 pass$/m.test(original)) return { kind: "broken", message: original.trim() };
  return outcomeOfTests(await runBun(directory, args, env), 0);
}

async function testRules(directory: string, seeds: number): Promise<Outcome> {
  return outcomeOfTests(await runBun(directory, ["test", "--bail", `--timeout=${patienceMs}`, ...ruleTests]), seeds);
}

function outcomeOfTests([, stderr, status]: Finished, seeds: number): Outcome {
  if (status === 0) return { kind: "survived", seeds };
  const test = /^\(fail\) (.*)$/m.exec(stderr)?.[1];
  return test === undefined ? { kind: "broken", message: stderr.trim() } : { kind: "failedTest", seeds, test };
}

/** Runs the simulator on a copy of the sources that has the bug. */
async function simulate(directory: string, seedsMax: number, { isWhole = false, faults }: Mutant): Promise<Outcome> {
  const args = ["cli/bun.ts", "sim", "--seeds", `1..${seedsMax}`, "--first", "--json"];
  if (isWhole) args.push("--whole");
  if (faults !== undefined) args.push("--faults", faults.join());
  const [stdout, stderr, status] = await runBun(directory, args, isWhole ? engineSettings : {});
  if (status !== 0 && status !== 7) return { kind: "broken", message: stderr.trim() };
  const { seeds, failures } = JSON.parse(stdout) as {
    seeds: number;
    failures: readonly { message: string; replay: string }[];
  };
  const [failure] = failures;
  return failure === undefined ? { kind: "survived", seeds } : { kind: "found", seeds, ...failure };
}

function describe(outcome: Outcome): string {
  switch (outcome.kind) {
    case "found":
      return `found after ${outcome.seeds}: ${outcome.message}`;
    case "failedTest":
      return `${outcome.seeds === 0 ? "" : `passed ${outcome.seeds} seeds, but `}failed the test ${outcome.test}`;
    case "survived":
      return outcome.seeds === 0 ? "NOT FOUND by its scenario" : `NOT FOUND in ${outcome.seeds} seeds`;
    default:
      return `BROKEN: ${outcome.message}`;
  }
}

function summary(outcomes: readonly Outcome[], tookMs: number): string {
  const seeds = outcomes.flatMap((outcome) => (outcome.kind === "found" ? [outcome.seeds] : [])).sort((a, b) => a - b);
  const half = seeds[Math.floor((seeds.length - 1) / 2)];
  const when = half === undefined ? "" : `: half of them within ${half} seeds, the last after ${seeds.at(-1)}`;
  const tested = outcomes.filter(({ kind }) => kind === "failedTest").length;
  return `${seeds.length} of ${outcomes.length} mutants found by the simulator${when}; ${tested} by tests; ${(tookMs / 1000).toFixed(0)} s`;
}
