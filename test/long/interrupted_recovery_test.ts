/**
 * Restore, recover and repair are stopped after each system call that changes the disk. On each resulting directory, a node
 * either has all the data or does not start, and the operation can be repeated.
 */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { ProaError } from "../../src/lib/errors.ts";
import { startNode } from "../../src/mod.ts";
import { readSurvivors } from "../../src/recovery/survivor.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const noStrace = missing(["strace"]);
const calls = "/^(mkdir|rmdir|rename|unlink|link|f?truncate|f(data)?sync|pwrite)";

/** Runs `proa`, and returns a copy of each distinct state that `data` has while the process is stopped. */
async function statesDuring(args: readonly string[], data: string): Promise<readonly string[]> {
  const trace = ["-e", `trace=${calls}`, "-e", `inject=${calls}:signal=SIGSTOP`];
  const child = spawn("strace", [...trace, "sh", "-c", 'echo "pid $$" >&2; exec "$@"', "sh", proaBinary(), ...args]);
  const copies = new Map<string, string>();
  let [pid, isInjected] = [0, false];
  for await (const line of createInterface({ input: child.stderr })) {
    pid ||= Number(/^pid (\d+)/.exec(line)?.[1] ?? 0);
    isInjected ||= line.includes("--- SIGSTOP");
    if (!isInjected || !line.includes("stopped by SIGSTOP")) continue;
    isInjected = false;
    const state = existsSync(data) ? digestOf(data) : null;
    if (state !== null && !copies.has(state)) {
      copies.set(state, `${data}-${args[1]}-${copies.size}`);
      cpSync(data, copies.get(state) ?? "", { recursive: true, filter: (path) => !path.endsWith("-reserve") });
    }
    process.kill(pid, "SIGCONT");
  }
  return [...copies.values()];
}

/** Ignores the directories in which an operation prepares its work: it deletes them before it tries again. */
function digestOf(directory: string): string {
  const hash = createHash("sha256");
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    hash.update(path);
    if (entry.isFile() && !/recovery\.new|-(shm|journal|reserve)$/.test(path)) hash.update(readFileSync(path));
  }
  return hash.digest("hex");
}

/** Returns the number of states on which no node starts. */
async function check(cluster: EmbeddedCluster, command: (data: string) => string, data: string, servers: string) {
  const states = await statesDuring([...command(data).split(" "), "--timeout", "2m"], data);
  let rejected = 0;
  for (const state of [...states, data]) {
    const node = await startNode({ id: 3, servers, data: state, existing: true }).catch((error: unknown) =>
      error instanceof ProaError ? null : Promise.reject(error),
    );
    if (node === null) {
      if (rejected++ % 4 !== 0 && !runsAllSetups) continue; // most of the time goes into repeating the operation
      await cluster.exits(0, command(state));
    }
    await node?.stop();
    const { survivor, spaces } = readSurvivors(bunRuntime, state);
    const keys = [survivor, ...spaces.map((space) => space.survivor)].map(({ store }) => store.keyCount);
    expect([state, keys]).toEqual([state, [1, 1]]);
    if (state !== data) rmSync(state, { recursive: true });
  }
  return rejected;
}

test.skipIf(noStrace !== null)(
  `an interrupted restore, recovery or repair loses nothing and can be repeated${leftOut(noStrace)}`,
  () =>
    withEmbedded(async (cluster) => {
      const [backup, restored] = [join(cluster.directory, "backup"), join(cluster.directory, "restored")];
      for (const line of ["space create team", "put a 1", "put b 2 --space team", "backup save backup"])
        await cluster.exits(0, line);
      await cluster.client("team", [3]).get("b");
      await cluster.caughtUp();
      await cluster.kill(3);
      // No peer reaches the copies at these addresses, so they cannot catch up and hide a loss.
      const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
      const isolated = cluster.ids.map((id) => [id, ...addresses.splice(0, 2)].join());
      const repair = (data: string) => `node repair --data ${data} -e ${cluster.endpoints}`;
      const restore = (data: string) => `backup restore ${backup} --id 3 --data ${data} --servers ${isolated[2]}`;
      const recover = (data: string) => `node recover --data ${data} --servers ${isolated[2]} --yes`;
      expect(await check(cluster, repair, cluster.data(3), isolated.join(";"))).toBeGreaterThan(1);
      for (const id of [1, 2]) await cluster.kill(id);
      expect(await check(cluster, restore, restored, isolated[2])).toBeGreaterThan(10);
      expect(await check(cluster, recover, restored, isolated[2])).toBeGreaterThan(3);
    }),
);
