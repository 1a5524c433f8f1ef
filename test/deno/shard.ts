/**
 * Deno loads all modules again for each test file, which slows the run. The files of this directory
 * therefore each import a share of the portable tests.
 */
import { test } from "bun:test";
import { readdirSync } from "node:fs";
import { longTests } from "../../scripts/long_tests.mjs";
import { runsAllSetups } from "../helpers/all_setups.ts";

const directories =
  "lib raft store wire storage transport faults runtime demo host raft_app sim client api service protocols net";
const shards = 3;

/** Of the long tests, only those of disks and sockets run on Deno outside the nightly run. */
function isLeftOut(name: string): boolean {
  return !runsAllSetups && longTests.includes(`test/${name}`) && !/^(storage|transport|net)\//.test(name);
}

export async function importShard(shard: number): Promise<void> {
  const all = readdirSync(new URL("..", import.meta.url), { recursive: true, encoding: "utf8" })
    .map((name) => name.replaceAll("\\", "/"))
    .filter((name) => name.endsWith("_test.ts") && directories.split(" ").includes(name.split("/")[0] ?? ""));
  const files = [...all.filter((name) => !isLeftOut(name)), "correctness_test.ts", "library_docs_test.ts"].sort();
  for (const file of files.filter((_, at) => at % shards === shard))
    // Deno would otherwise drop the remaining files, and report success.
    await import(`../${file}`).catch((error) => test(`${file} loads`, () => Promise.reject(error)));
}
