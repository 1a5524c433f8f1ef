/** Membership changes on real nodes in virtual time: concurrent writes, request outcomes and removed nodes. */
import { describe, expect, test } from "bun:test";
import { assert } from "../../../src/lib/assert.ts";
import { type Random, seededRandom } from "../../../src/lib/random.ts";
import { targetOf } from "../../../src/driver/membership.ts";
import { defaultLimits, type Node } from "../../../src/store/groups/mod.ts";
import { newMembership } from "../../../src/raft/mod.ts";
import { serverOf, TestCluster, textOf, type WriteEnd } from "./cluster.ts";
import { AddressBook, type MembershipOutcome } from "../../../src/driver/mod.ts";

/** The node that leads the newest term and belongs to `ids`, once it can serve. */
function leaderAmong(cluster: TestCluster, ids: readonly number[]): Node {
  const leaders = (): readonly Node[] =>
    ids.map((id) => cluster.node(id)).filter((node) => node.view(0).role === "leader" && node.view(0).ready);
  cluster.until(() => leaders().length > 0);
  const [leader] = leaders();
  assert(leader !== undefined, "until() came back without a leader");
  return leader;
}

/** Starts the removal at once, as if the voters had responded just before. */
function removeUnchecked(leader: Node, id: number): { end: MembershipOutcome | null } {
  const change: { end: MembershipOutcome | null } = { end: null };
  leader.changeMembership(0, { kind: "remove", id }, { plan: false, isChecked: true }, (end) => (change.end = end));
  return change;
}

/** Writes to the present leader, and remembers what was acknowledged. */
class Writer {
  private readonly waiting: { readonly key: string; readonly put: { readonly end: WriteEnd | null } }[] = [];
  private count = 0;

  constructor(private readonly cluster: TestCluster) {}

  write(): void {
    for (const node of this.cluster.nodes) {
      if (node.view(0).role !== "leader") continue;
      const key = `key ${++this.count}`;
      this.waiting.push({ key, put: this.cluster.put(node, key, key) });
    }
  }

  get ends(): readonly (WriteEnd["kind"] | null)[] {
    return this.waiting.map(({ put }) => put.end?.kind ?? null);
  }

  /** The acknowledged keys that `node` does not have. */
  lostAt(node: Node): readonly string[] {
    const acknowledged = this.waiting.filter(({ put }) => put.end?.kind === "applied").map(({ key }) => key);
    return acknowledged.filter((key) => textOf(this.cluster.get(node, key, "stale")) !== key);
  }
}

/** Changes the members while a writer writes, and asks again where the leader is only not ready for it. */
function changeUnder(writer: Writer, cluster: TestCluster, change: Parameters<TestCluster["change"]>[1]): void {
  const voters = new Set(cluster.nodes.filter((node) => !node.view(0).removed).map(({ id }) => id));
  for (;;) {
    const asked = cluster.change(leaderAmong(cluster, [...voters]), change);
    cluster.until(() => {
      writer.write();
      return asked.end !== null;
    });
    if (asked.end?.kind === "changed") return;
    if (asked.end?.kind === "refused" && ["notCaughtUp", "notReady", "changing"].includes(asked.end.reason)) {
      writer.write();
      cluster.advance(50);
    } else throw new Error(`the change ended with ${JSON.stringify(asked.end)}`);
  }
}

function grow(writer: Writer, cluster: TestCluster, ids: readonly number[]): void {
  for (const id of ids) {
    cluster.join(id);
    changeUnder(writer, cluster, { kind: "add", server: serverOf(id) });
  }
}

