/** Rules R4 to R7: lease reads, and the voting restrictions that protect the lease. */
import { expect, test } from "bun:test";
import type { Message, NodeId } from "../../src/raft/mod.ts";
import { change } from "./changing.ts";
import { Cluster, testLimits } from "./harness.ts";
import { append, lastRound, Solo } from "./solo.ts";

const withLease = { lease: true };
const none = { index: 0, term: 0 };
/** How long a lease lasts from when its round began, and how long a voter keeps the promise that it rests on. */
const leaseMs = testLimits.electionTimeoutMs / testLimits.clockRatioMax - testLimits.leaseMarginMs;
const timeoutMs = testLimits.electionTimeoutMs;

/** Node 1 leads, and all have answered a round that began just now. */
function leaderWithLease(voters = 3): Cluster {
  const cluster = new Cluster({ voters });
  cluster.elect(1);
  beat(cluster);
  return cluster;
}

/** The leader's next round, answered by all that can be reached. */
function beat(cluster: Cluster): void {
  cluster.timeout(1);
  cluster.deliver();
}

/** What becomes at once of a read at `id` that trusts a lease: its index, or undefined while it waits. */
function leaseRead(cluster: Cluster, id: NodeId = 1): number | null | undefined {
  return cluster.readIndex(id, cluster.read(id, withLease));
}

test("R4 a lease serves reads immediately and expires after one timeout, less clock drift", () => {
  const cluster = leaderWithLease();
  expect(leaseRead(cluster)).toBe(1);
  expect(cluster.pool).toEqual([]); // no round was needed
  cluster.advance(leaseMs - 1);
  expect(leaseRead(cluster)).toBe(1);
  cluster.advance(1);
  expect(leaseRead(cluster)).toBeUndefined();
  expect(cluster.pool.map((message) => message.kind)).toEqual(["Heartbeat", "Heartbeat"]);
  cluster.deliver();
  expect(leaseRead(cluster)).toBe(1);
});

test("R4 a lease starts when the heartbeat round is sent, not when the responses arrive", () => {
  const solo = new Solo({ voters: 3 });
  solo.lead();
  solo.acknowledge(2, 1);
  solo.take();
  solo.tick(100);
  const round = lastRound(solo.take());
  solo.now += leaseMs - 2;
  solo.acknowledgeRound(2, round);
  solo.read(1, withLease);
  expect(solo.reads).toEqual([{ token: 1, index: 1 }]);
  solo.now += 2;
  solo.acknowledgeRound(2, round);
  solo.read(2, withLease);
  expect(solo.reads.length).toBe(1);
});

test("R4 a heartbeat round grants no lease until a quorum responds", () => {
  const solo = new Solo({ voters: 5 });
  solo.lead();
  for (const peer of [2, 3]) solo.acknowledge(peer, 1);
  solo.tick(100);
  const round = lastRound(solo.take());
  solo.read(1, withLease);
  solo.acknowledgeRound(2, round);
  solo.read(2, withLease);
  expect(solo.reads).toEqual([]);
  solo.acknowledgeRound(3, round);
  solo.read(3, withLease);
  expect(solo.reads.map((read) => read.token)).toEqual([3]); // the others wait for the rounds that began with them
});

test("R4 a partitioned leader's lease expires before a new leader is elected", () => {
  const cluster = leaderWithLease();
  cluster.isolate(1);
  cluster.runUntil(() => cluster.up.some((node) => node.id !== 1 && node.raft.hasCommittedAsLeader), 10_000);
  const successor = cluster.leader ?? 0;
  cluster.propose(successor, "x=2");
  cluster.run(300);
  expect(leaseRead(cluster)).not.toBe(1);
});

test("R4 the latest acknowledged round renews the lease, even after many read rounds", () => {
  const cluster = leaderWithLease();
  for (let i = 0; i < 2000; i++) {
    cluster.advance(1);
    cluster.read(1);
    cluster.deliver();
    expect(leaseRead(cluster)).toBe(1);
  }
});

test("R1 R4 a leader has no lease until it commits an entry of its own term", () => {
  const solo = new Solo({ terms: [1, 1] });
  solo.lead();
  solo.tick(100);
  solo.acknowledgeRound(2, lastRound(solo.take()));
  solo.read(1, withLease);
  expect(solo.reads).toEqual([]);
  solo.acknowledge(2, 3);
  solo.read(2, withLease);
  expect(solo.reads).toEqual([{ token: 2, index: 3 }]);
});

