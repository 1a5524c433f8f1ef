/**
 * The seeds of the release check: core and whole seeds in the executable, on all cores. None may fail, and together they
 * must reach every mark, every route for keys and every method of the library. After a minimum of each kind, seeds run
 * only while one of those is missing. No seed starts after the deadline.
 *
 *     bun scripts/seeds.ts [--seed FIRST] [--minutes N]
 *
 * Exits with 7 if a seed fails or something was not reached.
 */
import { availableParallelism } from "node:os";
import process from "node:process";
import { parseArgs } from "node:util";
import { keyRoutes } from "../src/api/key_routes.ts";
import { markNames } from "../src/lib/simulation.ts";
import { libraryNames } from "../src/sim/whole/library_methods.ts";
import { firstSeed } from "../test/helpers/seeds.ts";
import { ciSeeds, SeedProcess } from "./seeds/seed_process.ts";

const seedsMin = { core: 400, whole: 150 } as const;

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: String(firstSeed + ciSeeds.core) },
    minutes: { type: "string", default: "10" },
  },
});
const [first, minutes] = [Number(values.seed), Number(values.minutes)];
if (!Number.isSafeInteger(first) || first < 0 || !(minutes > 0)) {
  console.error("usage: bun scripts/seeds.ts [--seed FIRST] [--minutes N]");
  process.exit(2);
}

const started = { core: 0, whole: 0 };
const failures: string[] = [];
/** Named as in the field `unreached` of `proa sim --whole`. */
const missing = new Set([
  ...markNames.map((name) => `mark ${name}`),
  ...Object.keys(keyRoutes),
  ...libraryNames.map((name) => `library ${name}`),
  "log command put",
  "log command evict",
]);

await Promise.all(Array.from({ length: availableParallelism() }, runSeeds));
const seconds = Math.round(performance.now() / 1000);
console.log(`${started.core} core seeds and ${started.whole} whole seeds from ${first} on, in ${seconds} s`);
if (failures.length === 0 && missing.size > 0) failures.push(["Not reached:", ...missing].join("\n  "));
for (const failure of failures) console.error(failure);
process.exitCode = failures.length === 0 ? 0 : 7;

async function runSeeds(): Promise<void> {
  await using child = new SeedProcess("executable");
  while (failures.length === 0 && performance.now() < minutes * 60_000) {
    const kind = started.whole / seedsMin.whole < started.core / seedsMin.core ? "whole" : "core";
    if (started[kind] >= seedsMin[kind] && missing.size === 0) return;
    try {
      const { marks = [], unreached } = await child.run({ seed: first + started[kind]++, isWhole: kind === "whole" });
      for (const name of marks) missing.delete(`mark ${name}`);
      for (const name of missing) if (unreached?.includes(name) === false) missing.delete(name);
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      failures.push(error.message);
    }
  }
}
