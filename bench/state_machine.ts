/**
 * Compares a counter on `proa/raft` with puts to the store: `bun bench/state_machine.ts [seconds] [callers]`.
 * Each cluster is three processes on loopback, and the callers run inside the first process.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { connect, startNode } from "../src/mod.ts";
import { startReplica } from "../src/raft_library.ts";
import { freePort } from "../test/helpers/free_port.ts";
import { inTempDirectory } from "../test/helpers/temp_directory.ts";

const [seconds = "3", callers = "2000", kind, id, servers = "", data = ""] = process.argv.slice(2);

if (kind === undefined) for (const name of ["store", "counter", "store", "counter"]) await runCluster(name);
else {
  const write = await (kind === "store" ? startStore() : startCounter());
  if (id === "1") {
    await write(0);
    await measure(write); // warm-up
    console.log(`${kind}: ${await measure(write)} writes/s`);
    process.exit(0);
  }
}

async function runCluster(name: string): Promise<void> {
  const list: string[] = [];
  for (const node of [1, 2, 3]) list.push(`${node},127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`);
  await inTempDirectory(async (directory) => {
    const children = ["1", "2", "3"].map((node) =>
      spawn(
        process.execPath,
        [import.meta.filename, seconds, callers, name, node, list.join(";"), join(directory, node)],
        { stdio: "inherit" },
      ),
    );
    const exits = children.map((child) => once(child, "exit"));
    await Promise.race(exits);
    for (const child of children) child.kill("SIGKILL");
    await Promise.all(exits);
  });
}

type Write = (caller: number) => Promise<unknown>;

async function startStore(): Promise<Write> {
  const node = await startNode({ id: Number(id), servers, data });
  const client = connect({ endpoints: [node.service], timeoutMs: 30_000 });
  return (caller) => client.put(`key-${caller}`, "1");
}

async function startCounter(): Promise<Write> {
  let value = 0;
  const counter = {
    apply: (amount: number) => (value += amount),
    query: () => value,
    snapshot: () => value,
    restore: (state: number) => (value = state),
  };
  const replica = await startReplica({ id: Number(id), servers, data, machine: () => counter });
  return async () => {
    const outcome = await replica.propose(1, { timeoutMs: 30_000 });
    if (outcome.status !== "applied") throw new Error(outcome.message);
  };
}

async function measure(write: Write): Promise<number> {
  const start = performance.now();
  let count = 0;
  const run = async (_: unknown, caller: number): Promise<void> => {
    for (; performance.now() < start + 1000 * Number(seconds); count++) await write(caller);
  };
  await Promise.all(Array.from({ length: Number(callers) }, run));
  return Math.round((1000 * count) / (performance.now() - start));
}
