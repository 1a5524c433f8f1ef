/** The spaces of a node take turns to write and to send their snapshots. */
import { expect, test } from "bun:test";
import type { GroupId, NodeId } from "../../../src/raft/mod.ts";
import { SpacesCluster } from "./spaces_cluster.ts";

const limits = { snapshotSlotsMax: 1, chunkBytesMax: 100, inflightChunksMax: 1 };

function withSpaces(count: number): { cluster: SpacesCluster; groups: readonly GroupId[] } {
  const cluster = new SpacesCluster({ nodes: 3, limits });
  const groups = Array.from({ length: count }, (_, at) => cluster.create(`s${at}`));
  for (const group of groups) cluster.putIn(group, "key", "v".repeat(1000));
  cluster.advance(2000);
  return { cluster, groups };
}

/** Leaves node 3 behind the start of every log, and all leaders on node 1. Node 3 has started again. */
function withLaggingNode(count: number): ReturnType<typeof withSpaces> {
  const { cluster, groups } = withSpaces(count);
  cluster.crash(3);
  for (const group of groups) {
    if (cluster.leader(group).id !== 1) cluster.leader(group).transferLeader(group, 1, () => undefined);
    cluster.until(() => cluster.node(1).view(group).role === "leader");
    cluster.putIn(group, "key", "w".repeat(1000));
    cluster.node(1).compactLog(group);
  }
  cluster.advance(2000);
  cluster.start(3);
  return { cluster, groups };
}

function sendingTo(cluster: SpacesCluster, groups: readonly GroupId[], to: NodeId): readonly GroupId[] {
  return groups.filter((group) => {
    const { role } = cluster.node(1).inspect(group);
    return role.kind === "leader" && role.progress.get(to)?.sending !== null;
  });
}

/** Checks `condition` after every turn and every message. */
function stepUntil(cluster: SpacesCluster, condition: () => boolean): void {
  let isMet = false;
  const step = (): void => {
    while (!isMet && (cluster.clock.runDeferred() || cluster.network.deliverOne())) isMet = condition();
  };
  for (let steps = 0; !isMet; steps++) {
    expect(steps).toBeLessThan(6000);
    cluster.clock.advance(10, step);
  }
}

function hasCaughtUp(cluster: SpacesCluster, group: GroupId): boolean {
  return cluster.node(3).view(group).revision === cluster.node(1).view(group).revision;
}

/** Holds the background syncs of node 1's snapshots. */
function holdSyncs(cluster: SpacesCluster): (() => void)[] {
  const syncs: (() => void)[] = [];
  cluster.snapshots(1).scheduleSync = (complete) => void syncs.push(complete);
  return syncs;
}

test("quiescent spaces write their snapshots in the order of their requests", () => {
  const { cluster, groups } = withSpaces(4);
  const [node, syncs] = [cluster.node(1), holdSyncs(cluster)];
  for (const group of groups) node.compactLog(group);
  for (const group of groups) {
    cluster.settle();
    expect(node.snapshottingGroups).toEqual([group]);
    while (syncs.length > 0) syncs.shift()?.();
  }
});

test("neither default nor a small space waits for the snapshot of a large space", () => {
  const { cluster, groups } = withSpaces(2);
  for (const key of ["a", "b"]) cluster.putIn(groups[0], key, "v".repeat(400_000));
  cluster.advance(100);
  holdSyncs(cluster);
  for (const group of [...groups, 0]) cluster.node(1).compactLog(group);
  cluster.settle();
  expect(cluster.node(1).snapshottingGroups).toEqual([0, ...groups]);
});

test("a removed space passes its slot on", () => {
  const { cluster, groups } = withSpaces(3);
  holdSyncs(cluster);
  for (const group of groups) cluster.node(1).compactLog(group);
  cluster.settle();
  for (const group of [groups[1], groups[0]]) cluster.remove(group);
  cluster.until(() => !cluster.node(1).hosts(groups[0]));
  expect(cluster.node(1).snapshottingGroups).toEqual([groups[2]]);
});

test("a follower receives the snapshots of its spaces one after another", () => {
  const { cluster, groups } = withLaggingNode(4);
  let peak = 0;
  stepUntil(cluster, () => {
    peak = Math.max(peak, sendingTo(cluster, groups, 3).length);
    return groups.every((group) => hasCaughtUp(cluster, group));
  });
  expect(peak).toBe(1);
});

test("a transfer to a silent follower gives up its slot, and is repeated when the follower returns", () => {
  const { cluster, groups } = withLaggingNode(3);
  stepUntil(cluster, () => sendingTo(cluster, groups, 3).length > 0);
  cluster.isolate(3);
  cluster.until(() => sendingTo(cluster, groups, 3).length === 0);
  cluster.until(() => groups.every((group) => cluster.node(1).inspect(group).quiescent));
  cluster.network.heal();
  cluster.until(() => groups.every((group) => hasCaughtUp(cluster, group)));
});
