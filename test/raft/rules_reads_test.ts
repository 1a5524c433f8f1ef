/** Rules R1, R2, R3 and R8: linearizable reads on the leader and on followers. */
import { expect, test } from "bun:test";
import { change, led, membersAt } from "./changing.ts";
import { Cluster, route, testLimits, textOf } from "./harness.ts";
import { append, lastRound, Solo } from "./solo.ts";

const none = { index: 0, term: 0 };

test("R1 a new leader serves no reads until it commits an entry of its own term", () => {
  const solo = new Solo({ terms: [1, 1] });
  solo.lead();
  solo.read(7);
  expect(solo.take().filter((message) => message.kind === "Heartbeat")).toEqual([]); // a round now would prove too little
  solo.acknowledge(2, 2);
  expect(solo.raft.view.log.commitIndex).toBe(0);
  solo.acknowledge(2, 3);
  const round = lastRound(solo.take());
  expect(solo.reads).toEqual([]);
  solo.acknowledgeRound(2, round);
  expect(solo.reads).toEqual([{ token: 7, index: 3 }]);
});

test("R1 a heartbeat sent before the first commit of the term confirms no read", () => {
  const solo = new Solo({ terms: [1, 1] });
  solo.lead();
  solo.read(7);
  solo.tick(testLimits.heartbeatMs);
  solo.acknowledgeRound(2, lastRound(solo.take()));
  expect(solo.reads).toEqual([]);
  solo.acknowledge(2, 3);
  solo.acknowledgeRound(2, lastRound(solo.take()));
  expect(solo.reads).toEqual([{ token: 7, index: 3 }]);
});

test("R1 a follower's read also waits for the new leader's first commit", () => {
  const solo = new Solo({ terms: [1] });
  solo.lead();
  solo.step({ kind: "ReadIndex", ...solo.from(3, 2), request: 5, boot: 1, lease: false });
  solo.acknowledge(2, 2);
  const round = lastRound(solo.take());
  solo.acknowledgeRound(2, round);
  expect(solo.take()).toEqual([
    { kind: "ReadIndexResponse", ...route(1, 3, 2), request: 5, boot: 1, index: 2, lease: false },
  ]);
});

test("R2 a read is confirmed only by a heartbeat round that started after the read", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.tick(100);
  const early = lastRound(solo.take());
  solo.read(1);
  const round = lastRound(solo.take());
  expect(round).toBeGreaterThan(early);
  solo.acknowledgeRound(2, early);
  solo.acknowledgeRound(3, early);
  expect(solo.reads).toEqual([]);
  solo.acknowledgeRound(2, round);
  expect(solo.reads).toEqual([{ token: 1, index: 1 }]);
});

test("R2 duplicate responses and responses to unsent rounds do not count toward a quorum", () => {
  const solo = new Solo({ voters: 5 });
  solo.lead();
  for (const peer of [2, 3]) solo.acknowledge(peer, 1);
  solo.read(1);
  const round = lastRound(solo.take());
  for (let i = 0; i < 5; i++) solo.acknowledgeRound(2, round);
  solo.acknowledgeRound(3, round + 1);
  expect(solo.reads).toEqual([]);
  solo.acknowledgeRound(4, round);
  expect(solo.reads).toEqual([{ token: 1, index: 1 }]);
});

test("R2 heartbeat responses from learners do not confirm a read", () => {
  const cluster = new Cluster({ voters: 3, learners: 1 });
  cluster.elect(1);
  cluster.partition([1, 4], [2, 3]);
  const token = cluster.read(1);
  cluster.deliver();
  expect(cluster.readIndex(1, token)).toBeUndefined();
});

