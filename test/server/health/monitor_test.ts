/** How one node reacts to the reports of its peers, and what it reports. */
import { expect, test } from "bun:test";
import { decodeReport, encodeReport, type Report } from "../../../src/server/health/report.ts";
import { encoded, groups, PolicyCluster, put, team } from "../../service/policy_cluster.ts";
import { TestCluster } from "../../store/groups/cluster.ts";
import { SpacesCluster } from "../../store/groups/spaces_cluster.ts";
import { alarmsOf, monitor } from "./monitored_cluster.ts";

const quiet: Report = {
  process: 20,
  boot: 5,
  uptimeMs: 0,
  logs: [],
  pairs: [],
  alarms: [],
  stalls: [],
  hashes: [],
  leads: [],
  rolledBack: [],
};
const alarm = (kind: string, node: number) => ({ kind, node, message: "" });

/** Node 1 leads `default` and follows in `team`. The test writes the reports of its peers. */
function scene(options = {}, cluster = new PolicyCluster()) {
  const [saved, sent] = [[], []];
  const node = cluster.node(1);
  const transport = monitor(cluster, 1, { saveQuarantine: (quarantine) => saved.push(quarantine), ...options });
  for (const id of [2, 3]) {
    const peer = cluster.transports.get(id);
    const { onMessage } = peer;
    peer.onMessage = (message) =>
      message.kind === "HealthReport" ? sent.push(decodeReport(message.payload)) : onMessage(message);
  }
  /** Returns the alarms afterwards. */
  const receive = (from: number, report: Partial<Report>, directory = from): readonly string[] => {
    transport.onReport({ from, directory, payload: encodeReport({ ...quiet, ...report }) });
    return alarmsOf(cluster, 1);
  };
  const nextReport = (): Report => {
    sent.length = 0;
    cluster.until(() => sent.length > 0);
    return sent[0];
  };
  return { cluster, node, health: node.health, transport, saved, receive, nextReport };
}

for (const [space, group] of Object.entries(groups)) {
  test(`only the current hashes of a majority quarantine a replica of ${space}`, () => {
    const { node, health, transport, saved, receive, nextReport } = scene();
    const store = node.storeOf(group);
    const [same, other] = [store.stateHash(), "other"].map((hash) => ({ hashes: [[group, store.appliedIndex, hash]] }));
    for (const retract of [
      () => receive(2, { process: 21, boot: 6, hashes: [[group, 1000, "later"]] }),
      () => receive(2, { hashes: [] }),
      () => transport.onReporterDown(2),
      () => receive(3, same),
    ]) {
      expect([receive(2, other), health.outOfService]).toEqual([["MISMATCH 1"], null]);
      retract();
      expect(receive(3, { hashes: [[group, 1000, "later"]] })).toEqual([]);
    }
    expect(nextReport().hashes).toContainEqual(same.hashes[0]);
    expect([receive(3, other), transport.isQuarantined]).toEqual([["CORRUPT 1"], true]);
    receive(2, { ...same, rolledBack: [[1, 9]] });
    expect([receive(3, same), health.outOfService?.kind]).toEqual([["CORRUPT 1"], "CORRUPT"]);
    expect(saved).toMatchObject([{ group, boot: node.boot }]);
    const { hashes, policy, alarms } = nextReport();
    expect([hashes, policy, alarms.length]).toEqual([[], undefined, 1]);
  });

  test(`P18 a rolled-back node serves nothing of ${space} until it has the committed entries`, () => {
    const { cluster, node, health, transport, receive } = scene();
    const logs = [[group, 0, node.inspect(group).log.lastIndex + 1]];
    expect([receive(2, { logs, alarms: [alarm("ROLLBACK", 3)] }), health.outOfService]).toEqual([["ROLLBACK 3"], null]);
    receive(2, { logs, alarms: [alarm("ROLLBACK", 1)] });
    receive(3, { logs: [[group, 0, 1]], alarms: [alarm("ROLLBACK", 1)] });
    transport.onReporterDown(2);
    const state = () => [receive(3, {}), node.catchUpOf(group), node.inspect(group).mayCampaign];
    expect(state()).toEqual([["ROLLBACK 1"], "behind", false]);
    expect(node.ledGroups).toEqual([]);
    cluster.until(() => node.view(0).leader !== null && node.view(group).leader !== null);
    cluster.put(cluster.node(node.view(group).leader), "key", "value", group);
    cluster.until(() => node.hostedGroups.every((each) => node.inspect(each).floor === null));
    cluster.settle();
    expect(state()).toEqual([[], "current", true]);
  });
}