for (const seed of [1, 2, 3]) {
  const faults = { drop: 0.05, duplicate: 0.1, reorder: 0.2 };

  test(`growing to five nodes and removing each leader loses no acknowledged write (seed ${seed})`, () => {
    const cluster = new TestCluster({ nodes: 1, seed });
    cluster.network.faults = faults;
    const writer = new Writer(cluster);
    cluster.leader();
    for (const id of [2, 3, 4, 5]) {
      grow(writer, cluster, [id]);
      changeUnder(writer, cluster, { kind: "promote", id });
    }
    const left = new Set([1, 2, 3, 4, 5]);
    while (left.size > 1) {
      const { id } = leaderAmong(cluster, [...left]);
      left.delete(id);
      writer.write();
      changeUnder(writer, cluster, { kind: "remove", id });
    }
    const last = leaderAmong(cluster, [...left]);
    cluster.until(() => writer.ends.every((end) => end !== null));
    expect(writer.ends.filter((end) => end === "applied").length).toBeGreaterThan(10);
    expect(writer.lostAt(last)).toEqual([]);
    expect(last.status(0).members).toMatchObject({ voters: [...left], outgoing: [], learners: [] });
    cluster.network.faults = { drop: 0, duplicate: 0, reorder: 0 };
    cluster.until(() => cluster.nodes.every((node) => node === last || node.view(0).removed));
    expect(last.view(0).role).toBe("leader");
  });

  test(`replacing all three voters in one change loses no acknowledged write (seed ${seed})`, () => {
    const cluster = new TestCluster({ nodes: 3, seed });
    cluster.network.faults = faults;
    const writer = new Writer(cluster);
    cluster.leader();
    grow(writer, cluster, [4, 5, 6]);
    changeUnder(writer, cluster, { kind: "set", voters: [4, 5, 6] });
    leaderAmong(cluster, [4, 5, 6]);
    for (const id of [1, 2, 3]) cluster.crash(id);
    cluster.network.faults = { drop: 0, duplicate: 0, reorder: 0 };
    writer.write();
    cluster.until(() => writer.ends.every((end) => end !== null));
    cluster.until(() => new Set(cluster.nodes.map((node) => node.status(0).state_hash)).size === 1);
    for (const node of cluster.nodes) {
      expect(writer.lostAt(node)).toEqual([]);
      expect(node.status(0).members).toMatchObject({ voters: [4, 5, 6], retired: [1, 2, 3] });
    }
  });
}

/** One thing happens: a write, what a node has put off, a message that arrives, or time that passes. */
function stir(cluster: TestCluster, writer: Writer, random: Random): void {
  if (random.next() < 0.2) writer.write();
  const choice = random.next();
  if (choice < 0.45) cluster.clock.runDeferred();
  else if (choice < 0.85) cluster.network.deliverOne();
  else cluster.clock.advance(1 + random.integer(0, 3), () => undefined);
}

for (const seed of [7, 12]) {
  test(`replacing all voters under message delays leaves no write with an unknown outcome (seed ${seed})`, () => {
    const random = seededRandom(seed);
    const cluster = new TestCluster({ nodes: 3, seed });
    const writer = new Writer(cluster);
    cluster.leader();
    grow(writer, cluster, [4, 5, 6]);
    cluster.advance(2000);
    cluster.network.faults = { drop: 0, duplicate: 0, reorder: 0.3 };
    for (let steps = 0; steps < 200; steps++) stir(cluster, writer, random);
    const leader = cluster.nodes.find((node) => node.view(0).role === "leader");
    assert(leader !== undefined, "leadership was lost without a fault");
    const change = cluster.change(leader, { kind: "set", voters: [4, 5, 6] }); // before what was stirred up has settled
    const isOver = (): boolean =>
      change.end !== null && [1, 2, 3].every((id) => cluster.node(id).view(0).role === "follower");
    for (let steps = 0; !isOver() && steps < 100_000; steps++) stir(cluster, writer, random);
    leaderAmong(cluster, [4, 5, 6]);
    cluster.until(() => writer.ends.every((end) => end !== null));
    expect(change.end?.kind).toBe("changed");
    expect(new Set(writer.ends)).toEqual(new Set(["applied", "notApplied"]));
    cluster.advance(defaultLimits.commitNotificationMs); // until then some may not have heard of the last commit
    for (const id of [4, 5, 6]) expect(writer.lostAt(cluster.node(id))).toEqual([]);
  });
}

test("removing the leader loses no accepted write and transfers leadership", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const old = cluster.leader();
  const { term } = old.view(0);
  const before = cluster.put(old, "before", "1");
  const removal = cluster.change(old, { kind: "remove", id: old.id });
  const after = cluster.put(old, "after", "2");
  cluster.until(() => old.view(0).role !== "leader");
  expect([before.end?.kind, removal.end?.kind]).toEqual(["applied", "changed"]);
  expect(after.end?.kind === "applied" || after.end?.kind === "notApplied").toBe(true); // known, one way or the other
  const rest = [1, 2, 3].filter((id) => id !== old.id);
  const next = leaderAmong(cluster, rest);
  expect(next.view(0).term).toBe(term + 1); // by transfer, not by an election that clients had to wait for
  expect(textOf(cluster.get(next, "before", "stale"))).toBe("1");
  expect(textOf(cluster.get(next, "after", "stale"))).toBe(after.end?.kind === "applied" ? "2" : null);
});

