/** Rules L16 and R10: a follower commits what it and the leader have stored, and reads allow for that. */
import { expect, test } from "bun:test";
import { type Index, type NodeId, unknownFloor } from "../../src/raft/mod.ts";
import { change, led } from "./changing.ts";
import { type Cluster, type ClusterOptions, payloadOf, testLimits } from "./harness.ts";
import { append, Solo } from "./solo.ts";

const limits = { followersCommit: () => true, leaseIdleMs: 5000 };

function ledGroup(options: Partial<ClusterOptions> = {}): Cluster {
  return led({ voters: 3, directories: true, ...options, limits: { ...limits, ...options.limits } });
}

function commits(cluster: Cluster, ids = cluster.ids): readonly Index[] {
  return ids.map((id) => cluster.raft(id).view.log.commitIndex);
}

/** Node 2 commits a new entry. No other node hears of it, and the acknowledgement stays in the network. */
function commitOnFollower(cluster: Cluster): Index {
  cluster.propose(1, "x=1");
  cluster.deliverOnce({ to: 2 });
  cluster.take({ to: 3 });
  const [atLeader, index = 0] = commits(cluster);
  expect(atLeader).toBe(index - 1);
  return index;
}

/** The nodes that commit a new entry before the leader has any response. */
function firstToCommit(cluster: Cluster): readonly NodeId[] {
  cluster.propose(1, "x=1");
  cluster.deliver({ from: 1 });
  const { lastIndex } = cluster.raft(1).view.log;
  return cluster.ids.filter((id) => id !== 1 && cluster.raft(id).view.log.commitIndex === lastIndex);
}

function stored(solo: Solo, term: number, index: Index, own = { boot: 1, counted: 0 }): void {
  solo.step({ kind: "LeaderStored", ...solo.from(2, term), index, ...own });
}

test("L16 only a follower that is a quorum with the leader commits first", () => {
  expect(firstToCommit(ledGroup({ voters: 2 }))).toEqual([2]);
  expect(firstToCommit(ledGroup({ learners: 1 }))).toEqual([2, 3]);
  for (const voters of [4, 5]) expect(firstToCommit(ledGroup({ voters }))).toEqual([]);
});

test("L16 a leader announces nothing to members that may not know the message", () => {
  expect(firstToCommit(ledGroup({ limits: { followersCommit: () => false } }))).toEqual([]);
});

test("L16 a follower commits only when both disks have the entry", () => {
  for (const slow of [1, 2]) {
    const cluster = ledGroup();
    const [before = 0] = commits(cluster);
    cluster.node(slow).autoDisk = false;
    cluster.propose(1, "x=1");
    cluster.deliver({ to: 2 });
    expect(commits(cluster)).toEqual([before, before, before]);
    cluster.node(slow).complete(1);
    cluster.deliver({ to: 2 });
    expect(commits(cluster)).toEqual([before, before + 1, before]);
  }
});

test("L16 a leader announces nothing while a configuration is uncommitted", () => {
  const cluster = ledGroup({ voters: 5 });
  change(cluster, 1, [1, 2, 3]);
  while (cluster.raft(1).view.membership.outgoing.length > 0) cluster.deliverAt(0);
  expect(firstToCommit(cluster)).toEqual([]);
  cluster.deliver();
  expect(firstToCommit(cluster)).toEqual([2, 3]);
});

test("L16 a follower counts no entry of an earlier term", () => {
  const solo = new Solo({ terms: [1, 1] });
  solo.step(append(solo.from(2, 3), { previous: { index: 1, term: 1 } }));
  stored(solo, 3, 3);
  expect(solo.committed).toEqual([]);
  solo.step(append(solo.from(2, 3), { previous: { index: 1, term: 1 }, terms: [2, 3] }));
  expect(solo.raft.view.log.committed).toEqual({ index: 3, term: 3 });
});

