/**
 * Deno loads all modules again for each test file, which slows the run. The files of this directory
 * therefore each import a share of the portable tests.
 */
import { readdirSync } from "node:fs";

const directories =
  "lib raft store wire storage transport faults runtime demo host raft_app sim client api service protocols net";
const shards = 3;

export async function importShard(shard: number): Promise<void> {
  const all = readdirSync(new URL("..", import.meta.url), { recursive: true, encoding: "utf8" })
    .map((name) => name.replaceAll("\\", "/"))
    .filter((name) => name.endsWith("_test.ts") && directories.split(" ").includes(name.split("/")[0] ?? ""));
  const files = [...all, "correctness_test.ts", "library_docs_test.ts"].sort();
  for (const file of files.filter((_, at) => at % shards === shard)) await import(`../${file}`);
}
