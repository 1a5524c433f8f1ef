/**
 * Runs the release check or the nightly run, or some of their steps. docs/internals/releasing.md describes both.
 *
 *     npm run release:check [-- STEP...]
 *     npm run nightly [-- [--seed FIRST] [--minutes N] [STEP...]]
 */
import { dirname, join } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { runSteps } from "./checks/runner.ts";
import { Sources } from "./checks/sources.ts";
import { allSlots, nightlySteps, releaseSteps, weeklySteps } from "./checks/steps.ts";

const isNightly = process.argv[2] === "nightly";
const options = isNightly ? ({ seed: { type: "string" }, minutes: { type: "string" } } as const) : {};
const { values, positionals: names } = parseArgs({ args: process.argv.slice(3), strict: false, options });
const day = Math.floor(Date.now() / 86_400_000);
/** By default, each day has its own million seeds. */
const seed = Number(values["seed"] ?? (day % 4000) * 1_000_000);
const minutes = Number(values["minutes"] ?? 20);

const sources = new Sources(dirname(import.meta.dirname));
const steps = isNightly ? nightlySteps(sources, { day, seed, minutes }) : releaseSteps(sources);
const known = steps.map(({ name }) => name);
const unknown = names.find((name) => !known.includes(name));
const hasWrongOption = Object.entries(values).some(([name, value]) => !(name in options) || value === true);
if (unknown !== undefined || hasWrongOption || !Number.isSafeInteger(seed) || !(minutes > 0)) {
  if (unknown !== undefined) console.error(`There is no step ${unknown}`);
  const command = isNightly ? "nightly -- [--seed FIRST] [--minutes N]" : "release:check --";
  console.error(`usage: npm run ${command} [${known.join("|")}]...`);
  process.exit(2);
}
const isDue = (name: string): boolean => !isNightly || !weeklySteps.includes(name) || new Date().getUTCDay() === 0;
const chosen = steps.filter(({ name }) => (names.length > 0 ? names.includes(name) : isDue(name)));

const interruption = new AbortController();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interruption.abort());
const directory = join(sources.root, "dist", "checks");
const run = { sources, directory, slots: allSlots, interrupted: interruption.signal, print: console.log };
const results = await runSteps(chosen, run);
process.exitCode = results.every((result) => result === "passed" || result === "remembered") ? 0 : 1;
