/** Early elections after the leader's connections close, and leader leases with different election timeouts. */
import { expect, test } from "bun:test";
import type { Node } from "../../../src/store/groups/mod.ts";
import { TestCluster, textOf } from "./cluster.ts";

function started(nodes = 3): { cluster: TestCluster; leader: Node; followers: Node[] } {
  const cluster = new TestCluster({ nodes });
  const leader = cluster.leader();
  cluster.put(leader, "k", "old");
  cluster.advance(1000);
  return { cluster, leader, followers: cluster.nodes.filter((node) => node !== leader) };
}

/** Whether `leader` serves a lease read although it is cut off. */
function holdsLease(cluster: TestCluster, leader: Node): boolean {
  const read = cluster.get(leader, "k", "lease");
  cluster.settle();
  return read.end?.kind === "answered" && textOf(read) === "old";
}

function leads(node: Node): boolean {
  return node.view(0).role === "leader" && node.view(0).ready;
}

test("E9 a crashed leader is replaced in one term, without an election timeout", () => {
  for (const nodes of [3, 5]) {
    const { cluster, leader, followers } = started(nodes);
    const { term } = leader.view(0);
    cluster.crash(leader.id);
    for (const { id } of followers) {
      cluster.transports.get(id)?.onPeerDown?.(leader.id);
      cluster.advance(5);
    }
    expect(followers.filter(leads).map((node) => node.view(0).term)).toEqual([term + 1]);
  }
});

test("E9 the next follower campaigns if the first one is behind", () => {
  const { cluster, leader, followers } = started();
  cluster.network.block(leader.id, followers[0]?.id ?? 0);
  cluster.put(leader, "k", "new");
  cluster.settle();
  cluster.crash(leader.id);
  for (const { id } of followers) cluster.transports.get(id)?.onPeerDown?.(leader.id);
  cluster.settle();
  cluster.advance(60);
  expect(followers.map(leads)).toEqual([false, true]);
});

test("E9 a false peer-down report on one follower does not depose the leader", () => {
  const { cluster, leader, followers } = started();
  const { term } = leader.view(0);
  cluster.transports.get(followers[0]?.id ?? 0)?.onPeerDown?.(leader.id);
  cluster.advance(2000);
  expect(leader.view(0)).toMatchObject({ role: "leader", term });
});

test("E9 R4 followers wait for the leader lease to expire only if the lease is in use", () => {
  for (const isInUse of [true, false]) {
    const { cluster, leader, followers } = started();
    cluster.get(leader, "k", "lease");
    cluster.advance(isInUse ? 1 : cluster.limits.leaseIdleMs + 1000);
    cluster.isolate(leader.id);
    for (const { id } of followers) cluster.transports.get(id)?.onPeerDown?.(leader.id);
    cluster.settle();
    cluster.advance(100);
    expect([holdsLease(cluster, leader), followers.some(leads)]).toEqual([isInUse, !isInUse]);
    cluster.until(() => followers.some(leads));
    expect(holdsLease(cluster, leader)).toBe(false);
  }
});

test("R4 R6 a lease expires before followers with shorter timeouts elect a leader, even across restarts", () => {
  const short = { electionTimeoutMs: 60, heartbeatMs: 20 };
  for (const restarts of ["before", "after"]) {
    const cluster = new TestCluster({ nodes: 3, limits: { electionTimeoutMs: 8000, heartbeatMs: 20 } });
    const leader = cluster.leader();
    const followers = (): Node[] => cluster.nodes.filter((node) => node !== leader);
    const restart = (): void => {
      for (const { id } of followers()) {
        cluster.crash(id);
        cluster.start(id, short);
      }
    };
    if (restarts === "before") restart();
    cluster.put(leader, "k", "old");
    cluster.get(leader, "k", "lease");
    cluster.advance(1000);
    cluster.isolate(leader.id);
    if (restarts === "after") restart();
    expect(holdsLease(cluster, leader)).toBe(true);
    cluster.until(() => followers().some(leads));
    expect(holdsLease(cluster, leader)).toBe(false);
  }
});
