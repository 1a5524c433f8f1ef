/**
 * Runs the checks that are too slow for CI, and the randomized tests with new seeds. docs/internals/testing.md lists the
 * steps. Each step runs even if an earlier one has failed. The step `platforms` builds a release, unless `PROA_RELEASE`
 * names the folder of one. `--file` limits the step `released` to the test files whose paths contain a word.
 * `--minutes` is 60 by default for the step `memory`, and 20 for the other steps.
 *
 *     npm run nightly [-- [--seed FIRST] [--minutes N] [--file WORD]... [STEP...]]
 */
import { spawnSync } from "node:child_process";
import { availableParallelism } from "node:os";
import process from "node:process";
import { parseArgs } from "node:util";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: "string" },
    minutes: { type: "string" },
    file: { type: "string", multiple: true, default: [] },
  },
});
/** By default, each day has its own million seeds. */
const seed = Number(values.seed ?? (Math.floor(Date.now() / 86_400_000) % 4000) * 1_000_000);
const seconds = Math.ceil(60 * Number(values.minutes ?? 20));
const jobs = String(availableParallelism());
const sim = ["dist/proa", "sim", "--seeds", `${seed}..${seed + 999_999}`, "--jobs", jobs, "--timeout", `${seconds}s`];
const long = ["node", "scripts/run.mjs", "test:long"];
/** The time limit applies to each test. */
const newSeeds = { FUZZ_SEED: String(seed), FUZZ_SECONDS: String(Math.ceil(seconds / 2)) };

const steps = new Map<string, { readonly command: readonly string[]; readonly env?: NodeJS.ProcessEnv }>([
  ["core", { command: sim }],
  ["whole", { command: [...sim, "--whole"] }],
  [
    "fuzz",
    {
      command: [...long, "test/long/fuzz/"],
      env: { ...newSeeds, FUZZ_FRAMES: "200000", PROA_MODEL_OPERATIONS: "20000" },
    },
  ],
  ["generated", { command: [...long, "test/long/generated/"], env: newSeeds }],
  ["released", { command: [process.execPath, "scripts/released.ts", "--jobs", jobs, ...values.file] }],
  ["variants", { command: long, env: { ALL_SETUPS: "1" } }],
  // Unlike the long tests, these compute more than they wait, and would starve each other until they count as hung.
  ["suites", { command: [...long, `--parallel=${jobs}`, "test/nightly/"], env: { ALL_SETUPS: "1" } }],
  [
    "memory",
    { command: [process.execPath, "bench/bulk_load.ts", `--seed=${seed}`, `--minutes=${values.minutes ?? 60}`] },
  ],
  ["browser", { command: [...long, "test/browser/"] }],
  ["deno", { command: ["sh", "-c", "npm run check:deno && npm run test:deno"], env: { ALL_SETUPS: "1" } }],
  ["node", { command: ["sh", "-c", "npm run test:node -- test/client/*_test.ts"] }],
  ["programs", { command: [process.execPath, "scripts/real_programs.ts"] }],
  [
    "platforms",
    { command: ["sh", "-c", `{ [ -n "$PROA_RELEASE" ] || npm run release; } && npm test -- test/platforms/`] },
  ],
  ["mutants", { command: [process.execPath, "scripts/mutants.ts", "--seeds", "2000", "--jobs", jobs] }],
]);

if (positionals.some((name) => !steps.has(name)) || !Number.isSafeInteger(seed) || !(seconds > 0)) {
  console.error(
    `usage: npm run nightly -- [--seed FIRST] [--minutes N] [--file WORD]... [${[...steps.keys()].join("|")}]...`,
  );
  process.exit(2);
}

const failed = [...steps].filter(
  ([
    name,
    {
      command: [program = "", ...args],
      env,
    },
  ]) => {
    if (positionals.length > 0 && !positionals.includes(name)) return false;
    console.log(`\n== ${name}: ${[program, ...args].join(" ")}`);
    return spawnSync(program, args, { stdio: "inherit", env: { ...process.env, ...env } }).status !== 0;
  },
);
console.log(failed.length === 0 ? "\nall steps passed" : `\nfailed: ${failed.map(([name]) => name).join(", ")}`);
process.exitCode = failed.length === 0 ? 0 : 1;
