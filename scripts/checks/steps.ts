/** The steps of the release check and of the nightly run. docs/internals/releasing.md describes them. */
import { readdirSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { firstSeed } from "../../test/helpers/seeds.ts";
import type { Step } from "./runner.ts";
import type { Sources } from "./sources.ts";
import { slowestFirst } from "./timings.ts";

const cores = availableParallelism();
/** A typical test file waits for two thirds of its time, and occupies one slot. */
const slotsOfCore = 3;
export const allSlots = slotsOfCore * cores;

const allSetups = { ALL_SETUPS: "1" };
const slowTests = /^test\/(long|e2e)\/.*_test\.ts$/;
const quickTests = /^test\/(?!(long|e2e|browser|tidy|extended|platforms)\/).*_test\.ts$/;
/** The tests whose length `FUZZ_SECONDS` or `FUZZ_FRAMES` sets. */
const fuzzTests = /^test\/long\/(fuzz|generated)\/.*_test\.ts$/;

/** The steps that guard a release. Those that CI covers least are the most likely to fail, and come first. */
export function releaseSteps(sources: Sources): readonly Step[] {
  const { single, testFiles, memory, fuzz } = buildersFor(sources);
  const lightSteps = { minutes: 15, slots: slotsOfCore, batch: Infinity };
  const release = process.env["PROA_RELEASE"];
  return [
    {
      ...single("static", ["sh", "-c", "npm run check && npm run check:deno && actionlint"]),
      slots: slotsOfCore,
      files: () => sources.all,
    },
    memory({ seed: firstSeed, minutes: 3, data: "400MB" }),
    { ...single("programs", ["bun", "scripts/real_programs.ts"]), slots: slotsOfCore },
    {
      ...single("platforms", ["sh", "-c", `${release ? "" : "npm run release && "}npm test -- test/platforms/`]),
      minutes: 25,
      slots: slotsOfCore,
      files: () => [
        ...sources.reachedFrom(...sources.matching(/^test\/platforms\//)),
        ...(release ? [join(release, "SHA256SUMS")] : []),
      ],
    },
    {
      ...single("macos", ["scripts/macos/run.sh", "sh", "-c", "node scripts/quick_start.mjs zsh && npm test"]),
      maySkip: true,
      files: () => sources.all,
      settings: () => process.env["MACOS_BASH"],
    },
    { ...testFiles("long", slowTests), minutes: 30 },
    // CI and the step `long` use the thousand seeds before these.
    fuzz({ seed: firstSeed + 1000, seconds: 20 }),
    // These compute more than they wait, and would starve each other until they count as hung.
    { ...testFiles("suites", /^test\/extended\/.*_test\.ts$/), minutes: 45, slots: 2 },
    testFiles("browser", /^test\/browser\/.*_test\.ts$/),
    { ...testFiles("quick", quickTests), slots: 2, batch: 16 }, // loading takes longer than most of these tests
    {
      ...testFiles("deno", portableTests(sources)),
      ...lightSteps,
      batch: 50,
      command: (files) => ["deno", "task", "test", "--", ...files],
      files: (file) => sources.reachedFrom(file, "test/deno.ts"),
      env: {},
    },
    {
      ...testFiles(
        "node",
        portableTests(sources).filter((file) => /^test\/(runtime\/)?client\//.test(file)),
      ),
      ...lightSteps,
      command: (files) => ["node", "scripts/node_tests.mjs", ...files],
      env: {},
    },
    single("seeds", ["bun", "scripts/seeds.ts"]),
  ];
}

interface Night {
  /** Since 1970. */
  readonly day: number;
  readonly seed: number;
  /** For each step that draws seeds. */
  readonly minutes: number;
}

/** The steps that test the tests, or take hours. */
export function nightlySteps(sources: Sources, { day, seed, minutes }: Night): readonly Step[] {
  const { single, testFiles, memory, fuzz } = buildersFor(sources);
  const seconds = Math.ceil(60 * minutes);
  const sim = `dist/proa sim --seeds ${seed}..${seed + 999_999} --jobs ${cores} --timeout ${seconds}s`;
  const mutants = `bun scripts/mutants.ts --part ${(day % 14) + 1}/14 --seeds 2000 --jobs ${cores}`;
  return [
    { ...single("core", sim.split(" ")), minutes: minutes + 15 },
    { ...single("whole", `${sim} --whole`.split(" ")), minutes: minutes + 15 },
    fuzz({ seed, seconds: Math.ceil(seconds / 2) }),
    {
      ...testFiles("repairs", /^test\/long\/corruptions_test\.ts$/),
      minutes: 60,
      env: { FUZZ_SEED: `${seed}`, FUZZ_RUNS: "200" },
    },
    { ...single("mutants", mutants.split(" ")), minutes: 240 },
    memory({ seed, minutes: 60, data: "1GB" }),
    {
      ...testFiles("spaces", /\/space_descriptors_test\.ts$/),
      slots: allSlots,
      env: { ...allSetups, TEST_SPACES: "1000" },
    },
  ];
}

/** Without arguments, the nightly run includes these steps only on Sundays. */
export const weeklySteps = ["memory", "spaces"];

function buildersFor(sources: Sources) {
  const timings = readFileSync(join(sources.root, "test/timings.json"), "utf8");
  /** One command, alone on the machine. It depends on the scripts among its words. */
  const single = (name: string, command: readonly string[]): Step => ({
    ...{ name, minutes: 15, slots: allSlots, parts: [name], command: () => command },
    files: () => sources.reachedFrom(...command.filter((word) => word.endsWith(".ts"))),
  });
  const testFiles = (name: string, tests: RegExp | readonly string[]): Step => ({
    ...{
      name,
      minutes: 15,
      slots: 1,
      parts: slowestFirst(tests instanceof RegExp ? sources.matching(tests) : tests, timings),
      env: allSetups,
    },
    command: (files) => [
      ...(files.some((file) => /\/package/.test(file)) ? ["flock", "dist/npm.lock"] : []), // each rebuilds dist/npm
      ...["node", "scripts/run.mjs", "test", "--parallel=1", ...files.map((file) => `./${file}`)],
    ],
    files: (file) => sources.reachedFrom(file),
  });
  const memory = ({ seed, minutes, data }: Omit<Night, "day"> & { readonly data: string }): Step => ({
    ...single("memory", ["bun", "bench/bulk_load.ts", `--seed=${seed}`, `--minutes=${minutes}`, `--data=${data}`]),
    minutes: minutes + 15,
  });
  /** `seconds` applies to each test. */
  const fuzz = ({ seed, seconds }: { readonly seed: number; readonly seconds: number }): Step => ({
    ...testFiles("fuzz", fuzzTests),
    minutes: 30 + seconds / 6,
    env: { FUZZ_SEED: `${seed}`, FUZZ_SECONDS: `${seconds}`, FUZZ_FRAMES: "200000", PROA_MODEL_OPERATIONS: "20000" },
  });
  return { single, testFiles, memory, fuzz };
}

/** The tests in the folders that are named after those of the library, and the long tests of its sockets and replicas. */
function portableTests(sources: Sources): readonly string[] {
  const folders = [...readdirSync(join(sources.root, "src")), "long/net", "long/raft_app"].join("|");
  // These inspect Bun's heap, promises or order of imports, use matchers that Deno's shim lacks, or import modules of Bun.
  const bunOnlyTests = /^test\/(server|recovery)\/|\/(waiting_work|sync_order|load_order)_test\.ts$/;
  const bunOnlyHelpers = ["test/helpers/binary.ts", "test/cli/in_process.ts"];
  const needsBun = (file: string): boolean =>
    bunOnlyTests.test(file) || sources.reachedFrom(file).some((path) => bunOnlyHelpers.includes(path));
  const tests = sources.matching(RegExp(`^test/(${folders})/.*_test\\.ts$`));
  return tests.filter((file) => file.startsWith("test/runtime/") || !needsBun(file));
}
