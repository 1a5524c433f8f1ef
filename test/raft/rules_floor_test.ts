/** Rules P18 and P19 in the core: what a node does while its log is below its floor. */
import { expect, test } from "bun:test";
import { awaitedVoters, newMembership, partnerOf } from "../../src/raft/mod.ts";
import { append, Solo } from "./solo.ts";

const termFloor = { index: 0, term: 3, partner: null, lostIndex: 9 };
const unknownFloor = { ...termFloor, term: Infinity };

/** Node 1 has three entries, the last of term 2. It has forgotten the rest of that term. */
function forgetful(floor = {}, options = {}): Solo {
  return new Solo({ terms: [1, 2, 2], forgotten: { floor: { ...termFloor, ...floor }, termMin: 3 }, ...options });
}

/** Whether the node grants the pre-vote and the vote. */
function grants(solo: Solo, from: number, index: number, term: number): readonly boolean[] {
  const request = { ...solo.from(from, solo.raft.view.term + 1), lastLog: { index, term }, transfer: true };
  return ["RequestPreVote", "RequestVote"].map((kind) => solo.answers({ kind, ...request })[0].granted);
}

test("P18 a node that has forgotten a term votes only for a log with an entry of a later term", () => {
  expect(grants(forgetful(), 2, 100, 2)).toEqual([false, false]);
  expect(grants(forgetful(), 2, 4, 3)).toEqual([true, true]);
  expect(grants(forgetful({ term: 3, index: 5 }), 2, 4, 3)).toEqual([false, false]);
  expect(grants(forgetful(unknownFloor), 2, 100, 3)).toEqual([false, false]);
});

test("P18 a node skips the terms of its forgotten votes, and acknowledges no leader of those terms", () => {
  const solo = forgetful();
  const responses = solo.answers(append(solo.from(2, 2), { previous: { index: 3, term: 2 }, terms: [2] }));
  expect(responses).toMatchObject([{ kind: "HeartbeatResponse", term: 3, round: 0 }]);
});

test.each([1, 2, 3, 5])(
  "P18 one of %i voters never campaigns below its floor, and names the absent voters",
  (voters) => {
    const solo = forgetful({}, { voters });
    const others = [2, 3, 4, 5].slice(0, voters - 1);
    for (let round = 0; round < 5; round++) solo.tick(2000);
    expect([solo.raft.view.role.kind, solo.raft.view.term]).toEqual(["follower", 3]);
    expect(new Set(solo.take().map(({ to, lastLog }) => `${to} ${lastLog.index}`))).toEqual(
      new Set(others.map((id) => `${id} 0`)),
    );
    expect(awaitedVoters(solo.raft.view)).toEqual(others);
    solo.step({ kind: "RequestPreVoteResponse", ...solo.from(2, 3), campaignTerm: 3, granted: true });
    expect([solo.raft.view.role.kind, awaitedVoters(solo.raft.view)]).toEqual(["follower", others.slice(1)]);
    solo.tick(6000);
    expect(awaitedVoters(solo.raft.view)).toEqual(others);
  },
);

test("P18 the floor ends with the first entry of a later term, and storage learns of that", () => {
  const solo = forgetful({}, { autoDisk: false });
  solo.step(append(solo.from(2, 4), { previous: { index: 3, term: 2 }, terms: [2, 2], commitIndex: 5 }));
  solo.step({ kind: "TimeoutNow", ...solo.from(2, 4) });
  expect([solo.raft.view.role.kind, solo.writes.at(-1).floor]).toEqual(["follower", undefined]);
  solo.step(append(solo.from(2, 4), { previous: { index: 5, term: 2 }, terms: [4] }));
  expect([solo.raft.view.mayCampaign, solo.writes.at(-1).floor]).toEqual([true, null]);
});

test("P18 one of two voters elects the other, even with a shorter log, unless that log lacks a committed entry", () => {
  const pair = (floor) => forgetful({ partner: 2, ...floor }, { voters: 2 });
  expect(grants(pair({}), 2, 1, 1)).toEqual([true, true]);
  expect(grants(pair({ index: 5 }), 2, 4, 2)).toEqual([false, false]);
  expect(grants(pair({}), 3, 100, 2)).toEqual([false, false]);
  expect(grants(pair({ partner: null }), 2, 100, 2)).toEqual([false, false]);
});