test("L16 the announcement of a deposed leader commits nothing", () => {
  for (const isLate of [false, true]) {
    const solo = new Solo({ terms: [1] });
    solo.step(append(solo.from(2, 1), { previous: { index: 1, term: 1 }, commitIndex: 1 }));
    if (!isLate) stored(solo, 1, 2);
    solo.step(append(solo.from(3, 2), { previous: { index: 1, term: 1 }, terms: [2], commitIndex: 1 }));
    if (isLate) stored(solo, 1, 2);
    expect(solo.committed).toHaveLength(1);
  }
});

test("L16 an announcement counts only for the incarnation and the directory that it names", () => {
  const solo = new Solo({ boot: 2, directory: 7 });
  solo.step(append(solo.from(2, 1), { previous: { index: 0, term: 0 }, terms: [1] }));
  stored(solo, 1, 1, { boot: 1, counted: 7 });
  stored(solo, 1, 1, { boot: 2, counted: 8 });
  expect(solo.committed).toEqual([]);
  stored(solo, 1, 1, { boot: 2, counted: 7 });
  expect(solo.committed).toHaveLength(1);
});

test("L16 a leader announces at once to a follower whose client waits, and later to the others", () => {
  const cluster = ledGroup({ limits: { commitNotificationMs: 5 } });
  const announced = () => cluster.take({ kind: "LeaderStored" }).map(({ to }) => to);
  cluster.inTurn(1, () => {
    cluster.propose(1, "x=1");
    cluster.raft(1).place(3, payloadOf("place"));
  });
  expect(cluster.pool.filter(({ to }) => to === 3).map(({ kind }) => kind)).toEqual([
    "Placement",
    "AppendEntries",
    "LeaderStored",
  ]);
  expect(announced()).toEqual([3]);
  expect(cluster.raft(1).deadline).toBe(cluster.now + 5);
  cluster.timeout(1);
  expect(announced()).toEqual([2]);
});

test("L16 a follower that has committed an entry itself gets no commit notification", () => {
  const cluster = ledGroup({ limits: { commitNotificationMs: 5 } });
  cluster.propose(1, "x=1");
  cluster.timeout(1);
  cluster.deliver();
  cluster.timeout(1);
  expect(cluster.take({ kind: "AppendEntries" })).toEqual([]);
  expect(new Set(commits(cluster)).size).toBe(1);
});

test("R10 a read at the leader waits for an entry that a follower may have committed", () => {
  const cluster = ledGroup();
  const index = commitOnFollower(cluster);
  const token = cluster.read(1);
  cluster.deliver({ kind: "Heartbeat" });
  cluster.deliver({ kind: "HeartbeatResponse" });
  expect(cluster.readIndex(1, token)).toBeUndefined();
  cluster.deliver();
  expect(cluster.readIndex(1, token)).toBe(index);
});

test("R10 the first lease read covers the announced entries, and ends the announcements", () => {
  const cluster = ledGroup();
  const index = commitOnFollower(cluster);
  const acknowledgements = cluster.take({ kind: "AppendEntriesResponse" });
  const first = cluster.read(1, { lease: true });
  cluster.deliver();
  const leased = cluster.read(1, { lease: true });
  cluster.deliver();
  expect([cluster.readIndex(1, first), cluster.readIndex(1, leased)]).toEqual([undefined, undefined]);
  for (const message of acknowledgements) cluster.step(message);
  expect([cluster.readIndex(1, first), cluster.readIndex(1, leased)]).toEqual([index, index]);

  expect(firstToCommit(cluster)).toEqual([]);
  expect(cluster.readIndex(1, cluster.read(1, { lease: true }))).toBe(index);
  cluster.run(limits.leaseIdleMs + testLimits.heartbeatMs);
  expect(firstToCommit(cluster)).toEqual([2, 3]);
});

