/** Whether the cluster is healthy, in the words of the dashboard. */
import { describe, expect, test } from "bun:test";
import { silenced, viewOf } from "../../src/ui/page/cluster_view.ts";
import type { Sample } from "../../src/ui/page/shapes.ts";
import { cut, leader, peer, sample, status } from "./samples.ts";
import type { HealthStatus } from "../../src/lib/alarms.ts";

const said = (seen: Sample, silentSince?: (id: number) => number | null): string => {
  const { level, verdict, sentence } = viewOf(seen, silentSince).health;
  return `${level} | ${verdict} | ${sentence}`;
};

describe("health", () => {
  test("of three nodes that all answer", () => {
    const seen = sample([status(1), leader([peer(1), peer(3)]), status(3)]);
    expect(said(seen)).toBe("ok | Healthy | Node 2 leads. One node can fail and it keeps working.");
  });

  test("with one that does not answer, and since when", () => {
    const seen = sample([status(1), leader([peer(1), peer(3, { active: false })]), null]);
    expect(said(seen, () => seen.at - 134_000)).toBe(
      "warn | Working, none to spare | Node 2 leads. Node 3 has not answered for 2 min 14 s. If another node fails, writes stop.",
    );
  });

  test("with a leader of an older term that is cut off", () => {
    const stale = leader([peer(1), peer(3)], { last_index: 1044 });
    const newer = { term: 8, vote: 1, leader: 1 };
    const peers = [peer(2, { active: false }), peer(3)];
    const seen = sample([status(1, { ...newer, role: "leader", peers }), stale, status(3, newer)]);
    expect(said(seen)).toContain(
      "Node 1 leads. Node 2 is cut off: it still acts as leader of term 7, and can't commit.",
    );
    const { nodes, leader: leads } = viewOf(seen);
    expect([leads, nodes.map(({ state }) => state)]).toEqual([1, ["leader", "stale", "follower"]]);
  });

  test("with some that are cut off and others that are gone", () => {
    const gone = { active: false };
    const peers = [peer(1, gone), peer(3), peer(4), peer(5, gone)];
    const members = { voters: [1, 2, 3, 4, 5], outgoing: [], learners: [] };
    const seen = sample([status(1), leader(peers, { members }), status(3), status(4), null]);
    expect(said(seen)).toContain(
      "Node 2 leads. Node 1 is cut off: it answers, but the leader does not hear it. Node 5 has not answered. If",
    );
  });

  test("of nodes that have stopped to answer is what they last said no longer", () => {
    const { nodes, leader: leads, up } = silenced(viewOf(sample([status(1), leader([peer(1), peer(3)]), null])));
    expect([leads, up, nodes.map(({ state }) => state)]).toEqual([null, 0, ["gone", "gone", "gone"]]);
  });

  test("without a majority that answers", () => {
    const seen = sample([status(1, { role: "preCandidate", leader: null }), null, null]);
    expect(said(seen)).toBe(
      "bad | Stopped: no quorum | 1 of 3 nodes answers, 2 are needed. Nothing can be written or safely read. Start node 2 or 3.",
    );
  });

  test("during an election", () => {
    const seen = sample([status(1, { role: "candidate", term: 8, leader: null }), null, status(3, { leader: null })]);
    expect(said(seen)).toContain(
      "warn | Electing a leader | Node 1 wants to lead and needs 2 of 3 votes. Writes wait.",
    );
  });

  test("where all answer and none can win", () => {
    const links = [cut(1, 2), cut(2, 1), cut(1, 3), cut(3, 1), cut(2, 3), cut(3, 2)];
    const nodes = [1, 2, 3].map((id) => ({ id, state: "running" as const }));
    const seen = sample(
      [1, 2, 3].map((id) => status(id, { role: "preCandidate", leader: null })),
      { demo: { links, nodes } },
    );
    expect(said(seen)).toContain("bad | Stopped: cut apart |");
  });

  test("of a single node", () => {
    const members = { voters: [1], outgoing: [], learners: [] };
    const seen = sample([status(1, { role: "leader", leader: 1, members })]);
    expect(said(seen)).toContain("ok | Working | Node 1 leads, alone.");
  });
});

test("a link says in which direction it is broken", () => {
  const demo = {
    links: [cut(1, 2), { ...cut(2, 3), cut: false, delay_ms: 50 }, { ...cut(3, 2), cut: false, delay_ms: 50 }],
    nodes: [],
  };
  const { links } = viewOf(sample([status(1), leader([peer(1), peer(3)]), status(3)], { demo }));
  expect(links.map(({ a, b, fault }) => `${a}-${b} ${fault}`)).toEqual(["1-2 1→2 ✕ cut", "1-3 ", "2-3 +50 ms"]);
});

test("alarms and unavailable spaces change the verdict", () => {
  const healthWith = (health: HealthStatus) =>
    viewOf(sample([status(1), leader([peer(1), peer(3)], { health }), status(3)])).health;
  const alarms = [{ kind: "NOSPACE", node: 3, message: "node 3 is low on disk space" }] as const;
  expect(healthWith({ alarms, unavailable_spaces: [] })).toEqual({
    level: "bad",
    verdict: "Read-only",
    sentence: "Alarm NOSPACE: node 3 is low on disk space.",
  });
  expect(healthWith({ alarms: [], unavailable_spaces: ["app"] })).toEqual({
    level: "warn",
    verdict: "Degraded",
    sentence: "Space app has no leader.",
  });
});
