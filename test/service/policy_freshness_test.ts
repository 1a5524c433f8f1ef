/** A node serves a replica only after it has caught up, and only under a policy that is at least as new. */
import { expect, test } from "bun:test";
import { assert } from "../../src/lib/assert.ts";
import { Freshness, policyLeaseMs } from "../../src/service/access/freshness.ts";
import { defaultServiceLimits } from "../../src/service/limits.ts";
import { writeSpaceChange } from "../../src/wire/mod.ts";
import { TestCluster } from "../store/groups/cluster.ts";
import { allow, PolicyCluster, put, rules, team } from "./policy_cluster.ts";

const revoke = rules({ kind: "takeRole", name: "ada", role: "ada" });

/** Drops the messages of one group to one node. */
function block(cluster: PolicyCluster, id: number, group: number): () => void {
  const transport = cluster.transports.get(id);
  assert(transport !== undefined, "there is no such node");
  const receive = transport.onMessage;
  transport.onMessage = (message) => (message.group === group && message.kind !== "Pulse") || receive(message);
  return () => (transport.onMessage = receive);
}

test("the leader of a space accepts no write after a revocation was acknowledged", async () => {
  const cluster = new PolicyCluster();
  expect(await cluster.endOf(cluster.writeAs("ada", team, put("ada/a")))).toBe("ok");
  const unblock = block(cluster, 2, 0);
  expect(await cluster.endOf(cluster.writeAs("root", 0, revoke))).toBe("ok");
  const late = cluster.writeAs("ada", team, put("ada/b"));
  cluster.advance(100);
  expect(late.end).toBeNull();
  unblock();
  expect(await cluster.endOf(late)).toBe("FORBIDDEN");
});

test("a policy change that only grants permissions is acknowledged without delay", async () => {
  const cluster = new PolicyCluster();
  const grant = cluster.writeAs("root", 0, rules(...allow("ada", "more/")));
  cluster.settle();
  expect(grant.end).toBe("ok");
});

test("concurrent requests to a space share one policy freshness check", async () => {
  const cluster = new PolicyCluster();
  const before = cluster.node(2).status(0).load.reads;
  const writes = Array.from({ length: 50 }, (_, at) => cluster.writeAs("ada", team, put(`ada/${at}`)));
  cluster.settle();
  writes.push(cluster.writeAs("ada", team, put("ada/last")));
  cluster.settle();
  expect(new Set(writes.map(({ end }) => end))).toEqual(new Set(["ok"]));
  expect(cluster.node(2).status(0).load.reads - before).toBe(1);
});

test("a stale read of a space waits for the policy that authorized the newest write", async () => {
  const cluster = new PolicyCluster();
  const unblock = block(cluster, 3, 0);
  await cluster.endOf(cluster.writeAs("root", 0, revoke));
  expect(cluster.readAs("ada", 3, team, "ada/a").end).toBe("absent"); // the old state, under the old policy
  await cluster.endOf(cluster.writeAs("root", team, put("ada/a")));
  cluster.advance(100);
  expect(await cluster.endOf(cluster.readAs("ada", 3, team, "ada/a"))).toBe("NO_LEADER");
  const [revoked, root] = [cluster.readAs("ada", 3, team, "ada/a"), cluster.readAs("root", 3, team, "ada/a")];
  unblock();
  expect([await cluster.endOf(revoked), await cluster.endOf(root)]).toEqual(["FORBIDDEN", "ada/a"]);
});

test("a space installed from a snapshot is served only after a policy freshness check", async () => {
  const cluster = new PolicyCluster();
  const [unblockPolicy, unblockSpace] = [block(cluster, 3, 0), block(cluster, 3, team)];
  await cluster.endOf(cluster.writeAs("root", 0, revoke));
  await cluster.endOf(cluster.writeAs("root", team, put("ada/a")));
  cluster.advance(2000);
  cluster.node(2).compactLog(team);
  cluster.until(() => cluster.node(2).status(team).first_index > cluster.node(3).status(team).last_index + 1);
  unblockSpace();
  cluster.until(() => cluster.node(3).status(team).snapshot_index > 0);
  const read = cluster.readAs("ada", 3, team, "ada/a");
  unblockPolicy();
  expect(await cluster.endOf(read)).toBe("FORBIDDEN");
});