test("R10 a read through the other follower sees the entry after one round trip, and only from its own disk", () => {
  const cluster = ledGroup({ limits: { commitNotificationMs: 5 } });
  cluster.node(3).autoDisk = false;
  cluster.inTurn(1, () => {
    cluster.propose(1, "x=1");
    cluster.raft(1).place(2, payloadOf("place"));
  });
  cluster.deliver({ from: 1 });
  const [before = 0] = commits(cluster);
  const token = cluster.read(3);
  cluster.deliverOnce({ kind: "ReadIndex" });
  cluster.deliverOnce({ to: 3 });
  expect([commits(cluster), cluster.readIndex(3, token)]).toEqual([[before, before + 1, before], undefined]);
  cluster.node(3).complete(1);
  expect(cluster.readIndex(3, token)).toBe(before + 1);
});

test("R10 a read fails if the leader changes before its index is committed", () => {
  const cluster = ledGroup();
  cluster.propose(1, "x=1");
  cluster.take();
  const token = cluster.read(3);
  cluster.deliver({ kind: "ReadIndex" });
  cluster.deliver({ kind: "ReadIndexResponse" });
  expect(cluster.readIndex(3, token)).toBeUndefined();
  cluster.crash(1);
  cluster.advance(2 * testLimits.electionTimeoutMs);
  cluster.elect(2);
  expect(cluster.readIndex(3, token)).toBeNull();
});

test("R10 the floor of a node that has forgotten covers what it may have committed", () => {
  const cluster = ledGroup();
  const index = commitOnFollower(cluster);
  cluster.take();
  cluster.raft(2).raiseFloor(unknownFloor, cluster.now);
  cluster.timeout(1);
  for (const kind of ["Heartbeat", "HeartbeatResponse", "ReadIndex", "Heartbeat", "HeartbeatResponse"] as const)
    cluster.deliverOnce({ kind });
  expect(cluster.take({ kind: "ReadIndexResponse" })).toEqual([]);
  cluster.runUntil(() => cluster.pool.length === 0 && cluster.raft(1).view.log.commitIndex === index, 1000);
  expect(cluster.raft(2).view.floor).toBeNull();
});

test("R10 a follower whose disk stalls holds up no read, even if the other follower is down", () => {
  const cluster = ledGroup();
  cluster.crash(3);
  cluster.run(2 * testLimits.electionTimeoutMs);
  const [before] = commits(cluster, [1]);
  cluster.node(2).autoDisk = false;
  cluster.propose(1, "x=1");
  cluster.deliver();
  expect(cluster.progress(1, 2).announcedIndex).toBe(before + 1);
  for (const [id, lease] of [
    [1, false],
    [2, false],
    [1, true],
    [1, true],
  ] as const) {
    const token = cluster.read(id, { lease });
    cluster.deliver();
    expect(cluster.readIndex(id, token)).toBe(before);
  }
});

test("R10 a follower that has restarted cannot report what it had committed before", () => {
  const cluster = ledGroup();
  const index = commitOnFollower(cluster);
  cluster.take();
  cluster.restart(2);
  const token = cluster.read(1);
  for (let round = 0; round < 3; round++) {
    cluster.deliver({ kind: "Heartbeat" });
    cluster.deliver({ kind: "HeartbeatResponse" });
    cluster.take();
    cluster.timeout(1);
  }
  expect([cluster.progress(1, 2).boot, cluster.readIndex(1, token)]).toEqual([2, undefined]);
  cluster.run(1000);
  expect(cluster.readIndex(1, token)).toBe(index);
});

test("R10 a read through a follower covers what that follower has committed, although the leader has not heard of it", () => {
  const cluster = ledGroup({ voters: 2 });
  const index = commitOnFollower(cluster);
  cluster.take();
  const token = cluster.read(2);
  cluster.deliver({ kind: "ReadIndex" });
  cluster.deliver({ kind: "ReadIndexResponse" });
  expect([commits(cluster, [1]), cluster.readIndex(2, token)]).toEqual([[index - 1], index]);
});
