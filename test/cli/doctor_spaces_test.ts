/** The doctor's findings about spaces. */
import { expect, test } from "bun:test";
import { quorumFindings } from "../../src/doctor/checks/quorum.ts";
import { spaceFindings } from "../../src/doctor/checks/spaces.ts";
import { clusterView } from "../../src/api/cluster_view.ts";
import { collect } from "../../src/doctor/collect.ts";
import * as samples from "../ui/samples.ts";
import { hintText } from "../../src/lib/errors.ts";

const healthy = { leader: 1, voters: [1, 2, 3], wanted_voters: null, bytes: 10, quota_bytes: null };
const space = (name: string, more = {}) => ({ name, ...healthy, ...more });
const leader = { members: { voters: [1, 2, 3] } };

function said(...spaces: readonly ReturnType<typeof space>[]): readonly string[] {
  const unavailable_spaces = spaces.flatMap(({ name, leader }) => (leader === null ? name : []));
  const view = { ...clusterView({ reports: [], silent: [] }), unavailable_spaces };
  return spaceFindings({ spaces, leader, reports: [], view }).map(({ severity, check, message, command }) =>
    [severity, check, message, hintText(command)].join(" | "),
  );
}

test("spaces with a leader and free quota produce no findings", () => {
  expect(said(space("default"), space("a", { quota_bytes: 100 }), space("b", { bytes: 0 }))).toEqual([]);
});

test("leaderless spaces share one finding, and each nearly full space gets its own", () => {
  const unled = ["a", "b", "c", "d", "e", "f", "g"].map((name) => space(name, { leader: null, bytes: null }));
  expect(said(space("default"), ...unled, space("full", { bytes: 1000, quota_bytes: 1024 }))).toEqual([
    "critical | spaces | spaces a, b, c, d, e and 2 more have no leader: too few voters can reach each other | proa cluster status --space a",
    "warning | quota | the space full uses 97% of its quota of 1 KiB: puts are rejected when it is full | proa space set full --quota 2048",
  ]);
});

test("the suggested quota leaves room in a space that is far above its quota", () => {
  expect(said(space("full", { bytes: 2768, quota_bytes: 1024 }))).toEqual([expect.stringMatching(/--quota 5536$/)]);
});

test("a space that lacks one of its voters gets a warning", () => {
  const listed = (voters: readonly number[]) => ({ voters, wanted_voters: [2] });
  expect(said(space("a", { voters: [1, 2] }), space("b", listed([2])), space("c", listed([1])))).toEqual([
    "warning | spaces | node 3 does not vote in the space a yet: stop no other voter until it does | proa cluster status --space a",
    "warning | spaces | node 2 does not vote in the space c yet: stop no other voter until it does | proa cluster status --space c",
  ]);
  expect(said(space("a", { voters: [1] }))[0]).toContain(
    "nodes 2 and 3 do not vote in the space a yet: stop no other voter until they do",
  );
});

const stalled = { health: { stalled_disks: [{ node: 3, stalled_ms: 9000 }] } };

test("a stalled disk is named as the cause for the spaces in which its node votes", () => {
  const spaces = [space("pair", { voters: [2, 3], leader: null }), space("other", { voters: [1, 2], leader: null })];
  const view = { unavailable_spaces: ["pair", "other"], alarms: [] };
  expect(
    spaceFindings({ spaces, view, leader: { ...leader, ...stalled }, reports: [stalled] }).map(
      ({ message }) => message,
    ),
  ).toEqual([
    "space pair has no leader: too few voters work, and the disk of node 3 is stalled",
    "space other has no leader: too few voters can reach each other",
  ]);
});

test("a failed learner is reported with the spaces in which it votes", () => {
  const view = { nodes: [{ id: 3, state: "stalled" }], voters: 3, leader: 1 };
  const messageFor = (...spaces): string =>
    quorumFindings({ view, spaces, reports: [stalled], silent: [], spare: 1 })[0].message;
  expect(messageFor(space("a", { voters: [1] }))).toStartWith("node 3, which does not vote, runs");
  expect(messageFor(space("solo", { voters: [3] }))).toStartWith("node 3, which votes only in the space solo, runs");
});

test("a voter that is demoted after the survey is not missed in the spaces", async () => {
  const members = { voters: [1, 2, 3], outgoing: [], learners: [4], retired: [] };
  const spaces = ["default", "a"].map((name, id) => space(name, { id, voters: [2, 3, 4] }));
  const health = { alarms: [], unavailable_spaces: [] };
  const collected = await collect({
    deadline: 0,
    survey: async () => ({ reports: [samples.leader([], { members, health })], silent: [] }),
    get: async (_, route) => (route === "GET /v1/spaces" ? { spaces } : null),
  });
  expect([collected.spaces.length, spaceFindings(collected)]).toEqual([1, []]);
});
