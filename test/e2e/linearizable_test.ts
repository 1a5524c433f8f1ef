/** Writes and reads through all three processes are linearizable under faults, although followers commit first (rule L16). */
import { expect, test } from "bun:test";
import { KeyHistory } from "../../cli/commands/bench/history.ts";
import { linksWhere } from "../../src/sim/world/links.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { until } from "../helpers/until.ts";

/** The responses under each fault, through each node that can serve. */
const callsPerFault = 60;

class Callers {
  readonly history = new KeyHistory({ keyCount: 2, run: "all-nodes" });
  readonly responses = new Map<number, number>();
  private readonly callers: readonly Promise<void>[];
  private isOver = false;

  constructor(private readonly cluster: ProcessCluster) {
    this.callers = [...cluster.ids, ...cluster.ids].map((id) => this.call(id));
  }

  async serve(ids: readonly number[]): Promise<void> {
    this.responses.clear();
    const left = () => ids.reduce((sum, id) => sum + Math.max(0, callsPerFault - (this.responses.get(id) ?? 0)), 0);
    for (let before = left(); before > 0; before = left()) await until("calls succeed", () => left() < before);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.callers);
  }

  /** Each put is followed by a get through the next node, which is where a read could miss it. */
  private async call(first: number): Promise<void> {
    const { ids } = this.cluster;
    for (let count = 0; !this.isOver; count++) {
      const id = ids[(first + count) % ids.length];
      if (this.cluster.isRunning(id)) await this.send(id, count % 2 === 0 ? "put" : "get");
    }
  }

  private async send(id: number, operation: "put" | "get"): Promise<void> {
    const request = this.history.begin(operation);
    const path = `/v1/kv?key=${encodeURIComponent(Buffer.from(request.key).toString())}`;
    const init = operation === "put" ? { method: "PUT", body: String(request.value) } : {};
    try {
      const headers = { "x-proa-timeout-ms": "300" };
      const response = await this.cluster.fetch(id, path, { ...init, headers, signal: AbortSignal.timeout(600) });
      const text = await response.text();
      if (!response.ok && response.status !== 404)
        return JSON.parse(text).error.applied === "no" ? request.rejected() : request.lost();
      request.succeeded(operation === "put" ? null : response.ok ? Number(text) : 0);
      this.responses.set(id, 1 + (this.responses.get(id) ?? 0));
    } catch {
      request.lost();
    }
  }
}

async function commitsByFollower(cluster: ProcessCluster, id: number): Promise<number> {
  const events = await (await cluster.fetch(id, "/v1/events?follow=false&kinds=committed")).text();
  return events.match(/"stored_by":\[\d/g)?.length ?? 0;
}

test("L16 writes and reads through all nodes are linearizable under delays, one-way cuts, pauses and crashes", async () => {
  const cluster = await ProcessCluster.start(3, [], { allowsFaults: true });
  await withLogs(cluster, async () => {
    const { ids } = cluster;
    const others = (id: number) => ids.filter((other) => other !== id);
    let leader = await cluster.leader();
    const callers = new Callers(cluster);
    try {
      // The leader learns last of each commit, and one follower lags behind the other.
      await cluster.delay([{ from: others(leader)[0], to: leader }], 10);
      await cluster.delay([{ from: leader, to: others(leader)[1] }], 10);
      await callers.serve(ids);
      expect(await commitsByFollower(cluster, others(leader)[0])).toBeGreaterThan(0);

      await cluster.cut(linksWhere(ids, ({ to }) => to === leader));
      await until("another node leads", async () => (await cluster.leader(others(leader))) !== leader);
      await cluster.heal();
      await cluster.delay(
        linksWhere(ids, () => true),
        2,
      );
      await callers.serve(ids);

      leader = await cluster.leader();
      cluster.pause(leader);
      await until("another node leads", async () => (await cluster.leader(others(leader))) !== leader);
      cluster.resume(leader);
      await callers.serve(ids);

      for (const victimOf of [(id: number) => id, (id: number) => others(id)[0]]) {
        const victim = victimOf(await cluster.leader());
        await cluster.kill(victim);
        await callers.serve(others(victim));
        cluster.start(victim);
        await cluster.caughtUpUnderLoad(victim);
        await callers.serve(ids);
      }
    } finally {
      await callers.stop();
    }
    expect(callers.history.finish()).toMatchObject({ undecided: 0, violations: [] });
  }).finally(() => cluster.stop());
});