test("R2 a partitioned former leader serves no reads, even if old responses are replayed", () => {
  const cluster = new Cluster({ voters: 3 });
  cluster.elect(1);
  cluster.propose(1, "x=1");
  cluster.deliver();
  const early = cluster.read(1);
  cluster.advance(100);
  cluster.tick(1);
  cluster.deliver({ kind: "Heartbeat" });
  const replays = cluster.take({ kind: "HeartbeatResponse" });
  for (const message of replays) cluster.step(message);
  expect(cluster.readIndex(1, early)).toBe(2);
  cluster.isolate(1);
  const started = cluster.now;
  cluster.advance(1999);
  cluster.elect(2);
  cluster.propose(2, "x=2");
  cluster.deliver();
  expect(cluster.safety.commitIndex).toBe(4);
  expect(cluster.now - started).toBeGreaterThan(1000);
  expect(cluster.raft(1).view.role.kind).toBe("leader"); // it has not looked at the clock yet
  const late = cluster.read(1);
  for (const message of [...replays, ...replays]) cluster.step(message);
  expect(cluster.readIndex(1, late)).toBeUndefined();
  for (let half = 0; half < 2; half++) {
    cluster.advance(500); // the replays were the last that it heard
    cluster.tick(1);
  }
  expect(cluster.readIndex(1, late)).toBeNull();
});

test("R2 pending reads fail when the leader steps down", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.read(1);
  const round = lastRound(solo.take());
  solo.step({ kind: "HeartbeatResponse", ...solo.from(3, 2), session: 2, boot: 1, round: 0 });
  expect(solo.reads).toEqual([{ token: 1, index: null }]);
  solo.acknowledgeRound(2, round);
  expect(solo.reads.length).toBe(1);
});

test("R2 all of 300,000 pending reads fail in arrival order when the leader steps down", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  const asked = [1, 100_000, 200_000, 300_001];
  for (let round = 1; round < asked.length; round++) {
    solo.input((raft) => {
      for (let token = asked[round - 1] ?? 0; token < (asked[round] ?? 0); token++)
        raft.requestRead({ token, lease: false }, solo.now);
    });
  }
  solo.tick(500);
  solo.now += 500;
  solo.raft.tick(solo.now);
  const given = solo.raft.ready()?.reads ?? [];
  expect(given.length).toBe(300_000);
  expect(given.every((read, position) => read.token === position + 1 && read.index === null)).toBe(true);
});

test("R2 a read that is waiting for a removed voter is confirmed by the remaining voters", () => {
  const cluster = led({ voters: 2 });
  cluster.run(200);
  change(cluster, 1, [1]);
  const token = cluster.read(1);
  cluster.take({ kind: "Heartbeat" }); // node 2 never hears the question, and is soon not asked any more
  cluster.deliver();
  expect([membersAt(cluster, 1), cluster.readIndex(1, token)]).toEqual(["1", cluster.raft(1).view.log.commitIndex - 2]);
});

// In this test and the next, node 3 has not responded yet, so its request needs a round (rule R9).
test("R2 all reads of one turn share a heartbeat round", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.take();
  solo.input((raft) => {
    for (let token = 1; token <= 3; token++) raft.requestRead({ token, lease: false }, solo.now);
    raft.step({ kind: "ReadIndex", ...solo.from(3, 1), request: 1, boot: 1, lease: false }, solo.now);
  });
  const rounds = solo.take();
  expect(rounds.map((message) => message.kind)).toEqual(["Heartbeat", "Heartbeat"]);
  solo.acknowledgeRound(3, lastRound(rounds));
  expect(solo.reads.map((read) => read.token)).toEqual([1, 2, 3]);
  expect(solo.take().filter((message) => message.kind === "ReadIndexResponse").length).toBe(1);
});

test("R2 reads that arrive during a round share the next round, which starts when the first completes", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.take();
  solo.read(1);
  const first = lastRound(solo.take());
  solo.read(2);
  solo.step({ kind: "ReadIndex", ...solo.from(3, 1), request: 1, boot: 1, lease: false });
  expect(solo.take()).toEqual([]);
  solo.acknowledgeRound(2, first);
  expect(solo.reads.map((read) => read.token)).toEqual([1]);
  const rounds = solo.take();
  expect(rounds.map((message) => message.kind)).toEqual(["Heartbeat", "Heartbeat"]);
  solo.acknowledgeRound(3, first); // says nothing about those that came after it began
  expect(solo.reads.map((read) => read.token)).toEqual([1]);
  solo.acknowledgeRound(3, lastRound(rounds));
  expect(solo.reads.map((read) => read.token)).toEqual([1, 2]);
  expect(solo.take().filter((message) => message.kind === "ReadIndexResponse").length).toBe(1);
  solo.read(3);
  expect(solo.take().map((message) => message.kind)).toEqual(["Heartbeat", "Heartbeat"]); // nothing is under way
});

