/** Repeated delays extend timeouts up to a limit (rules E2, E5, E7 and P16). Leases never rely on the extension (rule R4). */
import { expect, test } from "bun:test";
import type { Message } from "../../src/raft/mod.ts";
import { testLimits } from "./harness.ts";
import { Solo } from "./solo.ts";

const { electionTimeoutMs: timeoutMs, heartbeatMs } = testLimits;
const limits = { silenceTimeoutsMax: 5, campaignTimeoutsMax: 10 };
const none = { index: 0, term: 0 };
/** The silence of a peer that is late again and again, and no longer than an election timeout. */
const lateMs = 800;

/** A follower of node 2, which is heard every `gapMs`. */
function follower(gapMs = heartbeatMs, messages = 30): Solo {
  const solo = new Solo({ limits });
  for (let round = 1; round <= messages; round++) {
    solo.now += gapMs;
    hear(solo, round);
  }
  solo.take();
  return solo;
}

function hear(solo: Solo, round: number): void {
  solo.step({ kind: "Heartbeat", ...solo.from(2, 1), commitIndex: 0, round, session: 1, leaseMs: 0 });
}

/** A leader of three whose followers answer every `gapMs`; `silent` milliseconds ago for the last time. */
function leader(gapMs = heartbeatMs): Solo {
  const solo = new Solo({ limits });
  solo.lead();
  solo.acknowledge(2, 1);
  for (let at = 0; at < 30 * timeoutMs; at += heartbeatMs) {
    solo.tick(heartbeatMs);
    if (at % gapMs === 0) answer(solo);
  }
  answer(solo);
  solo.take();
  return solo;
}

function answer(solo: Solo): void {
  const { role, term } = solo.raft.view;
  if (role.kind !== "leader") throw new Error("the leader has stepped down");
  solo.step({ kind: "HeartbeatResponse", ...solo.from(2, term), session: 1, boot: 1, round: role.round });
}

/** How long it is until the core campaigns or steps down, with nothing but its own timers. */
function patienceOf(solo: Solo): number {
  const { now } = solo;
  const { kind } = solo.raft.view.role;
  while (solo.raft.view.role.kind === kind) solo.tick(Math.max(0, solo.raft.deadline - solo.now));
  return solo.now - now;
}

function givesPreVote(solo: Solo): boolean {
  const request: Message = { kind: "RequestPreVote", ...solo.from(3, 2), lastLog: none };
  return solo.answers(request).some((message) => message.kind === "RequestPreVoteResponse" && message.granted);
}

test("E7 a follower extends its election timeout, up to a limit, if its leader is often late", () => {
  const patient = patienceOf(follower(lateMs));
  expect(patient).toBeGreaterThan(2 * timeoutMs);
  expect(patient).toBeLessThanOrEqual(1.5 * limits.silenceTimeoutsMax * timeoutMs);
  expect(patienceOf(follower())).toBeLessThanOrEqual(2 * timeoutMs);
});

test("E7 an extended timeout decays, and a single delay does not extend the timeout", () => {
  const calm = follower(lateMs);
  for (let round = 100; round < 500; round++) {
    calm.now += heartbeatMs;
    hear(calm, round);
  }
  expect(patienceOf(calm)).toBeLessThanOrEqual(2 * timeoutMs);
  const stalled = follower();
  stalled.now += lateMs;
  hear(stalled, 100);
  expect(patienceOf(stalled)).toBeLessThanOrEqual(2 * timeoutMs);
});

test("E7 the gap between two leaders does not extend the election timeout", () => {
  const solo = new Solo({ limits });
  for (let term = 1; term < 20; term++) {
    solo.now += lateMs;
    solo.step({ kind: "Heartbeat", ...solo.from(2, term), commitIndex: 0, round: 1, session: 1, leaseMs: 0 });
  }
  expect(patienceOf(solo)).toBeLessThanOrEqual(2 * timeoutMs);
});

test("E2 a follower grants no vote until its extended timeout has elapsed", () => {
  for (const [gapMs, isPatient] of [
    [lateMs, true],
    [heartbeatMs, false],
  ] as const) {
    const solo = follower(gapMs);
    solo.now += timeoutMs;
    expect(givesPreVote(solo)).toBe(!isPatient);
    solo.now += limits.silenceTimeoutsMax * timeoutMs;
    expect(givesPreVote(solo)).toBe(true);
  }
});