test("a space keeps serving while the default space has no leader", async () => {
  const cluster = new PolicyCluster();
  await cluster.endOf(cluster.writeAs("ada", team, put("ada/a")));
  for (const id of [1, 2, 3]) block(cluster, id, 0);
  cluster.advance(500);
  expect(await cluster.endOf(cluster.writeAs("ada", team, put("ada/b")))).toBe("ok");
  expect(await cluster.endOf(cluster.readAs("ada", 3, team, "ada/b", "linearizable"))).toBe("ada/b");
  expect(await cluster.endOf(cluster.writeAs("bob", team, put("ada/c")))).toBe("FORBIDDEN");
});

test("a restarted node serves stale reads without a quorum once it has replayed its log", async () => {
  const cluster = new PolicyCluster();
  for (const group of [0, team]) await cluster.endOf(cluster.writeAs("ada", group, put("ada/a")));
  for (const group of [0, team]) await cluster.endOf(cluster.writeAs("ada", group, put("ada/b")));
  cluster.advance(500);
  for (const id of [1, 2, 3]) cluster.crash(id);
  cluster.start(3);
  expect(cluster.node(3).catchUpOf(0)).toBe("behind");
  cluster.settle();
  expect([0, team].map((group) => cluster.readAs("ada", 3, group, "ada/a").end)).toEqual(["ada/a", "ada/a"]);
});

test("a new member is caught up only after it applies the leader's committed entries", async () => {
  const cluster = new PolicyCluster({ appendBytesMax: 1, applyBytesMax: 1 });
  for (let at = 0; at < 20; at++) await cluster.endOf(cluster.writeAs("ada", 0, put(`ada/${at}`)));
  cluster.join(4);
  const joiner = cluster.node(4);
  const seen = new Map<string, number>();
  joiner.onChange(() => seen.has(joiner.catchUpOf(0)) || seen.set(joiner.catchUpOf(0), joiner.view(0).revision));
  cluster.advance(2000);
  expect([joiner.catchUpOf(0), joiner.view(0).ready]).toEqual(["behind", false]);
  const server = { id: 4, replicate: "node4:4001", service: "node4:5001" };
  cluster.node(1).changeMembership(0, { kind: "add", server }, { plan: false }, () => undefined);
  cluster.until(() => joiner.view(0).ready);
  expect(seen.get("current")).toBe(21);
});

test("a founding member that starts late is caught up only after it applies the committed entries", () => {
  const cluster = new TestCluster({ nodes: 3, limits: { appendBytesMax: 1, applyBytesMax: 1 } });
  cluster.crash(3);
  for (let at = 0; at < 20; at++) {
    cluster.put(cluster.leader(), `${at}`, "1");
    cluster.settle();
  }
  cluster.start(3);
  const late = cluster.node(3);
  expect(late.catchUpOf(0)).toBe("founding");
  let revision = 0;
  late.onChange(() => (revision ||= late.catchUpOf(0) === "current" ? late.view(0).revision : 0));
  cluster.until(() => late.view(0).ready);
  expect(revision).toBe(21);
});

test("a new replica of a space serves no stale read before it has caught up", async () => {
  const cluster = new PolicyCluster();
  const create = { kind: "create", name: "other", founders: [1, 2, 3], voters: null, quotaBytes: 0 } as const;
  const unblock = block(cluster, 3, 2);
  await cluster.endOf(cluster.writeAs("root", 0, (writer) => writeSpaceChange(writer, create)));
  cluster.elect(1, 2);
  await cluster.endOf(cluster.writeAs("root", 2, put("a")));
  const read = cluster.readAs("root", 3, 2, "a");
  unblock();
  expect(await cluster.endOf(read)).toBe("a");
});

test("the lease on a policy counts from the request for a confirmation, however late the response is", () => {
  for (const delayMs of [0, policyLeaseMs + 50]) {
    const cluster = new PolicyCluster();
    const clock = cluster.clockOf(3);
    const freshness = new Freshness({ node: cluster.node(3), clock, limits: defaultServiceLimits });
    const askedAt = clock.now();
    expect(freshness.hasLeaseAt(askedAt)).toBe(false);
    cluster.pause(1);
    cluster.advance(delayMs);
    cluster.resume(1);
    cluster.advance(10);
    expect([-1, 1].map((pastMs) => freshness.hasLeaseAt(askedAt + policyLeaseMs + pastMs))).toEqual([true, false]);
  }
});
