/** Rule R9: a voter's request for a read index confirms the leader, if the two are a quorum. */
import { expect, test } from "bun:test";
import { type MessageKind, type NodeId, unknownFloor } from "../../src/raft/mod.ts";
import { change, led, membersAt } from "./changing.ts";
import { Cluster, testLimits } from "./harness.ts";
import { append, Solo } from "./solo.ts";

const atOnce: readonly MessageKind[] = ["ReadIndexResponse"];
const afterRound: readonly MessageKind[] = ["Heartbeat"];

/** Reads at `id`, and takes the kinds of messages that the request makes the leader send. */
function reactionTo(cluster: Cluster, id: NodeId): readonly MessageKind[] {
  cluster.tick(1);
  cluster.take();
  cluster.read(id);
  cluster.deliverOnce({ kind: "ReadIndex" });
  const kinds = new Set(cluster.pool.map(({ kind }) => kind));
  cluster.deliver({ kind: "Heartbeat" }); // a round in flight would delay the next one
  cluster.deliver({ kind: "HeartbeatResponse" });
  cluster.take();
  return [...kinds].filter((kind) => kind !== "AppendEntries");
}

/** Delivers the messages from `id` to the leader, and then the leader's messages to `id`. */
function roundTrip(cluster: Cluster, id: NodeId): void {
  cluster.deliverOnce({ from: id, to: 1 });
  cluster.deliverOnce({ from: 1, to: id });
}

test("R9 with two or three voters, the leader responds to a follower without a heartbeat", () => {
  for (const voters of [2, 3]) expect(reactionTo(led({ voters, directories: true }), 2)).toEqual(atOnce);
});

test("R9 the request of a node with an unknown floor confirms no leader", () => {
  const cluster = led({ voters: 3, directories: true });
  cluster.raft(2).raiseFloor(unknownFloor, cluster.raft(2).view.now);
  const floorAfter = (reachable: readonly NodeId[]) => {
    for (let round = 0; round < 3; round++) {
      cluster.advance(testLimits.heartbeatMs);
      cluster.tick(1);
      for (const id of reachable) roundTrip(cluster, id);
    }
    return cluster.raft(2).view.floor;
  };
  expect(floorAfter([2])).toEqual(unknownFloor);
  expect(floorAfter([2, 3])).toBeNull();
});

test("R9 with four or five voters, a follower's read needs a round", () => {
  for (const voters of [4, 5]) expect(reactionTo(led({ voters }), 2)).toEqual(afterRound);
});

test("R9 a learner's read needs a round, unless the leader is the only voter", () => {
  for (const voters of [2, 3]) expect(reactionTo(led({ voters, learners: 1 }), voters + 1)).toEqual(afterRound);
  expect(reactionTo(led({ voters: 1, learners: 1 }), 2)).toEqual(atOnce);
});

test("R9 in a joint configuration, the leader and the follower must be a quorum of both halves", () => {
  const cluster = led({ voters: 3, learners: 1 });
  change(cluster, 1, [1, 2, 4]);
  expect(membersAt(cluster, 1)).toBe("1 2 4&1 2 3");
  expect([2, 3, 4].map((id) => reactionTo(cluster, id))).toEqual([atOnce, afterRound, afterRound]);
});

test("R9 a removed leader does not count itself", () => {
  const cluster = led({ voters: 4 });
  change(cluster, 1, [2, 3, 4]);
  while (cluster.raft(1).view.isVoter) cluster.deliverAt(0);
  expect([cluster.leader, membersAt(cluster, 1)]).toEqual([1, "2 3 4"]);
  expect(reactionTo(cluster, 2)).toEqual(afterRound);
});

test("R9 a request confirms nothing before the leader's first commit of the term", () => {
  const solo = new Solo({ terms: [1, 1] });
  solo.lead();
  solo.acknowledge(2, 2);
  solo.take();
  const request = { kind: "ReadIndex", ...solo.from(2, 2), request: 1, boot: 1, lease: false } as const;
  expect(solo.answers(request)).toEqual([]);
  solo.acknowledge(2, 3);
  expect(solo.answers(request)).toMatchObject([{ kind: "ReadIndexResponse", index: 3 }]);
});

