/** The cluster view: how the nodes' reports are merged and displayed. */
import { describe, expect, test } from "bun:test";
import type { ClusterView, NodeRow } from "../../src/api/cluster_view.ts";
import { clusterView, hasQuorumSupport, leaderOf, toleratedFailures } from "../../src/api/cluster_view.ts";
import { statusText } from "../../cli/commands/cluster/status.ts";
import type { NodeReport } from "../../src/api/node_status.ts";
import { peer, report } from "./reports.ts";

const plain = { paint: (_style: string, text: string): string => text };
const follower = (id: number, more: Partial<NodeReport> = {}): NodeReport =>
  report({ id, role: "follower", term: 8, leader: 3 }, more);
const leader = (more: Partial<NodeReport> = {}): NodeReport =>
  report({ id: 3, role: "leader", term: 8, leader: 3 }, { peers: [peer(1), peer(2)], ...more });

function view(
  reports: readonly NodeReport[],
  silent: readonly { endpoint: string; reason: string }[] = [],
): ClusterView {
  return clusterView({ reports, silent });
}

function row(picture: ClusterView, id: number): NodeRow | undefined {
  return picture.nodes.find((node) => node.id === id);
}

test("a healthy cluster is displayed as documented", () => {
  const behind = peer(2, { match: 990, lag: 52, rtt_ms: 0.42 });
  const picture = view([
    follower(1),
    follower(2, { applied_index: 990 }),
    leader({ peers: [peer(1, { rtt_ms: 0.3 }), behind] }),
  ]);
  expect(statusText(picture, plain)).toBe(
    [
      "CLUSTER demo   term 8   leader 3   quorum 2/3   healthy",
      "NODE  ROLE      CLIENT          MATCH  APPLIED  LAG  RTT    STATE",
      "1     follower  127.0.0.1:5001   1042     1042    0  0.3ms  ok",
      "2     follower  127.0.0.1:5002    990      990   52  0.4ms  catching up",
      "3     leader    127.0.0.1:5003   1042     1042    –  –      ok",
      "",
    ].join("\n"),
  );
});

test("a space whose hosts are all down has no quorum, although other nodes respond", () => {
  const elsewhere = follower(1, { role: "none", group: 7, members: { voters: [3], outgoing: [], learners: [] } });
  const picture = view([elsewhere], [{ endpoint: "127.0.0.1:5003", reason: "connection refused" }]);
  expect([picture.health, picture.leader, picture.voters_active, picture.problems]).toEqual([
    "no_quorum",
    null,
    0,
    ["node 3 does not respond at 127.0.0.1:5003: connection refused"],
  ]);
});

test("a missing node is reported and makes the cluster degraded", () => {
  const lost = leader({ peers: [peer(1, { active: false, match: 1000, lag: 42 }), peer(2)] });
  const picture = view([follower(2), lost], [{ endpoint: "127.0.0.1:5001", reason: "connection refused" }]);
  expect([picture.health, picture.voters_active, picture.problems]).toEqual([
    "degraded",
    2,
    ["node 1 does not respond at 127.0.0.1:5001: connection refused"],
  ]);
  expect(row(picture, 1)).toEqual({
    id: 1,
    role: null,
    term: null,
    service: "127.0.0.1:5001",
    match: 1000,
    applied: null,
    lag: 42,
    rtt_ms: 0.3,
    state: "unreachable",
    version: null,
  });
  expect(statusText(picture, plain)).toContain("\n! node 1 does not respond at 127.0.0.1:5001: connection refused\n");
});

describe("the count of active voters follows the rows", () => {
  const statesOf = ({ health, leader, voters_active, nodes }: ClusterView): unknown[] => [
    health,
    leader,
    voters_active,
    ...nodes.map(({ state }) => state),
  ];

  test("a voter that does not respond is not counted while the leader still lists it as active", () => {
    expect(statesOf(view([follower(2), leader()]))).toEqual(["degraded", 3, 2, "unreachable", "ok", "ok"]);
  });

  test("a leader whose followers have just crashed has no quorum", () => {
    const alone = leader({ peers: [peer(1, { silent_ms: 600 }), peer(2, { silent_ms: null })] });
    expect(statesOf(view([alone]))).toEqual(["no_quorum", 3, 1, "unreachable", "unreachable", "ok"]);
  });

  test("a new leader has no quorum with followers that never responded to it", () => {
    const peers = [1, 2].map((id) => peer(id, { match: 0, rtt_ms: null, state: "probe", silent_ms: 5 }));
    expect(view([leader({ peers })]).health).toBe("no_quorum");
  });

  test("followers that replicate behind closed client ports keep the quorum", () => {
    const picture = view([leader({ peers: [peer(1, { silent_ms: 50 }), peer(2, { silent_ms: 600 })] })]);
    expect(statesOf(picture)).toEqual(["degraded", 3, 2, "replicating", "unreachable", "ok"]);
  });

  test("a member that does not host the space yet is joining", () => {
    const picture = view([follower(1, { role: "none", group: 7 }), follower(2, { group: 7 }), leader({ group: 7 })]);
    expect(statesOf(picture)).toEqual(["degraded", 3, 2, "joining", "ok", "ok"]);
  });

  test("the metric of tolerated failures counts neither an unheard nor a corrupt voter", () => {
    const alarms = [{ kind: "CORRUPT", node: 1, message: "differs" }] as const;
    expect(toleratedFailures(leader())).toBe(1);
    expect(toleratedFailures(leader({ peers: [peer(1, { match: 0, rtt_ms: null }), peer(2)] }))).toBe(0);
    expect(toleratedFailures(leader({ health: { alarms, unavailable_spaces: [] } }))).toBe(0);
  });
});