test("R4 a voter honours the leader's lease even after it moves to a higher term", () => {
  const cluster = leaderWithLease();
  const promisedAt = cluster.now;
  // An answer of long ago brings node 2 into a term without a leader.
  cluster.advance(10);
  const later = { group: 0, directory: 0, from: 3, to: 2, term: 5 };
  cluster.step({ kind: "RequestPreVoteResponse", ...later, granted: false, campaignTerm: 1 });
  expect(cluster.raft(2).view.term).toBe(5);
  const ask: Message = { kind: "RequestVote", ...later, term: 6, lastLog: { index: 1, term: 1 }, transfer: false };
  cluster.step(ask);
  cluster.step({ ...ask, term: 5 });
  expect(cluster.raft(2).view).toMatchObject({ term: 5, vote: null });
  cluster.now = promisedAt + timeoutMs - 1;
  cluster.step(ask);
  expect(cluster.raft(2).view.vote).toBeNull();
  cluster.advance(1);
  cluster.step(ask);
  expect(cluster.raft(2).view).toMatchObject({ term: 6, vote: 3 });
});

test("R4 a lease read on a follower uses the leader's lease and needs no heartbeat round", () => {
  const cluster = leaderWithLease(5); // with three voters, the request itself would confirm the leader (rule R9)
  cluster.propose(1, "x=1");
  cluster.deliver();
  const token = cluster.read(2, withLease);
  cluster.deliver({ kind: "ReadIndex" });
  expect(cluster.pool.map((message) => message.kind)).toEqual(["ReadIndexResponse"]);
  cluster.deliver();
  expect(cluster.readIndex(2, token)).toBe(2);
});

test("R4 a lease-based ReadIndex response does not confirm reads that require a quorum round", () => {
  const solo = new Solo();
  solo.step(append(solo.from(2, 1), { previous: none, terms: [1] }));
  solo.take();
  solo.read(1);
  solo.read(2, withLease);
  solo.read(3, withLease);
  expect(solo.take().map((message) => message.kind === "ReadIndex" && message.lease)).toEqual([false, true, true]);
  const answer = { kind: "ReadIndexResponse", ...solo.from(2, 1), request: 3, boot: 1, index: 1 } as const;
  solo.step({ ...answer, lease: true });
  expect(solo.reads.map((read) => read.token)).toEqual([2, 3]);
  solo.tick(100); // the one that was lost is asked again although newer ones are settled
  expect(solo.take().map((message) => message.kind === "ReadIndex" && message.lease)).toEqual([false]);
  solo.step({ ...answer, lease: false });
  expect(solo.reads.map((read) => read.token)).toEqual([2, 3, 1]);
});

test("R5 a leadership transfer disables leases for the rest of the term", () => {
  // The script of etcd#12704: the target gets its TimeoutNow, the others still answer, and the leader is cut off.
  const cluster = leaderWithLease();
  cluster.transfer(1, 2);
  const told = cluster.take({ kind: "TimeoutNow" });
  beat(cluster);
  expect(leaseRead(cluster)).toBeUndefined();
  cluster.isolate(1);
  for (const message of told) cluster.step(message);
  cluster.deliver();
  expect(cluster.raft(2).view.role.kind).toBe("leader");
  cluster.propose(2, "x=2");
  cluster.deliver();
  expect(leaseRead(cluster)).toBeUndefined();
});

test("R5 M9 a removed leader serves no lease read once it has ordered the election of its successor", () => {
  const cluster = leaderWithLease();
  change(cluster, 1, [2, 3]);
  while (cluster.pool.length > 0 && !cluster.pool.some(({ kind }) => kind === "TimeoutNow")) cluster.deliverOnce();
  for (const id of [2, 3]) cluster.cut(id, 1);
  cluster.deliver();
  expect([2, 3].map((id) => cluster.raft(id).view.role.kind)).toContain("leader");
  expect(cluster.raft(1).view.role.kind).toBe("leader");
  expect(leaseRead(cluster)).toBeUndefined();
});

test("R5 an aborted transfer does not restore the lease", () => {
  const cluster = leaderWithLease();
  cluster.isolate(2);
  cluster.transfer(1, 2);
  cluster.run(3 * timeoutMs);
  expect(cluster.propose(1, "x").ok).toBe(true); // it is over
  cluster.deliver();
  expect(leaseRead(cluster)).toBeUndefined();
  cluster.deliver();
  expect(cluster.raft(1).view.role.kind).toBe("leader");
});