test("R2 queued reads start a new round after a short delay if the current round gets no response", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.read(1);
  const began = solo.now;
  solo.take(); // the heartbeats are lost
  solo.tick(5);
  solo.read(2);
  expect(solo.take()).toEqual([]);
  const { deadline } = solo.raft;
  expect(deadline).toBe(began + testLimits.readRoundMs);
  solo.tick(deadline - solo.now);
  const round = lastRound(solo.take());
  expect(round).toBeGreaterThan(0);
  solo.acknowledgeRound(3, round);
  expect(solo.reads.map((read) => read.token)).toEqual([1, 2]);
});

test("R2 a periodic heartbeat also confirms the queued reads", () => {
  const solo = new Solo({ limits: { readRoundMs: 1000 } });
  solo.lead();
  solo.acknowledge(2, 1);
  solo.read(1);
  solo.take(); // the heartbeats are lost
  solo.read(2);
  expect(solo.take()).toEqual([]);
  solo.tick(testLimits.heartbeatMs);
  const rounds = solo.take();
  expect(rounds.map((message) => message.kind)).toEqual(["Heartbeat", "Heartbeat"]);
  solo.acknowledgeRound(2, lastRound(rounds));
  expect(solo.reads.map((read) => read.token)).toEqual([1, 2]);
});

test("R2 reads queued for the next round also fail when the leader steps down", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.read(1);
  solo.read(2);
  solo.step({ kind: "HeartbeatResponse", ...solo.from(3, 2), session: 2, boot: 1, round: 0 });
  expect(solo.reads).toEqual([
    { token: 1, index: null },
    { token: 2, index: null },
  ]);
});

test("R3 a read on a lagging follower includes all writes committed before the read", () => {
  const cluster = new Cluster({ voters: 3 });
  cluster.elect(1);
  cluster.isolate(3);
  for (let i = 0; i < 1000; i++) {
    cluster.propose(1, `x=${i}`);
    cluster.deliver();
  }
  cluster.heal();
  const token = cluster.read(3);
  expect(cluster.node(3).applied.length).toBe(1);
  cluster.deliver({ kind: "ReadIndex" });
  cluster.deliver({ kind: "ReadIndexResponse" });
  const index = cluster.readIndex(3, token);
  expect(index).toBe(1001);
  cluster.run(500);
  expect(textOf(cluster.node(3).applied[(index ?? 0) - 1]?.payload ?? new Uint8Array())).toBe("x=999");
});

test("R3 a follower retries ReadIndex if the request or the response is lost", () => {
  for (const kind of ["ReadIndex", "ReadIndexResponse"] as const) {
    const cluster = new Cluster({ voters: 3 });
    cluster.elect(1);
    const token = cluster.read(2);
    if (kind === "ReadIndexResponse")
      cluster.runUntil(() => cluster.pool.length === 0 || cluster.take({ kind }).length > 0, 0);
    cluster.take({ kind });
    cluster.run(250);
    expect(cluster.readIndex(2, token)).toBe(1);
  }
});

test("R3 a ReadIndex response is accepted even if it takes longer than a heartbeat interval", () => {
  const cluster = new Cluster({ voters: 5 });
  cluster.elect(1);
  cluster.run(300);
  const token = cluster.read(3);
  for (let i = 0; i < 10; i++) {
    const travelling = cluster.take(); // every message takes 60 ms, so a question and its answer take 240 ms
    cluster.advance(60);
    for (const message of travelling) cluster.step(message);
    for (const node of cluster.up) if (node.raft.deadline <= cluster.now) cluster.tick(node.id);
  }
  expect(cluster.readIndex(3, token)).toBe(1);
});

test("R3 a follower fails its reads on a leader change and ignores the old leader's response", () => {
  const cluster = new Cluster({ voters: 3 });
  cluster.elect(1);
  const token = cluster.read(3);
  cluster.deliver({ to: 1 });
  const answers = cluster.take({ kind: "ReadIndexResponse" });
  expect(answers.length).toBe(1);
  cluster.transfer(1, 2);
  cluster.deliver();
  expect(cluster.readIndex(3, token)).toBeNull();
  for (const answer of answers) cluster.step(answer);
  expect(cluster.readIndex(3, token)).toBeNull();
  const next = cluster.read(3);
  cluster.deliver();
  expect(cluster.readIndex(3, next)).toBe(2);
});