test("a node that does not respond to the leader is cut off, regardless of the role it reports", () => {
  const alone = report(
    { id: 1, role: "leader", term: 7, leader: 1 },
    { peers: [peer(2, { active: false }), peer(3, { active: false })] },
  );
  const picture = view([alone, follower(2), leader({ peers: [peer(1, { active: false }), peer(2)] })]);
  expect([picture.leader, picture.term, picture.health]).toEqual([3, 8, "degraded"]);
  expect([row(picture, 1)?.role, row(picture, 1)?.state]).toEqual(["leader", "cut_off"]);
  expect(picture.problems).toEqual(["node 1 responds to clients but not to the leader"]);
});

test("a small lag is ok, while a large lag or probing counts as catching up", () => {
  const state = (more: Parameters<typeof peer>[1]): string | undefined =>
    row(view([follower(1), follower(2), leader({ peers: [peer(1), peer(2, more)] })]), 2)?.state;
  expect([state({ lag: 10 }), state({ lag: 11 }), state({ state: "probe" })]).toEqual([
    "ok",
    "catching_up",
    "catching_up",
  ]);
});

describe("a cluster without a leader", () => {
  const candidate = (id: number): NodeReport => report({ id, role: "candidate", term: 9, leader: null });

  test("reports no_leader when a majority responds", () => {
    const picture = view([candidate(1), candidate(2)]);
    expect([picture.health, picture.leader, picture.term, picture.voters_active]).toEqual(["no_leader", null, 9, 2]);
    expect(statusText(picture, plain).split("\n")[0]).toBe("CLUSTER demo   term 9   leader –   quorum 2/3   no leader");
    expect([row(picture, 1)?.match, row(picture, 1)?.lag]).toEqual([null, null]);
  });

  test("is described in words at a terminal, and keeps its short forms in a pipe", () => {
    const picture = view([report({ id: 1, role: "preCandidate", term: 9, leader: null })]);
    expect(statusText(picture, plain, [], true)).toMatch(/1 of 3 voters up, 2 needed[^]* pre-candidate /);
    expect(statusText(picture, plain, [], false)).toMatch(/quorum 2\/3[^]* preCandidate /);
  });

  test("reports no_quorum when one of three nodes responds", () => {
    expect(view([candidate(1)]).health).toBe("no_quorum");
  });

  test("a cluster is unreachable when no node responds", () => {
    const picture = view([], [{ endpoint: "h:1", reason: "connection refused" }]);
    expect([picture.health, picture.nodes, picture.cluster]).toEqual(["unreachable", [], null]);
  });
});

test("a leader that cannot reach a majority has no quorum", () => {
  const alone = leader({ peers: [peer(1, { active: false }), peer(2, { active: false })] });
  expect(view([follower(1), follower(2), alone]).health).toBe("no_quorum");
});

test("inconsistencies between nodes are reported", () => {
  const other = report({ id: 1, role: "leader", term: 8, leader: 1 });
  expect(view([other, leader()]).problems[0]).toBe("nodes 1 and 3 both lead in term 8");
  const stranger = follower(1, { cluster_id: "ffff" });
  const picture = view([stranger, follower(2), leader()]);
  expect([picture.health, picture.problems]).toEqual([
    "conflict",
    ["nodes 1 and 2 belong to different clusters", "nodes 1 and 3 belong to different clusters"],
  ]);
});

describe("the reported leader", () => {
  const old = report({ id: 1, role: "leader", term: 7, leader: 1 });

  test("is the leader of the highest term", () => {
    expect(leaderOf([old, leader()])?.node_id).toBe(3);
    expect(leaderOf([old])?.node_id).toBe(1);
    expect(leaderOf([follower(1)])).toBe(null);
  });

  test("is null once a majority is in a higher term", () => {
    expect(leaderOf([old, follower(2)])?.node_id).toBe(1);
    expect(leaderOf([old, follower(2), report({ id: 3, role: "candidate", term: 8, leader: null })])).toBe(null);
  });

  test("is confirmed when a majority, including the leader itself, reports it", () => {
    expect(hasQuorumSupport(leader(), [leader(), follower(2)])).toBe(true);
    expect(hasQuorumSupport(leader(), [leader()])).toBe(false);
    expect(hasQuorumSupport(leader(), [leader(), follower(1, { leader: null })])).toBe(false);
    expect(hasQuorumSupport(leader(), [leader(), follower(1, { term: 7 })])).toBe(false);
  });
});

test("reports nodes that cannot communicate because their transports or cluster keys differ", () => {
  const udp = { kind: "udp", key: null };
  const keyed = { kind: "tcp", key: "0123abcd" };
  const { problems, health } = view([follower(1, { transport: udp }), follower(2, { transport: keyed }), leader()]);
  expect(health).toBe("degraded");
  expect(problems.slice(0, 2)).toEqual([
    "nodes have different transports and cannot communicate: udp (1), tcp (2, 3); start all with the same --transport",
    "nodes have different cluster keys and cannot communicate: none (1, 3), 0123abcd (2); give all the same --cluster-key-file",
  ]);
  expect(view([follower(1), follower(2), leader()]).problems).toEqual([]);
});

test("a node that has the whole log but is still replaying it is catching up", () => {
  const picture = view([follower(1, { catching_up: true }), follower(2), leader()]);
  expect(picture.nodes.map(({ state }) => state)).toEqual(["catching_up", "ok", "ok"]);
});
