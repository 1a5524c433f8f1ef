/**
 * Explores what the other tests repeat: new seeds in both modes of the simulator, all mutants, longer fuzzing, the
 * randomized suites, the real programs and the downloads of each platform. Each step runs even if an earlier one has
 * failed. The step `platforms` builds a release, unless `PROA_RELEASE` names the folder of one.
 *
 *     npm run nightly [-- [--seed FIRST] [--minutes N] [STEP...]]
 */
import { spawnSync } from "node:child_process";
import { availableParallelism } from "node:os";
import process from "node:process";
import { parseArgs } from "node:util";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seed: { type: "string" }, minutes: { type: "string", default: "20" } },
});
/** By default, each day has its own million seeds. */
const seed = Number(values.seed ?? (Math.floor(Date.now() / 86_400_000) % 4000) * 1_000_000);
const seconds = Math.ceil(60 * Number(values.minutes));
const jobs = String(availableParallelism());
const sim = ["dist/proa", "sim", "--seeds", `${seed}..${seed + 999_999}`, "--jobs", jobs, "--timeout", `${seconds}s`];
const long = ["node", "scripts/run.mjs", "test:long"];

const steps = new Map<string, { readonly command: readonly string[]; readonly env?: NodeJS.ProcessEnv }>([
  ["core", { command: sim }],
  ["whole", { command: [...sim, "--whole"] }],
  [
    "fuzz",
    {
      command: [...long, "test/long/fuzz/"],
      env: {
        FUZZ_SEED: String(seed),
        FUZZ_SECONDS: String(Math.ceil(seconds / 2)),
        FUZZ_FRAMES: "200000",
        PROA_MODEL_OPERATIONS: "20000",
      },
    },
  ],
  ["suites", { command: [...long, "test/nightly/", "test/long/", "test/e2e/"], env: { ALL_SETUPS: "1" } }],
  ["browser", { command: [...long, "test/browser/"] }],
  ["deno", { command: ["sh", "-c", "npm run check:deno && npm run test:deno"], env: { ALL_SETUPS: "1" } }],
  ["node", { command: ["sh", "-c", "npm run test:node -- test/client/*_test.ts test/long/client/*_test.ts"] }],
  ["programs", { command: [process.execPath, "scripts/real_programs.ts"] }],
  [
    "platforms",
    { command: ["sh", "-c", `{ [ -n "$PROA_RELEASE" ] || npm run release; } && npm test -- test/platforms/`] },
  ],
  ["mutants", { command: [process.execPath, "scripts/mutants.ts", "--seeds", "2000", "--jobs", jobs] }],
]);

if (positionals.some((name) => !steps.has(name)) || !Number.isSafeInteger(seed) || !(seconds > 0)) {
  console.error(`usage: npm run nightly -- [--seed FIRST] [--minutes N] [${[...steps.keys()].join("|")}]...`);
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
