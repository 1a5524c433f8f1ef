/** The doctor's findings about spaces. */
import { expect, test } from "bun:test";
import { spaceFindings } from "../../src/doctor/checks/spaces.ts";
import { clusterView } from "../../src/api/cluster_view.ts";

const healthy = { leader: 1, voters: [1, 2, 3], wanted_voters: null, bytes: 10, quota_bytes: null };
const space = (name: string, more = {}) => ({ name, ...healthy, ...more });
const leader = { members: { voters: [1, 2, 3] } };

const said = (...spaces: readonly ReturnType<typeof space>[]): readonly string[] =>
  spaceFindings({ spaces, leader, view: clusterView({ reports: [], silent: [] }) }).map(
    ({ severity, check, message, command }) => [severity, check, message, command].join(" | "),
  );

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