test("R3 a ReadIndex response for an earlier incarnation or another request is ignored", () => {
  const solo = new Solo({ boot: 2, voters: 3 });
  solo.step(append(solo.from(2, 1), { previous: none, terms: [1] }));
  solo.take();
  solo.read(1);
  const [question] = solo.take();
  const request = question?.kind === "ReadIndex" ? question.request : 0;
  for (const [number, boot] of [
    [request, 1],
    [request + 1, 2],
  ] as const) {
    solo.step({ kind: "ReadIndexResponse", ...solo.from(2, 1), request: number, boot, index: 1, lease: false });
  }
  solo.step({ kind: "ReadIndexResponse", ...solo.from(3, 1), request, boot: 2, index: 1, lease: false }); // not the leader
  expect(solo.reads).toEqual([]);
  for (let i = 0; i < 2; i++)
    solo.step({ kind: "ReadIndexResponse", ...solo.from(2, 1), request, boot: 2, index: 1, lease: false });
  expect(solo.reads).toEqual([{ token: 1, index: 1 }]);
});

test("R3 a ReadIndex response confirms all earlier requests and no later request", () => {
  const solo = new Solo();
  solo.step(append(solo.from(2, 1), { previous: none, terms: [1] }));
  for (let token = 1; token <= 4; token++) solo.read(token);
  const answer = (request: number): void =>
    solo.step({ kind: "ReadIndexResponse", ...solo.from(2, 1), request, boot: 1, index: request, lease: false });
  answer(2);
  expect(solo.reads).toEqual([
    { token: 1, index: 2 },
    { token: 2, index: 2 },
  ]);
  solo.take();
  solo.tick(100); // only the newest question is asked again
  expect(solo.take().map((message) => message.kind === "ReadIndex" && message.request)).toEqual([4]);
  answer(4);
  answer(3);
  expect(solo.reads.map((read) => read.index)).toEqual([2, 2, 4, 4]);
});

test("R3 a former leader does not respond to pending ReadIndex requests", () => {
  const solo = new Solo();
  solo.lead();
  solo.acknowledge(2, 1);
  solo.step({ kind: "ReadIndex", ...solo.from(3, 1), request: 1, boot: 1, lease: false });
  const round = lastRound(solo.take());
  solo.tick(500);
  solo.tick(500);
  expect(solo.raft.view.role.kind).toBe("follower");
  solo.acknowledgeRound(2, round);
  expect(solo.take().filter((message) => message.kind === "ReadIndexResponse")).toEqual([]);
});

test("R8 reads in a minority partition fail or wait, and never succeed", () => {
  const cluster = new Cluster({ voters: 5, learners: 1 });
  cluster.elect(1);
  cluster.propose(1, "x=1");
  cluster.run(200);
  cluster.partition([1, 2, 6], [3, 4, 5]);
  cluster.advance(900);
  const early = [1, 2, 6].map((id) => ({ id, token: cluster.read(id) }));
  cluster.runUntil(() => cluster.up.some((node) => node.id > 2 && node.raft.hasCommittedAsLeader), 10_000);
  cluster.propose(cluster.leader ?? 0, "x=2");
  cluster.run(3000);
  const late = [1, 2, 6].map((id) => ({ id, token: cluster.read(id) }));
  cluster.run(10_000);
  for (const { id, token } of [...early, ...late])
    expect(cluster.readIndex(id, token) ?? null, `read ${token} at n${id}`).toBeNull();
});

test("R8 a node without a known leader rejects a read immediately", () => {
  const solo = new Solo();
  solo.read(1);
  solo.tick(2000);
  solo.read(2);
  expect(solo.reads).toEqual([
    { token: 1, index: null },
    { token: 2, index: null },
  ]);
});

test("R8 a single-node cluster serves reads once it commits an entry of its term", () => {
  const cluster = new Cluster({ voters: 1, pasts: { 1: { terms: [1, 1] } } });
  cluster.node(1).autoDisk = false;
  cluster.timeout(1);
  cluster.node(1).complete(1);
  const token = cluster.read(1);
  expect(cluster.readIndex(1, token)).toBeUndefined();
  cluster.node(1).complete(1);
  expect(cluster.readIndex(1, token)).toBe(3);
});