test("a change on a partitioned leader has an unknown outcome and can be retried on the new leader", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const old = cluster.leader();
  cluster.isolate(old.id);
  const change = removeUnchecked(old, old.id);
  expect(change.end).toBe(null);
  const rest = [1, 2, 3].filter((id) => id !== old.id);
  const next = leaderAmong(cluster, rest);
  cluster.until(() => change.end !== null);
  expect(change.end).toEqual({ kind: "unknown", reason: "leadershipLost" });
  expect(next.status(0).members.voters).toEqual([1, 2, 3]); // it never left the old leader
  cluster.network.heal();
  cluster.until(() => old.view(0).leader === next.id);
  expect(old.status(0).members.voters).toEqual([1, 2, 3]); // and is gone there, too
  const again = cluster.change(next, { kind: "remove", id: old.id });
  cluster.until(() => again.end !== null);
  expect(again.end?.kind).toBe("changed");
});

test("a change whose entry was overwritten has an unknown outcome, even if its leader is re-elected", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const old = cluster.leader();
  cluster.isolate(old.id);
  for (const key of ["a", "b"]) {
    cluster.put(old, key, "lost");
    cluster.settle();
  }
  const change = removeUnchecked(old, old.id);
  const next = leaderAmong(
    cluster,
    [1, 2, 3].filter((id) => id !== old.id),
  );
  cluster.network.heal();
  cluster.until(() => old.view(0).leader === next.id);
  expect(change.end).toBe(null); // the log here is not yet as long again
  next.transferLeader(0, old.id, () => undefined);
  cluster.until(() => old.view(0).role === "leader" && old.view(0).ready);
  const put = cluster.put(old, "c", "kept");
  cluster.until(() => put.end !== null);
  expect(put.end?.kind).toBe("applied");
  expect(change.end).toEqual({ kind: "unknown", reason: "leadershipLost" });
});

test("a membership change completes if the leader crashes during joint consensus", () => {
  const cluster = new TestCluster({ nodes: 5 });
  const old = cluster.leader();
  const [gone = 0, ...rest] = [1, 2, 3, 4, 5].filter((id) => id !== old.id);
  cluster.isolate(gone); // so that its answer is not the one that decides
  removeUnchecked(old, gone);
  for (let moves = 0; !rest.every((id) => cluster.node(id).status(0).members.outgoing.length > 0); moves++) {
    expect(moves < 1000).toBe(true);
    if (!cluster.clock.runDeferred()) cluster.network.deliverOne();
  }
  cluster.crash(old.id);
  const next = leaderAmong(cluster, rest);
  const voters = [1, 2, 3, 4, 5].filter((id) => id !== gone);
  cluster.until(() => next.status(0).members.outgoing.length === 0);
  expect(next.status(0).members.voters).toEqual(voters);
});

test("M8 a change right after a crash does not make the quorum depend on the crashed node", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const leader = cluster.leader();
  const [dead = 0, live = 0] = [1, 2, 3].filter((id) => id !== leader.id);
  cluster.crash(dead);
  const change = cluster.change(leader, { kind: "remove", id: live });
  cluster.until(() => change.end !== null);
  expect(change.end).toEqual({ kind: "refused", reason: "quorumLost", nodes: [dead] });
  const put = cluster.put(leader, "a", "1");
  cluster.until(() => put.end !== null);
  expect(put.end?.kind).toBe("applied");
});

test("a membership change is rejected while another is in progress", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const leader = cluster.leader();
  const [a = 0, b = 0] = [1, 2, 3].filter((id) => id !== leader.id);
  const first = removeUnchecked(leader, a);
  const second = cluster.change(leader, { kind: "remove", id: b });
  cluster.until(() => first.end !== null && second.end !== null);
  expect(second.end).toEqual({ kind: "refused", reason: "changing", nodes: [] });
  expect(first.end?.kind).toBe("changed");
});

test("a node that joins after log compaction receives a snapshot and becomes a voter", () => {
  const limits = { snapshotEntries: 10, trailingEntries: 2, snapshotSliceBytes: 100, chunkBytesMax: 100 };
  const cluster = new TestCluster({ nodes: 1, limits });
  const writer = new Writer(cluster);
  const leader = cluster.leader();
  for (let i = 0; i < 50; i++) {
    writer.write();
    cluster.settle();
  }
  expect(leader.status(0).first_index).toBeGreaterThan(20);
  cluster.join(2);
  changeUnder(writer, cluster, { kind: "add", server: serverOf(2) });
  changeUnder(writer, cluster, { kind: "promote", id: 2 });
  expect(cluster.node(2).status(0).snapshot_index).toBeGreaterThan(20);
  changeUnder(writer, cluster, { kind: "remove", id: 1 });
  const last = leaderAmong(cluster, [2]);
  expect(writer.lostAt(last)).toEqual([]);
});