test("R6 a restarted voter grants no vote for one timeout, which protects the leader's lease", () => {
  const cluster = leaderWithLease();
  cluster.isolate(1);
  cluster.restart(2);
  const booted = cluster.now;
  const ask: Message = {
    kind: "RequestVote",
    group: 0,
    directory: 0,
    from: 3,
    to: 2,
    term: 2,
    lastLog: { index: 1, term: 1 },
    transfer: false,
  };
  cluster.now = booted + timeoutMs - 1;
  cluster.step(ask);
  expect(cluster.raft(2).view).toMatchObject({ term: 1, vote: 1 });
  cluster.now = booted + timeoutMs;
  cluster.step(ask);
  expect(cluster.raft(2).view).toMatchObject({ term: 2, vote: 3 });
});

test("R6 a voter that restarts with a shorter timeout still waits for the longest lease", () => {
  const leaseMsMax = 3 * timeoutMs;
  const grantsAt = (now: number): boolean => {
    const solo = new Solo({ boot: 2, terms: [1], limits: { leaseMsMax } });
    solo.now = now;
    const ask: Message = { kind: "RequestVote", ...solo.from(3, 2), lastLog: { index: 1, term: 1 }, transfer: false };
    return solo.answers(ask).some((answer) => answer.kind === "RequestVoteResponse" && answer.granted);
  };
  expect([grantsAt(leaseMsMax - 1), grantsAt(leaseMsMax)]).toEqual([false, true]);
});

test("R6 an early pre-vote request is deferred until the voter may grant it", () => {
  const solo = new Solo({ boot: 2, terms: [1], voters: 3 });
  solo.now = 300;
  const ask: Message = { kind: "RequestPreVote", ...solo.from(3, 2), lastLog: { index: 1, term: 1 } };
  expect(solo.answers(ask)).toEqual([]);
  expect(solo.raft.deadline).toBe(timeoutMs);
  solo.tick(timeoutMs - 300);
  expect(solo.take()).toMatchObject([{ kind: "RequestPreVoteResponse", to: 3, granted: true }]);
  solo.tick(1);
  expect(solo.take()).toEqual([]); // once
});

test("R6 a heartbeat from the leader cancels a deferred pre-vote", () => {
  const solo = new Solo({ boot: 2, terms: [1], voters: 3 });
  solo.now = 300;
  solo.step({ kind: "RequestPreVote", ...solo.from(3, 2), lastLog: { index: 1, term: 1 } });
  solo.step({ kind: "Heartbeat", ...solo.from(2, 1), commitIndex: 0, round: 1, session: 1, leaseMs: 0 });
  solo.take();
  solo.tick(timeoutMs - 300);
  expect(solo.take()).toEqual([]);
});

test("R6 a node votes immediately on its first boot", () => {
  const solo = new Solo();
  const answers = solo.answers({ kind: "RequestVote", ...solo.from(2, 1), lastLog: none, transfer: false });
  expect(answers).toMatchObject([{ kind: "RequestVoteResponse", granted: true }]);
});

test("R6 a group elects a leader within two timeouts after all nodes restart", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const cluster = new Cluster({ voters: 3, seed });
    cluster.elect(1);
    const down = [1, 2, 3];
    for (const id of down) cluster.crash(id);
    // The last one is up 400 ms after the first: it answers one timeout later, and two timers have run out by then at most.
    for (const id of down) {
      cluster.restart(id);
      if (id < 3) cluster.advance(200);
    }
    const booted = cluster.now;
    cluster.runUntil(() => cluster.leader !== null, 10_000);
    expect(cluster.now - booted).toBeLessThanOrEqual(2 * timeoutMs);
  }
});

test("R7 a clock jump between two inputs expires the leader's lease", () => {
  const cluster = leaderWithLease();
  cluster.advance(3 * timeoutMs); // without a tick: only the read itself tells the time
  expect(leaseRead(cluster)).toBeUndefined();
  expect(cluster.raft(1).view.role.kind).toBe("leader");
  cluster.deliver();
  expect(leaseRead(cluster)).toBe(1);
});

test("E9 R4 a heartbeat blocks votes for its lease duration, even if the leader is down", () => {
  for (const leaseMs of [0, timeoutMs]) {
    const solo = new Solo();
    solo.step({ kind: "Heartbeat", ...solo.from(2, 1), commitIndex: 0, round: 1, session: 1, leaseMs });
    solo.raft.leaderDown(solo.now);
    expect(solo.raft.view.voteAllowedAt - solo.now).toBe(leaseMs);
  }
});
