/** Members that restart under other addresses, late founding members, and clients of several clusters. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { connect, type NodeHandle, type NodeOptions, startNode } from "../../../src/mod.ts";
import { startReplica } from "../../../src/raft_library.ts";
import { supportedLevel } from "../../../src/wire/mod.ts";
import { proa } from "../../cli/proa.ts";
import { freePorts } from "../../helpers/free_port.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { until } from "../../helpers/until.ts";
import { withSlowProxy } from "../../helpers/slow_proxy.ts";
import type { NodeReport } from "../../../src/api/node_status.ts";

type Start = (options: NodeOptions) => Promise<Pick<NodeHandle, "stop">>;

/** Three nodes, each with the two addresses `old` and `new`. */
class Nodes {
  private readonly running = new Map<number, Pick<NodeHandle, "stop">>();

  constructor(
    private readonly directory: string,
    private readonly ports: readonly number[],
    private readonly entryPoint: Start,
  ) {}

  server(id: number, place: "old" | "new") {
    const at = 4 * (id - 1) + (place === "old" ? 0 : 2);
    return { id, replicate: `127.0.0.1:${this.ports[at]}`, service: `127.0.0.1:${this.ports[at + 1]}` };
  }

  /** Starts the nodes with a server list in which those in `moved` have their new addresses. */
  async start(ids: readonly number[], moved: readonly number[] = [], listed = [1, 2, 3]): Promise<void> {
    const list = listed.map((id) => Object.values(this.server(id, moved.includes(id) ? "new" : "old")).join());
    for (const id of ids) {
      const data = join(this.directory, String(id));
      this.running.set(id, await this.entryPoint({ id, servers: list.join(";"), data }));
    }
  }

  async stop(ids: readonly number[] = [...this.running.keys()]): Promise<void> {
    await Promise.all(ids.map((id) => this.running.get(id)?.stop()));
    for (const id of ids) this.running.delete(id);
  }

  /** Waits until the node's status has a leader and satisfies `condition`. */
  until(service: string, condition: (status: NodeReport) => boolean = () => true): Promise<true> {
    return until(`the status of ${service}`, async () => {
      const status = await (await fetch(`http://${service}/api/status`, { headers: { connection: "close" } })).json();
      return status.leader !== null && status.applied_index > 0 && condition(status);
    });
  }
}

function withNodes(body: (nodes: Nodes) => Promise<void>, entryPoint: Start = startNode): () => Promise<void> {
  return () =>
    inTempDirectory(async (directory) => {
      const nodes = new Nodes(directory, await freePorts(12), entryPoint);
      await body(nodes).finally(() => nodes.stop());
    });
}

const machine = { apply: () => null, query: () => null, snapshot: () => null, restore: () => undefined };
const replica: Start = (options) => startReplica({ ...options, machine: () => machine });

for (const [name, entryPoint] of Object.entries({ node: startNode, replica }))
  test(
    `a ${name} that restarts under a new address is found by peers that still list the old one`,
    withNodes(async (nodes) => {
      const moved = nodes.server(3, "new");
      const isFound = ({ servers }: NodeReport): boolean => servers[2]?.replicate === moved.replicate;
      await nodes.start([1, 2, 3]);
      await nodes.until(nodes.server(3, "old").service);
      await nodes.stop([3]);
      await nodes.start([3], [3]);
      await nodes.until(moved.service);
      await nodes.until(nodes.server(1, "old").service, isFound);
      // Without node 2, only the moved node can complete the quorum.
      await nodes.stop([1, 2]);
      await nodes.start([1]);
      await nodes.until(nodes.server(1, "old").service, isFound);
    }, entryPoint),
  );

test(
  "a new cluster starts at the current feature level while a founding member is late",
  withNodes(async (nodes) => {
    const isCurrent = ({ level }: NodeReport): boolean => level?.agreed === supportedLevel;
    await nodes.start([1, 2]);
    await nodes.until(nodes.server(1, "old").service, isCurrent);
    await using client = connect({ endpoints: [nodes.server(1, "old").service] });
    expect(await client.admin.addRole({ name: "reader" })).toMatchObject({ name: "reader" });
    await nodes.start([3]);
    await nodes.until(nodes.server(3, "old").service, isCurrent);
  }),
);

test(
  "clients use the cluster of most endpoints, name the odd one, and reject a tie",
  withNodes(async (nodes) => {
    const [first = "", second = "", odd = ""] = [1, 2, 3].map((id) => nodes.server(id, "old").service);
    await nodes.start([1, 2], [], [1, 2]);
    await nodes.start([3], [], [3]);
    for (const service of [first, odd]) await nodes.until(service);
    const endpoints = [odd, first, second];
    await using client = connect({ endpoints });
    await client.put("by-library", "1");
    const put = await proa(["put", "by-cli", "1", "-e", endpoints.join(), "--timeout", "30s"]);
    expect([put.status, put.stderr]).toEqual([0, expect.stringContaining(odd)]);
    const keysAt = async (service: string): Promise<number> =>
      (await (await fetch(`http://${service}/v1/kv?prefix=by-`)).json()).kvs.length;
    expect([await keysAt(first), await keysAt(odd)]).toEqual([2, 0]);

    // The odd endpoint responds only after the others have settled the choice.
    await withSlowProxy(Number(odd.split(":")[1]), 200, async (slow) => {
      const chunks: Uint8Array[] = [];
      await using saver = connect({ endpoints: [slow, first, second], timeoutMs: 30_000 });
      await saver.admin.saveBackup((chunk) => chunks.push(chunk));
      const bytes = Buffer.concat(chunks);
      expect([bytes.includes("by-cli"), bytes.lastIndexOf(bytes.subarray(0, 8))]).toEqual([true, 0]); // one file, of the majority
    });

    await using undecided = connect({ endpoints: [odd, first] });
    await expect(undecided.put("tie", "1")).rejects.toThrow("belong to different clusters");
    expect((await proa(["put", "tie", "1", "-e", `${odd},${first}`, "--timeout", "30s"])).status).toBe(2);
  }),
);

test(
  "the administration client manages members by address, spaces, users, settings and backups",
  withNodes(async (nodes) => {
    const [first, second] = [nodes.server(1, "old"), nodes.server(2, "old")];
    await nodes.start([1], [], [1]);
    await using client = connect({ endpoints: [first.service], timeoutMs: 30_000 });
    const { admin } = client;
    expect((await admin.addLearner(second)).after).toEqual({ voters: [1], learners: [2] });
    await expect(admin.removeMember("127.0.0.1")).rejects.toMatchObject({ code: "USAGE" });
    expect((await admin.removeMember(second.replicate)).after).toEqual({ voters: [1], learners: [] });
    await expect(admin.addLearner({ ...first, id: 3 })).rejects.toMatchObject({ reason: "address_taken" });
    await admin.createSpace({ name: "team", voters: [first.service] });
    expect((await admin.spaces()).spaces.map(({ name }) => name)).toEqual(["default", "team"]);
    await admin.addUser({ name: "app", password: "a long password" });
    expect((await admin.users()).users).toHaveLength(1);
    expect(await admin.changeSettings({ history_revisions: 5000 })).toMatchObject({ history_revisions: 5000 });
    let bytes = 0;
    expect(await admin.saveBackup((chunk) => (bytes += chunk.length))).toEqual({ missing: [] });
    expect(bytes).toBeGreaterThan(100);
    await expect(admin.saveBackup(() => Promise.reject(new Error("disk full")))).rejects.toThrow("disk full");
  }),
);