test("P18 a write names the voter that is in every quorum, but not that of a log below its floor", () => {
  const partners = [
    [[1]],
    [[1, 2]],
    [[2, 3]],
    [[1, 2, 3]],
    [
      [1, 2, 3],
      [1, 2],
    ],
    [
      [1, 2],
      [1, 2, 3],
    ],
    [[1, 2], [1]],
  ];
  expect(partners.map(([voters, outgoing = []]) => partnerOf({ voters, outgoing }, 1))).toEqual([
    1,
    2,
    null,
    null,
    2,
    null,
    2,
  ]);
  const options = { membership: newMembership({ voters: [1, 2] }), terms: [1, 2, 2], autoDisk: false };
  const written = [new Solo(options), forgetful({}, options)].map((solo) => {
    solo.step(append(solo.from(2, 4), { previous: { index: 3, term: 2 } }));
    return solo.writes[0].partner;
  });
  expect(written).toEqual([2, undefined]);
});

test("P18 an idle node names its partner again if its note lacks one, and makes no write if it has no partner", () => {
  const writes = [2, 3].map((voters) => {
    const solo = new Solo({ voters, terms: [1], forgotten: { lacksPartner: true }, autoDisk: false });
    solo.tick(1);
    return solo.writes;
  });
  expect(writes).toMatchObject([[{ partner: 2, floor: null, hardState: null, entries: [] }], []]);
});

test("P18 a leader steps down for an unknown floor, which the commit index of the next leader replaces", () => {
  const solo = new Solo();
  solo.lead();
  solo.input((raft) => raft.raiseFloor(unknownFloor, solo.now));
  expect(solo.raft.view.role.kind).toBe("follower");
  confirm(solo, 2, { term: 2, index: 6 });
  solo.tick(5000);
  expect(grants(solo, 3, 5, 2)).toEqual([false, false]);
  expect(grants(solo, 3, 6, 2)).toEqual([true, true]);
});

/** Node `from` leads `term`, and confirms that without the node. */
function confirm(solo: Solo, from: number, { term, index }): void {
  const [{ request, boot, forFloor }] = solo.answers(append(solo.from(from, term), { previous: { index, term } }));
  solo.step({ kind: "ReadIndexResponse", ...solo.from(from, term), request, boot, index, lease: false, forFloor });
}

test("P18 a node with an unknown floor acknowledges only its partner, or a leader that the others have confirmed", () => {
  const kinds = (solo: Solo) =>
    solo.answers(append(solo.from(2, 4), { previous: { index: 3, term: 2 }, terms: [4] })).map(({ kind }) => kind);
  expect(kinds(forgetful({ ...unknownFloor, partner: 2 }, { voters: 2 }))).toEqual([
    "ReadIndex",
    "AppendEntriesResponse",
  ]);
  const solo = forgetful(unknownFloor);
  expect([kinds(solo), solo.terms]).toEqual([["ReadIndex"], [1, 2, 2]]);
  confirm(solo, 2, { term: 4, index: 4 });
  expect([kinds(solo), solo.raft.view.floor]).toEqual([["AppendEntriesResponse"], null]);
});

/** Node 1 has acknowledged all three entries of node 2, and only then learns that its disk is an old copy. */
function reported(floor = {}, options = {}): Solo {
  const solo = new Solo({ terms: [1, 2, 2], ...options });
  solo.answers(append(solo.from(2, 2), { previous: { index: 3, term: 2 }, commitIndex: 3 }));
  solo.input((raft) => raft.raiseFloor({ ...unknownFloor, ...floor }, solo.now));
  return solo;
}

test("P18 neither an earlier append nor an ordinary read replaces an unknown floor", () => {
  const solo = reported();
  const { boot } = solo.raft.view;
  solo.step({ kind: "ReadIndexResponse", ...solo.from(2, 2), request: 0, boot, index: 3, lease: false });
  expect(solo.raft.view.floor?.term).toBe(Infinity);
  confirm(solo, 2, { term: 2, index: 3 });
  expect(solo.raft.view.floor).toBeNull();
});

test("P18 a node with an unknown floor asks an idle partner for a read index, and stays awake for the response", () => {
  const solo = reported({ partner: 2 }, { voters: 2 });
  const heartbeat = { kind: "Heartbeat", commitIndex: 3, round: 1, session: 1, leaseMs: 0, quiescent: true };
  expect(solo.answers({ ...heartbeat, ...solo.from(2, 2) })[0]).toMatchObject({ kind: "ReadIndex", forFloor: true });
  expect(solo.raft.view.quiescent).toBe(false);
});