test("P18 a node tells a process of its short log, also after the refill", () => {
  const { cluster, receive, nextReport } = scene();
  receive(2, { logs: [[0, 0, 9]] });
  cluster.advance(10);
  receive(2, { process: 21, boot: 6, logs: [[0, 8, 9]] });
  expect(nextReport()).toMatchObject({ alarms: [], truncated: [21] });
});

test("P18 the evidence of a peer stops a sole voter, unless it concerns an earlier process", () => {
  const { cluster, node, health, receive } = scene({}, new SpacesCluster({ nodes: 3 }));
  const solo = cluster.create("solo", [1]);
  cluster.putIn(solo, "key", "value");
  receive(2, { truncated: [7], alarms: [{ ...alarm("ROLLBACK", 1), cause: "log_incomplete" }] });
  expect(node.inspect(solo).floor).toBeNull();
  receive(2, { truncated: [1] });
  cluster.advance(10 * cluster.limits.electionTimeoutMs);
  expect(node.ledGroups).not.toContain(solo);
  expect(health.status().alarms[0].message).toMatch(/in space solo .* has no other voter/);
});

test("P18 the evidence of a peer gives no floor to a space that is created after the refill", () => {
  const { cluster, node, receive } = scene({}, new SpacesCluster({ nodes: 3 }));
  receive(2, { truncated: [1] });
  cluster.until(() => node.inspect(0).floor === null);
  cluster.settle();
  const later = cluster.create("later", [1, 2, 3]);
  cluster.putIn(later, "key", "value");
  receive(2, { truncated: [1], logs: [[later, 0, node.inspect(later).log.lastIndex + 1]] });
  expect(node.inspect(later).floor).toBeNull();
});

test("P18 a quarantined old copy does not lead a space of which it is the only voter", () => {
  const { cluster, node, receive } = scene({}, new SpacesCluster({ nodes: 3 }));
  const solo = cluster.create("solo", [1]);
  cluster.putIn(solo, "key", "value");
  receive(2, { rolledBack: [[1, 9]] });
  cluster.advance(3 * cluster.limits.electionTimeoutMs);
  expect(node.ledGroups).not.toContain(solo);
});

test("a rollback quarantines only the named process, and a recorded quarantine applies at once", () => {
  const { saved, receive } = scene();
  expect(receive(2, { rolledBack: [[7, 9]] })).toEqual([]);
  expect(receive(4, { rolledBack: [[1, 9]] })).toEqual([]);
  expect(receive(2, { rolledBack: [[1, 9]] }, 99)).toEqual([]);
  expect([receive(2, { rolledBack: [[1, 9]] }), saved]).toMatchObject([["ROLLBACK 1"], [{ boot: 9 }]]);
  const { health, transport } = scene({ quarantine: saved[0] });
  expect([health.outOfService?.kind, transport.isQuarantined]).toEqual(["ROLLBACK", true]);
});

test("a node reports the rollback of a peer, and never repeats the alarms of its peers", () => {
  const { cluster, receive, nextReport } = scene();
  receive(3, { alarms: [alarm("NOSPACE", 3)] });
  receive(2, { logs: [[team, 0, 9]] });
  cluster.advance(10);
  receive(2, { process: 21, boot: 4, logs: [[team, 8, 8]] });
  expect(nextReport()).toMatchObject({ alarms: [{ kind: "ROLLBACK", node: 2 }], rolledBack: [[21, 5]] });
  expect(receive(2, { process: 21, boot: 4, logs: [[team, 8, 9]] })).toEqual(["NOSPACE 3"]);
});