test("E5 a leader waits longer for slow followers, and still steps down within the limit", () => {
  const patient = patienceOf(leader(lateMs));
  expect(patient).toBeGreaterThan(2 * timeoutMs);
  expect(patient).toBeLessThanOrEqual((limits.silenceTimeoutsMax + 1) * timeoutMs);
  expect(patienceOf(leader())).toBeLessThanOrEqual(2 * timeoutMs);
});

test("R4 a lease expires before any voter may vote, regardless of extended timeouts", () => {
  const { clockRatioMax, leaseMarginMs } = testLimits;
  const solo = leader(lateMs);
  solo.tick(heartbeatMs);
  answer(solo);
  const promisedAt = solo.now;
  solo.now = promisedAt + timeoutMs / clockRatioMax - leaseMarginMs - 1;
  solo.read(1, { lease: true });
  expect(solo.reads.map(({ token }) => token)).toEqual([1]);
  solo.now++;
  solo.read(2, { lease: true });
  expect(solo.reads.map(({ token }) => token)).toEqual([1]);
  // The other side of it: whatever a voter has seen, it keeps what it promised for one election timeout.
  for (const gapMs of [heartbeatMs, lateMs, 3 * timeoutMs]) {
    const voter = follower(gapMs);
    voter.now += timeoutMs - 1;
    expect(givesPreVote(voter)).toBe(false);
  }
});

test("X2 a follower with a stalled event loop postpones its campaign once to read pending messages", () => {
  const solo = follower();
  const runLate = (): void => {
    solo.now = solo.raft.deadline + lateMs;
    solo.input((raft) => raft.reportLateness(lateMs, solo.now));
    solo.tick(0);
  };
  runLate();
  expect(solo.raft.view.role.kind).toBe("follower");
  hear(solo, 100); // it had been sent in time
  expect(solo.raft.deadline).toBeGreaterThanOrEqual(solo.now + timeoutMs);
  runLate();
  runLate();
  expect(solo.raft.view.role.kind).toBe("preCandidate");
});

test("P16 a leader tolerates a slow disk but steps down if the disk hangs", () => {
  const solo = new Solo({ limits, autoDisk: false });
  solo.lead();
  const write = (ms: number): void => {
    solo.input((raft) => raft.propose(new Uint8Array(1)));
    for (let at = 0; at < ms; at += heartbeatMs) {
      solo.tick(heartbeatMs);
      answer(solo);
    }
  };
  for (const ms of [900, 1500, 1900, 2500, 3500]) {
    write(ms);
    solo.complete();
  }
  const hangsFrom = solo.now;
  expect(() => {
    write(3 * limits.campaignTimeoutsMax * timeoutMs);
  }).toThrow("the leader has stepped down");
  expect(solo.now - hangsFrom).toBeLessThanOrEqual(2 * limits.campaignTimeoutsMax * timeoutMs + heartbeatMs);
});

test("E5 a leader whose timers always fire late still steps down without a quorum", () => {
  const solo = new Solo();
  solo.lead();
  const { now } = solo;
  while (solo.raft.view.role.kind === "leader" && solo.now - now < 20 * timeoutMs) solo.tick(0.6 * timeoutMs);
  expect(solo.now - now).toBeLessThanOrEqual(3 * timeoutMs);
});

test("E2 a voter with an extended timeout grants a pending pre-vote as soon as the timeout elapses", () => {
  const solo = follower(lateMs);
  const heardAt = solo.now;
  solo.now += timeoutMs;
  expect(givesPreVote(solo)).toBe(false);
  solo.tick(solo.raft.deadline - solo.now);
  expect(solo.take()).toMatchObject([{ kind: "RequestPreVoteResponse", to: 3, granted: true }]);
  expect(solo.now - heardAt).toBeLessThanOrEqual(limits.silenceTimeoutsMax * timeoutMs);
  const heard = follower(lateMs);
  expect(givesPreVote(heard)).toBe(false);
  hear(heard, 100);
  heard.take();
  heard.tick(heard.raft.deadline - heard.now);
  expect(heard.take().map(({ kind }) => kind)).toEqual(["RequestPreVote", "RequestPreVote"]); // its own
});
