/** Which cluster a client with three voters and a standby as endpoints uses after a recovery. */
import { expect, test } from "bun:test";
import { ClusterChoice } from "../../src/client/cluster_choice.ts";

const old = { cluster_id: "old", lineage: "ours" };
const recovered = { cluster_id: "new", lineage: "ours", recovered_from: ["old"] };

function scene(first = { a: old, b: old, c: old, d: old }) {
  const choice = new ClusterChoice(["a", "b", "c", "d"]);
  let now = 0;
  const respond = (reports): string => {
    for (const [endpoint, report] of Object.entries(reports)) choice.record(endpoint, report);
    choice.choose();
    return ["old", "new", "other"].find((id) => choice.isChosen({ cluster_id: id }));
  };
  const failFor = (ms: number): string => {
    choice.onFailed({ startedAt: now, now: (now += ms) });
    return respond({});
  };
  respond(first);
  choice.onServed();
  return { choice, respond, failFor };
}

test("a client follows a recovery once its cluster has failed for longer than an election, and does not return", () => {
  for (const endpoint of ["d", "listed"]) {
    const { choice, respond, failFor } = scene();
    expect([respond({ [endpoint]: recovered }), failFor(2000), failFor(1000)]).toEqual(["old", "old", "new"]);
    expect([respond({ a: old, b: old, c: old }), failFor(60_000)]).toEqual(["new", "new"]);
    expect(choice.failureOf("a")?.cause).toBe("other_cluster");
  }
});

test("clusters with the same id and different lineages are not mixed", () => {
  const twin = { ...old, lineage: "theirs" };
  const { choice, respond } = scene({ a: old, b: old, c: old, d: twin });
  respond({ d: { cluster_id: "old" } }); // as in headers without a lineage
  expect([choice.failureOf("a"), choice.failureOf("d")?.cause]).toEqual([null, "other_cluster"]);
  expect(choice.failureOf("listed", twin)?.cause).toBe("other_cluster");
  expect(() => scene({ a: old, b: twin })).toThrow("different clusters");
});

test("a client moves to a cluster with the same id that has replaced its only node", () => {
  const { choice, respond } = scene({ a: old });
  respond({ a: { ...old, lineage: "theirs" } });
  expect(choice.identity.lineage).toBe("theirs");
});

test("a client that began in a recovered cluster does not move to the returning site", () => {
  expect(scene({ d: recovered }).respond({ a: old, b: old, c: old })).toBe("new");
});

test("after a recovery, the endpoints of the lost site can lead to a restore, but not to an unrelated cluster", () => {
  const outcomes = ["theirs", "ours"].map((lineage) => {
    const { respond, failFor } = scene();
    respond({ d: recovered });
    failFor(3000);
    const other = { cluster_id: "other", lineage };
    return respond({ a: other, b: other, c: other });
  });
  expect(outcomes).toEqual(["new", "other"]);
});

test("a client follows no restore, no unrelated recovery, and neither of two recoveries", () => {
  for (const reports of [
    { d: { cluster_id: "new", lineage: "ours" } },
    { d: { ...recovered, recovered_from: ["other"] } },
    { d: { ...recovered, lineage: "theirs" } },
    { c: { ...recovered, cluster_id: "other" }, d: recovered },
  ]) {
    const { respond, failFor } = scene();
    expect([reports, respond(reports), failFor(60_000)]).toEqual([reports, "old", "old"]);
  }
});

test("a client does not follow a recovery beside which its cluster has served", () => {
  const { choice, respond, failFor } = scene();
  respond({ d: recovered });
  choice.onServed();
  expect([respond({ d: recovered }), failFor(60_000)]).toEqual(["old", "old"]);
});