test("a node knows after a restart that it was added or removed", () => {
  const cluster = new TestCluster({ nodes: 2 });
  const writer = new Writer(cluster);
  cluster.leader();
  grow(writer, cluster, [3]);
  changeUnder(writer, cluster, { kind: "promote", id: 3 });
  cluster.crash(3);
  cluster.start(3);
  expect(cluster.node(3).status(0).members.voters).toEqual([1, 2, 3]);
  cluster.until(() => cluster.node(3).view(0).leader !== null);
  const gone = cluster.follower().id;
  changeUnder(writer, cluster, { kind: "remove", id: gone });
  cluster.crash(gone);
  cluster.start(gone);
  cluster.until(() => cluster.node(gone).view(0).removed);
  const { term } = cluster.leader().view(0);
  cluster.advance(20_000);
  expect(cluster.leader().view(0).term).toBe(term);
});

test("a dry run reports the result of a membership change without applying it", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const leader = cluster.leader();
  const { last_index } = leader.status(0);
  const planned = cluster.change(leader, { kind: "set", voters: [1, 2] }, { plan: true });
  cluster.until(() => planned.end !== null);
  expect(planned.end).toMatchObject({ kind: "planned", before: { voters: [1, 2, 3] }, after: { voters: [1, 2] } });
  cluster.advance(1000);
  expect(leader.status(0).last_index).toBe(last_index);
  const change = cluster.change(leader, { kind: "set", voters: [1, 2] });
  cluster.until(() => change.end !== null);
  assert(change.end?.kind === "changed", "the change did not end as it was planned");
  expect(planned.end).toEqual({ ...change.end, kind: "planned" });
});

test("listeners are notified of new members before any message is sent to those members", () => {
  const cluster = new TestCluster({ nodes: 1 });
  const leader = cluster.leader();
  const told: (readonly number[])[] = [];
  leader.onChange(() => told.push(leader.servers.map(({ id }) => id)));
  const sent = leader.status(0).transport.messagesSent;
  cluster.change(leader, { kind: "add", server: serverOf(2) });
  while (leader.status(0).transport.messagesSent === sent && cluster.clock.runDeferred());
  expect(told[0]).toEqual([1, 2]);
});

describe("the target configuration of a membership request", () => {
  const current = { ...newMembership({ voters: [1, 2, 3], learners: [4] }), retired: [9] };
  const servers = [1, 2, 3, 4].map(serverOf);
  const target = (request: Parameters<typeof targetOf>[1]): unknown => targetOf(current, request, servers);

  test("reflects the requested change and keeps all other members", () => {
    expect(target({ kind: "add", server: serverOf(5) })).toEqual({
      voters: [1, 2, 3],
      learners: [4, 5],
      servers: [...servers, serverOf(5)],
    });
    expect(target({ kind: "promote", id: 4 })).toEqual({ voters: [1, 2, 3, 4], learners: [], servers });
    expect(target({ kind: "promote", id: 3 })).toEqual({ voters: [1, 2, 3], learners: [4], servers });
    expect(target({ kind: "remove", id: 4 })).toEqual({ voters: [1, 2, 3], learners: [], servers });
    expect(target({ kind: "remove", id: 2 })).toEqual({ voters: [1, 3], learners: [4], servers });
    expect(target({ kind: "set", voters: [4, 1] })).toEqual({ voters: [4, 1], learners: [], servers });
  });

  test("is rejected for an unknown node, an existing member or a duplicate address", () => {
    expect(target({ kind: "promote", id: 5 })).toEqual({ reason: "unknownNode", nodes: [5] });
    expect(target({ kind: "set", voters: [1, 5, 6] })).toEqual({ reason: "unknownNode", nodes: [5, 6] });
    expect(target({ kind: "remove", id: 5 })).toEqual({ reason: "unknownNode", nodes: [5] });
    expect(target({ kind: "add", server: serverOf(3) })).toEqual({ reason: "alreadyMember", nodes: [3] });
    const sharing = { ...serverOf(5), service: serverOf(2).service };
    expect(target({ kind: "add", server: sharing })).toEqual({ reason: "addressTaken", nodes: [2] });
    // A removed node stays removed without an error: a removal that was repeated is not an error that says there is no such node.
    expect(target({ kind: "remove", id: 9 })).toEqual({ voters: [1, 2, 3], learners: [4], servers });
  });
});

test("the startup server list overrides member addresses but never adds members", () => {
  const members = newMembership({ voters: [1, 2], servers: [serverOf(1), serverOf(2)] });
  const moved = { ...serverOf(2), service: "elsewhere:1" };
  expect(new AddressBook([moved, serverOf(3)]).of(members)).toEqual([serverOf(1), moved]);
  expect(new AddressBook([serverOf(3)]).of(newMembership({ voters: [] }))).toEqual([serverOf(3)]);
});