test("the limits of a peer apply at the leader until that peer is down", () => {
  const { health, transport, receive, nextReport } = scene({ readMemoryLimit: () => 1e9 });
  const limits = () => {
    nextReport();
    return [
      ...[0, team].map((group) => health.blocking(group, encoded(put("key")))?.kind),
      health.roomOf(0).historyBytesMax,
    ];
  };
  receive(3, { historyBytesMax: 2e6 });
  for (const kind of ["NOSPACE", "NOMEMORY"]) {
    receive(2, { alarms: [alarm(kind, 2)], historyBytesMax: 1e6 });
    expect(limits()).toEqual([kind, undefined, 1e6]);
    transport.onReporterDown(2);
    expect(limits()).toEqual([undefined, undefined, 2e6]);
  }
});

test("a burst of writes raises the disk alarm before the next report", () => {
  let free = 1e10;
  const { cluster, health } = scene({ freeBytes: () => free });
  free = 0;
  for (const index of [126, 127]) health.onApplied(0, { index, payload: new Uint8Array(256 * 1024) });
  expect(alarmsOf(cluster, 1)).toEqual(["NOSPACE 1"]);
});

test("a report covers only the entries that are both committed and on this node's disk", () => {
  for (const delay of ["disk", "quorum"]) {
    const { cluster, node, nextReport } = scene();
    const { log } = node.inspect(0);
    const before = log.lastIndex;
    if (delay === "disk") cluster.disk(1).autoComplete = false;
    else for (const id of [2, 3]) cluster.network.block(id, 1);
    cluster.put(node, "key", "value");
    expect(nextReport().logs[0]).toEqual([0, before, before, 0, 0]);
    expect(delay === "disk" ? log.commitIndex : log.stableIndex).toBe(before + 1);
  }
});

test("P19 a report has the epochs of a log, and the commits of an earlier epoch raise no floor", () => {
  const epoch = 2e15;
  const cluster = new PolicyCluster();
  const route = { group: 0, from: 2, to: 1, directory: 2 };
  cluster.transports
    .get(1)
    .onMessage({ kind: "HeartbeatResponse", ...route, term: epoch, round: 0, session: 0, boot: 1 });
  cluster.until(() => cluster.node(1).inspect(0).log.committed.term > epoch);
  cluster.settle();
  const { node, receive, nextReport } = scene({}, cluster);
  const { lastIndex } = node.inspect(0).log;
  expect(nextReport().logs[0]).toEqual([0, lastIndex, lastIndex, epoch, epoch]);
  receive(2, { truncated: [1], logs: [[0, 0, lastIndex + 50, 0, 0]] });
  expect(node.inspect(0).floor).toMatchObject({ term: Infinity, index: 0 });
});

test("while large work runs near the limit, garbage is collected long before the next report", () => {
  const process = { resident: 8e8, collections: 0 };
  const { cluster, health, nextReport } = scene({
    readMemoryLimit: () => 1e9,
    residentBytes: () => process.resident,
    collectGarbage() {
      process.resident = 8e8;
      process.collections++;
    },
  });
  health.onWork({ usedBytes: 2e7, peakBytes: 2e7 });
  nextReport();
  const collections = [9.5e8, 11e8].map((resident) => {
    Object.assign(process, { resident, collections: 0 });
    cluster.advance(50);
    return process.collections;
  });
  expect(collections).toEqual([0, 1]);
});

test("a follower that installs snapshots collects garbage only after it has released a notable part of its memory", () => {
  const cluster = new TestCluster({ nodes: 3 });
  const [leader, follower] = [cluster.leader(), cluster.follower()];
  const write = (key: string, value: string): void => {
    const written = cluster.put(leader, key, value);
    cluster.until(() => written.end !== null);
  };
  const catchUp = (): void => cluster.until(() => follower.storeOf(0).revision === leader.storeOf(0).revision);
  write("large", "v".repeat(400_000));
  catchUp();
  let collections = 0;
  monitor(cluster, follower.id, { residentBytes: () => 32e6, collectGarbage: () => collections++ });
  const counts = Array.from({ length: 6 }, () => {
    cluster.isolate(follower.id);
    cluster.advance(5000);
    write("small", "v");
    leader.compactLog(0);
    cluster.until(() => leader.status(0).first_index > follower.status(0).last_index + 1);
    cluster.network.heal();
    catchUp();
    cluster.settle();
    return collections;
  });
  expect(counts).toEqual([0, 0, 1, 1, 1, 2]);
});