test("P18 a node with an unknown floor asks a leader in that leader's term, without following it", () => {
  const solo = forgetful(unknownFloor);
  const requests = solo.answers(append(solo.from(2, 7), { previous: { index: 3, term: 2 } }));
  expect([requests, solo.raft.view.leader]).toMatchObject([[{ kind: "ReadIndex", term: 7 }], null]);
});

const epoch = 2e15;

test("P18 the leader of a later epoch need not have the commits that a node with an unknown floor knows of", () => {
  const floorAfter = (term: number) => {
    const solo = forgetful({ ...unknownFloor, index: 50 });
    confirm(solo, 2, { term, index: 4 });
    return solo.raft.view.floor.index;
  };
  expect([floorAfter(4), floorAfter(epoch)]).toEqual([50, 4]);
});

/** The operator has given up what follows the node's own log. */
function accepted(floor = {}, options = {}): Solo {
  const lowered = { index: 3, term: 2, partner: null, lostIndex: 9, epoch, ...floor };
  return new Solo({ terms: [1, 2, 2], forgotten: { floor: lowered, termMin: epoch + 1 }, ...options });
}

function reportLog(solo: Solo, from: number, index: number): void {
  solo.step({ kind: "LogEnd", ...solo.from(from, 2), lastLog: { index, term: 2 } });
}

/** Lets more time pass than a silent node gets. The `running` nodes report the given ends of their logs. */
function compare(solo: Solo, running: Record<number, number>): void {
  for (let round = 0; round < 12; round++) {
    solo.tick(solo.raft.view.options.electionTimeoutMs / 2);
    for (const [from, index] of Object.entries(running)) reportLog(solo, Number(from), index);
  }
}

test("P19 after an accepted loss, a node votes once every node has responded, and only for the newest log", () => {
  const solo = accepted();
  solo.tick(1500);
  reportLog(solo, 2, 4);
  expect(grants(solo, 2, 4, 2)).toEqual([false, false]);
  reportLog(solo, 3, 6);
  expect([solo.raft.view.mayCampaign, grants(solo, 2, 5, 2)]).toEqual([false, [false, false]]);
  expect(grants(solo, 3, 6, 2)).toEqual([true, true]);
});

test("P19 a node does without a silent node, but waits again when another node returns", () => {
  const solo = accepted();
  compare(solo, {});
  expect(solo.raft.view.mayCampaign).toBe(true);
  reportLog(solo, 2, 3);
  expect([solo.raft.view.role.kind, solo.raft.view.mayCampaign]).toEqual(["follower", false]);
  compare(solo, { 2: 3 });
  expect(solo.raft.view.mayCampaign).toBe(true);
});

test("P19 a node keeps waiting for a log that it has seen, also for that of a node that has failed since", () => {
  const solo = accepted();
  reportLog(solo, 3, 6);
  compare(solo, { 2: 3 });
  expect([solo.raft.view.mayCampaign, awaitedVoters(solo.raft.view)]).toEqual([false, [3]]);
});

test("P19 the only voter leads at once, unless its log is from before other voters joined that are silent", () => {
  const membership = newMembership({ voters: [1], learners: [2] });
  const mayCampaign = (partner: number | null, running: Record<number, number>) => {
    const solo = accepted({ partner }, { membership });
    compare(solo, running);
    return solo.raft.view.mayCampaign;
  };
  expect([mayCampaign(1, {}), mayCampaign(null, {}), mayCampaign(null, { 2: 3 })]).toEqual([true, false, true]);
});

test("P19 a learner with the newest log is invited, and campaigns", () => {
  const voter = accepted({ partner: 1 }, { membership: newMembership({ voters: [1], learners: [2, 3] }) });
  compare(voter, { 2: 5, 3: 6 });
  expect(new Set(voter.take().flatMap(({ to, invites }) => (invites ? to : [])))).toEqual(new Set([3]));
  const learner = new Solo({ membership: newMembership({ voters: [2], learners: [1] }), terms: [1] });
  learner.step({ kind: "RequestLogEnd", ...learner.from(2, epoch), invites: true });
  learner.tick(5000);
  expect(learner.take().at(-1)).toMatchObject({ kind: "RequestPreVote", term: epoch + 1 });
});

test("P19 the lowered floor lasts until the log has an entry of the epoch", () => {
  const solo = accepted();
  solo.step(append(solo.from(2, epoch + 2), { previous: { index: 3, term: 2 }, terms: [2] }));
  expect(solo.raft.view.floor).not.toBeNull();
  solo.step(append(solo.from(2, epoch + 2), { previous: { index: 4, term: 2 }, terms: [epoch + 2] }));
  expect(solo.raft.view.floor).toBeNull();
});
