/** Rules S9 to S11: a replica with a corrupt value or log payload is repaired by a snapshot from its leader. */
import { expect, test } from "bun:test";
import type { NodeId } from "../../src/raft/mod.ts";
import { chaos } from "./chaos.ts";
import { Cluster, type ClusterOptions } from "./harness.ts";
import type { Event } from "./trace.ts";

/** Node 1 leads, and every node has applied three entries. */
function running(options: Partial<ClusterOptions> = {}): Cluster {
  const cluster = new Cluster({ voters: 3, ...options, limits: { chunkBytesMax: 10, ...options.limits } });
  cluster.elect(1);
  for (const text of ["a", "b"]) cluster.propose(1, text);
  cluster.run(200);
  return cluster;
}

function corrupt(cluster: Cluster, ...ids: readonly NodeId[]): void {
  for (const id of ids) cluster.node(id).corruptValue(cluster.now);
}

/** Node 1 sends a heartbeat, learns of the corruption, and sends the first chunk. */
function untilFirstChunk(cluster: Cluster): void {
  cluster.timeout(1);
  cluster.deliver({ kind: "Heartbeat" });
  cluster.deliver({ kind: "HeartbeatResponse" });
  expect(cluster.pool.map(({ kind }) => kind)).toEqual(["InstallSnapshot"]);
}

function deliverAppends(cluster: Cluster): void {
  for (let round = 0; round < 2; round++) {
    cluster.deliver({ kind: "AppendEntries" });
    cluster.deliver({ kind: "AppendEntriesResponse" });
  }
}

function expectHealthy(cluster: Cluster): void {
  for (const { raft, applied, hasCorruptValue } of cluster.up) {
    expect([raft.view.needsRepair, hasCorruptValue]).toEqual([false, false]);
    expect(applied).toEqual(cluster.safety.applied);
  }
}

function counting(kind: string): { readonly observe: (event: Event) => void; count: number } {
  const counter = {
    count: 0,
    observe(event: Event): void {
      if ((event.kind === "sent" ? event.message.kind : event.kind) === kind) counter.count++;
    },
  };
  return counter;
}

test("S9 a corrupt follower installs one fresh snapshot, although its log matches", () => {
  const installs = counting("install");
  const cluster = running({ observe: installs.observe });
  cluster.node(1).takeSnapshot();
  cluster.propose(1, "after the leader's snapshot");
  cluster.run(200);
  corrupt(cluster, 2);
  cluster.run(200);
  expectHealthy(cluster);
  cluster.run(5000);
  expect([installs.count, cluster.raft(2).view.snapshot?.index, cluster.progress(1, 2).sending]).toEqual([1, 4, null]);
});

test("S9 a corrupt follower acknowledges entries during the transfer, and applies them after it", () => {
  const cluster = running();
  cluster.crash(3);
  corrupt(cluster, 2);
  untilFirstChunk(cluster);
  cluster.propose(1, "c");
  deliverAppends(cluster);
  expect([cluster.raft(2).view.log.commitIndex, cluster.node(2).applied.length]).toEqual([4, 3]);
  cluster.deliver();
  expectHealthy(cluster);
});

test("S9 a snapshot that is older than the state repairs nothing", () => {
  const cluster = running({ limits: { chunkBytesMax: 1000 } });
  corrupt(cluster, 2);
  untilFirstChunk(cluster);
  const [old] = cluster.pool;
  cluster.propose(1, "c");
  cluster.run(200);
  corrupt(cluster, 2);
  if (old !== undefined) cluster.step(old);
  expect([cluster.raft(2).view.needsRepair, cluster.node(2).applied.length]).toEqual([true, 4]);
  cluster.run(200);
  expectHealthy(cluster);
});

test("S9 a follower reads a corrupt entry once, and receives a snapshot that covers the entry", () => {
  const cluster = running();
  cluster.node(2).corruptEntries.add(2);
  cluster.restart(2);
  cluster.run(500);
  expectHealthy(cluster);
  expect([cluster.node(2).corruptReads, cluster.raft(2).view.log.firstIndex]).toEqual([1, 4]);
});

test("S9 a repair outlasts lost chunks and a change of leader", () => {
  const cluster = running();
  corrupt(cluster, 2);
  untilFirstChunk(cluster);
  cluster.deliverOnce();
  cluster.take();
  cluster.crash(1);
  cluster.run(5000);
  expect(cluster.leader).toBe(3);
  expectHealthy(cluster);
});

test("S9 a delayed report of corruption starts no transfer", () => {
  const chunks = counting("InstallSnapshot");
  const cluster = running({ observe: chunks.observe });
  corrupt(cluster, 2);
  cluster.timeout(1);
  cluster.deliver({ kind: "Heartbeat" });
  const reports = [...cluster.pool];
  cluster.run(500);
  chunks.count = 0;
  for (const report of reports) cluster.step(report);
  cluster.run(500);
  expect(chunks.count).toBe(0);
});

test("S9 a corrupt voter or learner wakes its quiescent leader, even if the first message is lost", () => {
  for (const id of [2, 4]) {
    for (const isLost of [false, true]) {
      const cluster = running({ learners: 1, limits: { quiesceAfterMs: 500 } });
      cluster.run(2000);
      expect(cluster.raft(1).view.quiescent).toBe(true);
      corrupt(cluster, id);
      if (isLost) cluster.take();
      cluster.run(isLost ? 2500 : 200);
      expectHealthy(cluster);
      cluster.run(2000);
      expect(cluster.up.map(({ raft }) => raft.view.quiescent)).toEqual([true, true, true, true]);
    }
  }
});