test("R9 a late or repeated request to a replaced leader resolves no later read", () => {
  const cluster = led({ voters: 3 });
  const early = cluster.read(3);
  const requests = cluster.take({ kind: "ReadIndex" });
  cluster.isolate(1);
  cluster.advance(1999);
  cluster.elect(2);
  cluster.propose(2, "x=2");
  cluster.deliver();
  const late = cluster.read(3);
  const pending = cluster.take();
  for (const request of [...requests, ...requests]) cluster.step(request);
  const responses = cluster.take({ kind: "ReadIndexResponse" });
  expect(responses).toMatchObject([{ index: 1 }, { index: 1 }]);
  for (const response of responses) cluster.step(response);
  expect([cluster.readIndex(3, early), cluster.readIndex(3, late)]).toEqual([null, undefined]);
  for (const message of pending) cluster.step(message);
  cluster.deliver();
  expect(cluster.readIndex(3, late)).toBe(3);
});

test("R9 a request from an earlier term confirms nothing", () => {
  const solo = new Solo({ terms: [1] });
  solo.lead();
  solo.acknowledge(2, 2);
  expect(solo.answers({ kind: "ReadIndex", ...solo.from(2, 1), request: 1, boot: 1, lease: false })).toEqual([]);
});

test("R9 a request from an unknown incarnation or directory needs a round", () => {
  for (const { boot, directory } of [
    { boot: 2, directory: 0 },
    { boot: 1, directory: 7 },
  ]) {
    const solo = new Solo();
    solo.lead();
    solo.acknowledge(2, 1);
    const sent = solo.answers({ kind: "ReadIndex", ...solo.from(2, 1, directory), request: 1, boot, lease: false });
    expect(sent.map(({ kind }) => kind)).toEqual(["Heartbeat", "Heartbeat"]);
  }
});

test("R9 a request from a follower that lost acknowledged entries needs a round", () => {
  const cluster = led({ voters: 3 });
  cluster.wipe(2);
  cluster.restart(2);
  cluster.run(500);
  expect(cluster.progress(1, 2).hasReverted).toBe(true);
  expect(reactionTo(cluster, 2)).toEqual(afterRound);
});

test("R9 the response to a lease request relies on no lease, and the next round requests a lease", () => {
  const solo = new Solo({ limits: { leaseIdleMs: 500 } });
  solo.lead();
  solo.acknowledge(2, 1);
  const sent = solo.answers({ kind: "ReadIndex", ...solo.from(2, 1), request: 1, boot: 1, lease: true });
  expect(sent).toMatchObject([{ kind: "ReadIndexResponse", lease: false }]);
  solo.tick(testLimits.heartbeatMs);
  expect(solo.take()).toMatchObject([{ leaseMs: 1000 }, { leaseMs: 1000 }]);
});

test("R9 the follower commits the read index in the same round trip, with or without a later write", () => {
  for (const hasLaterWrite of [false, true]) {
    const cluster = new Cluster({ voters: 3, limits: { commitNotificationMs: 50 } });
    cluster.elect(1);
    cluster.run(200);
    cluster.propose(1, "x=1");
    if (hasLaterWrite) cluster.propose(1, "x=2");
    cluster.deliverOnce({ to: 2 });
    cluster.deliverOnce({ to: 3 });
    cluster.take({ from: 3 });
    cluster.deliverAt(0); // the acknowledgement of the first write
    const token = cluster.read(3);
    expect(cluster.raft(3).view.log.commitIndex).toBe(1);
    roundTrip(cluster, 3);
    expect([cluster.readIndex(3, token), cluster.raft(3).view.log.commitIndex]).toEqual([2, 2]);
  }
});

test("R9 the follower commits the read index even if a full window blocks the commit notification", () => {
  const cluster = led({ voters: 3, limits: { inflightMessagesMax: 1 } });
  cluster.propose(1, "x=1");
  cluster.deliverOnce({ to: 3 });
  cluster.take({ from: 3 }); // its acknowledgement is late
  cluster.deliver();
  const token = cluster.read(3);
  expect([cluster.progress(1, 3).paused, cluster.raft(3).view.log.commitIndex]).toEqual([true, 1]);
  roundTrip(cluster, 3);
  expect([cluster.readIndex(3, token), cluster.raft(3).view.log.commitIndex]).toEqual([2, 2]);
});

test("L3 a read index commits no entry of an earlier term, and no missing entry", () => {
  for (const index of [2, 3]) {
    const solo = new Solo({ terms: [1, 1] });
    solo.step(append(solo.from(2, 2), { previous: { index: 1, term: 1 } }));
    solo.read(1);
    solo.step({ kind: "ReadIndexResponse", ...solo.from(2, 2), request: 1, boot: 1, index, lease: false });
    expect([solo.reads, solo.raft.view.log.commitIndex]).toEqual([[{ token: 1, index }], 0]);
  }
});
