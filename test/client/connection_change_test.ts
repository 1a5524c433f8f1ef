/** When a client reports that it has lost the cluster, and regained it. All times are virtual. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { transferLeader } from "../../src/sim/faults/leadership_faults.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";

type Fault = (scene: Scene) => unknown;

/** The reports of a client that watches a key while `fault` lasts for half a minute, and after the repair. */
async function reportsDuring(fault: Fault, repair: Fault = () => undefined): Promise<readonly (string | null)[][]> {
  const reports: (string | null)[][] = [[], []];
  await inVirtualTime(async (scene) => {
    let phase = 0;
    using client = connect({
      endpoints: scene.cluster.nodes.map(({ endpoint }) => endpoint),
      onConnectionChange: (error) => reports[phase]?.push(error?.code ?? null),
    });
    const change = client.watch({ key: "k" }).next();
    await scene.world.sleep(1000);
    await fault(scene);
    await scene.world.sleep(30_000);
    phase = 1;
    await repair(scene);
    await scene.client.put("k", "v");
    await change;
  });
  return reports;
}

const onAll =
  (action: "kill" | "start" | "pause" | "resume"): Fault =>
  ({ cluster }) =>
    cluster.ids.forEach((id) => cluster[action](id));

test("a client reports an outage once, and its end once", async () => {
  expect(await reportsDuring(onAll("kill"), onAll("start"))).toEqual([["UNREACHABLE"], [null]]);
  expect(await reportsDuring(onAll("pause"), onAll("resume"))).toEqual([["UNREACHABLE"], [null]]);
});

test("a watch on a node without a majority reports an outage", async () => {
  const split: Fault = ({ cluster, leader, follower }) => [leader, follower].map(({ id }) => cluster.isolate(id));
  expect(await reportsDuring(split, ({ cluster }) => cluster.heal())).toEqual([["NO_LEADER"], [null]]);
});

test("a client reports nothing when the leader changes, crashes, freezes or is cut off", async () => {
  const faults: Fault[] = [
    ({ leader, follower }) => transferLeader(leader, follower.id),
    ({ cluster, leader }) => cluster.kill(leader.id),
    ({ cluster, leader }) => cluster.pause(leader.id),
    ({ cluster, leader }) => cluster.isolate(leader.id),
  ];
  for (const fault of faults) expect(await reportsDuring(fault)).toEqual([[], []]);
});