test("S10 a repair keeps the acknowledged entries that follow the snapshot", () => {
  const cluster = running();
  cluster.isolate(3);
  corrupt(cluster, 2);
  untilFirstChunk(cluster);
  cluster.propose(1, "only on nodes 1 and 2");
  cluster.deliverOnce({ kind: "AppendEntries" });
  cluster.deliverOnce({ kind: "AppendEntriesResponse" });
  cluster.take({ kind: "AppendEntries" });
  expect(cluster.raft(1).view.log.commitIndex).toBe(4);
  while (cluster.raft(2).view.needsRepair) cluster.deliverOnce();
  cluster.crash(1);
  cluster.restart(2);
  const { log } = cluster.raft(2).view;
  expect([log.firstIndex, log.lastIndex]).toEqual([4, 4]);
  cluster.heal();
  cluster.run(10_000);
  expectHealthy(cluster);
});

test("S11 a corrupt leader hands over to the healthy voter, which repairs the others", () => {
  const cluster = running({ limits: { quiesceAfterMs: 500 } });
  corrupt(cluster, 2);
  cluster.node(1).hasCorruptValue = true; // found only when the snapshot for node 2 is read
  cluster.run(500);
  expect([cluster.leader, cluster.raft(3).view.term]).toEqual([3, 2]);
  expectHealthy(cluster);
});

test("S11 a corrupt leader without a healthy voter keeps leading, and backs off from failing snapshots", () => {
  const cluster = running();
  cluster.crash(3);
  cluster.run(1000);
  corrupt(cluster, 2);
  cluster.node(1).hasCorruptValue = true;
  cluster.run(1000);
  const { session } = cluster.progress(1, 2);
  for (let second = 0; second < 60; second++) {
    expect(cluster.propose(1, `${second}`).ok).toBe(true);
    cluster.run(1000);
  }
  expect([cluster.raft(1).view.term, cluster.node(1).applied.length]).toEqual([1, 63]);
  expect(cluster.progress(1, 2).session - session).toBeLessThan(7);
  cluster.restart(3);
  cluster.run(3000);
  expect(cluster.leader).toBe(3);
  expectHealthy(cluster);
});

test("S11 a voter that has restarted takes over only after it has reported its health", () => {
  const cluster = running();
  cluster.crash(3);
  corrupt(cluster, 2);
  cluster.node(1).hasCorruptValue = true;
  cluster.run(10_000);
  cluster.crash(2);
  cluster.restart(2);
  corrupt(cluster, 2);
  cluster.propose(1, "c");
  for (let round = 0; round < 3; round++) deliverAppends(cluster);
  cluster.timeout(1);
  expect(cluster.progress(1, 2).state).toBe("replicate");
  expect(cluster.pool.map(({ kind }) => kind)).not.toContain("TimeoutNow");
});

test("S11 a failed handover is repeated with another voter, and proposals continue in between", () => {
  const cluster = running();
  corrupt(cluster, 1);
  cluster.tick(1);
  cluster.take({ kind: "TimeoutNow" });
  cluster.crash(2);
  cluster.run(1100);
  expect(cluster.propose(1, "c").ok).toBe(true);
  cluster.run(4000);
  expect(cluster.leader).toBe(3);
  expectHealthy(cluster);
});

test("S11 a leader that alone holds a corrupt entry steps down, and lets the others elect a leader", () => {
  const cluster = new Cluster({ voters: 3, pasts: { 1: { terms: [1, 1] }, 2: { terms: [1] }, 3: { terms: [1] } } });
  cluster.node(1).corruptEntries.add(2);
  cluster.elect(1);
  cluster.run(4000);
  expect([2, 3]).toContain(cluster.leader ?? 0);
  expect(cluster.raft(1).view.term).toBe(3);
  expectHealthy(cluster);
});

test("S11 a corrupt voter campaigns late, and still wins if no other voter can", () => {
  const cluster = running();
  cluster.isolate(3);
  cluster.propose(1, "c");
  cluster.deliver();
  cluster.crash(1);
  cluster.heal();
  corrupt(cluster, 2);
  cluster.run(2900);
  expect(cluster.leader).toBe(null);
  cluster.run(4000);
  expect(cluster.leader).toBe(3);
  expectHealthy(cluster);
});

test("S11 the only voter keeps serving, and sends a snapshot in place of a corrupt entry", () => {
  const cluster = new Cluster({ voters: 1, learners: 1, limits: { tailBytesMax: 1 } });
  cluster.isolate(2);
  cluster.elect(1);
  for (const text of ["aa", "bb", "cc"]) cluster.propose(1, text);
  cluster.node(1).corruptEntries.add(2);
  cluster.heal();
  cluster.run(1000);
  expect(cluster.propose(1, "dd").ok).toBe(true);
  cluster.run(200);
  expect([cluster.raft(1).view.term, cluster.node(2).applied.length]).toEqual([1, 5]);
});

test("S9 to S11: a minority with corrupt disks is repaired under random faults", () => {
  const seeds = 40;
  let installs = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    try {
      installs += chaos({ seed, steps: 1000, corrupts: true }).installs;
    } catch (error) {
      throw new Error(`seed ${seed} fails`, { cause: error });
    }
  }
  expect(installs).toBeGreaterThan(seeds);
});
