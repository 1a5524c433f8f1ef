/** A cluster of one node, in virtual time. */
import { expect, test } from "bun:test";
import { defaultLimits } from "../../src/store/groups/mod.ts";
import { drawWholePlan } from "../../src/sim/whole/plan.ts";
import { WholeCluster } from "../../src/sim/whole/world/whole_cluster.ts";
import { runInVirtualTime } from "../../src/sim/whole/world/virtual_time.ts";

test("the only voter leads within one election timeout of a restart", async () => {
  const plan = drawWholePlan(1, { nodes: 1, faults: [] });
  const cluster = new WholeCluster({ ...plan, limits: defaultLimits, delayMs: 2, writeMs: 1, turnMs: 0 }, null);
  let leadsInTime = false;
  await runInVirtualTime(cluster, async () => {
    const [host] = cluster.hosts;
    cluster.start();
    await cluster.until(() => host.node?.view(0).ready === true, 10_000);
    cluster.kill(host);
    await cluster.until(() => host.isUp, 10_000);
    leadsInTime = await cluster.until(
      () => host.node?.view(0).role === "leader",
      defaultLimits.electionTimeoutMs - 100,
    );
  });
  expect([cluster.failure, leadsInTime]).toEqual([null, true]);
});
