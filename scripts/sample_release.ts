/**
 * Creates sample data of a released build, which test/long/released_test.ts opens with every later build:
 * `bun scripts/sample_release.ts <commit>` has three nodes of that commit write them into test/released.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { ProcessCluster } from "../test/cluster/process_cluster.ts";
import { allReleases, isReleased, releasedBinary } from "../test/helpers/released_build.ts";
import { run } from "../test/helpers/run.ts";

const [commit = ""] = process.argv.slice(2);
if (!isReleased(commit)) throw new Error(`Cannot make samples of ${commit}: it is none of ${allReleases.join(", ")}`);
const program = releasedBinary(commit);
const knowsUsers = allReleases.indexOf(commit) >= allReleases.indexOf("beb5d7d");
const knowsSpaces = allReleases.indexOf(commit) >= allReleases.indexOf("618c0cf");
const comparesRanges = allReleases.indexOf(commit) >= allReleases.indexOf("7f61497");
const hasSegments = allReleases.indexOf(commit) >= allReleases.indexOf("5222e1e4");
const directory = join(dirname(dirname(fileURLToPath(import.meta.url))), "test", "released", commit);
mkdirSync(directory, { recursive: true });
const sample = (name: string): string => join(directory, name);

/** Small, so that the nodes have snapshots and a log after them. */
const flags = ["--cluster", "released", "--snapshot-entries", "30"];
const cluster = await ProcessCluster.start(3, flags, { programs: { 1: [program], 2: [program], 3: [program] } });
try {
  await writeFirst();
  await proa(["snapshot", "save", sample("store.snapshot")]);
  await writeMore();
  writeFileSync(sample("export.jsonl"), await proa(["kv", "export"]));
  writeFileSync(sample("history.json"), await proa(["kv", "history", "app/key1", "--json"]));
  await cluster.caughtUp();
  // Two nodes stop cleanly. The third leaves its write-ahead log behind.
  for (const id of cluster.ids) await cluster.kill(id, id < 3 ? "SIGTERM" : "SIGKILL");
  const nodes = cluster.ids.map((id) => `n${id}`);
  const options = ["--owner=0", "--group=0", "--exclude=raft.db-reserve"]; // 10 MiB of random bytes, which a start recreates
  const tar = spawnSync("tar", ["-czf", sample("nodes.tar.gz"), ...options, ...nodes], {
    cwd: cluster.directory,
    encoding: "utf8",
  });
  if (tar.status !== 0) throw new Error(tar.stderr);
} finally {
  await cluster.stop();
}

/** Writes every kind of data that a store keeps. */
async function writeFirst(): Promise<void> {
  await proa(
    ["kv", "batch"],
    lines(30, (n) => `put app/key${n} "value ${n}"`),
  );
  await proa(["kv", "put", "app/key1", "again"]);
  await proa(["kv", "del", "app/key30"]);
  await proa(["kv", "put", "AP8B", "raw", "--key-encoding", "base64"]);
  await proa(["kv", "put", "emoji/😀 key with space", "ünï"]);
  await proa(["kv", "put", "bin/a", "-"], "\0\u0001binary");
  await proa(["kv", "incr", "counter", "--by", "41"]);
  await proa(["kv", "txn", "--must"], "if missing txn/a\nthen put txn/a 1\nthen put txn/b 2\n");
  await proa(["lease", "grant", "3650d"]);
  await proa(["kv", "put", "leased/x", "y", "--lease", "1"]);
  await proa(["kv", "put", "ttl/x", "y", "--ttl", "3650d"]);
  await proa(["cluster", "set", "history_revisions=5000"]);
  if (!knowsUsers) return;
  await proa(["role", "add", "app"]);
  await proa(["role", "grant", "app", "readwrite", "app/", "--prefix"]);
  await proa(["user", "add", "ada", "--role", "app"], "correct horse\n");
  if (!knowsSpaces) return;
  await proa(["space", "create", "removed"]);
  await proa(["space", "create", "team", "--quota", "1GiB"]);
  await proa(["space", "rm", "removed", "--yes"]);
  if (!comparesRanges) return;
  await proa(["kv", "txn", "--must"], "if none jobs/\nthen put jobs/1 ada\n");
  if (!hasSegments) return;
  await proa(["kv", "put", "large/checkpoint", "-"], "c".repeat(2000));
}

/** Sequential requests, so that each entry records the commit index before it. */
async function writeMore(): Promise<void> {
  for (let n = 1; n <= 20; n++) await proa(["kv", "put", `more/key${n}`, `value ${n}`]);
  if (hasSegments) await proa(["kv", "put", "large/log", "-"], "l".repeat(40_000));
  await proa(["kv", "incr", "counter"]);
  if (knowsSpaces) for (let n = 1; n <= 40; n++) await proa(["kv", "put", "--space", "team", `key${n}`, `value ${n}`]);
}

function lines(count: number, line: (n: number) => string): string {
  return Array.from({ length: count }, (_, at) => `${line(at + 1)}\n`).join("");
}

async function proa(args: readonly string[], stdin = ""): Promise<string> {
  const env = { ...process.env, PROA_ENDPOINTS: cluster.endpoints };
  const { status, stdout, stderr } = await run(program, args, { env, stdin });
  if (status !== 0) throw new Error(`proa ${args.join(" ")} ended with ${status}: ${stderr}`);
  return stdout;
}
