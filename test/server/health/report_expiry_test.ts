/** The health report of a peer expires when the peer is silent, and not because this node was paused. */
import { expect, test } from "bun:test";
import { PolicyCluster, put, rules, team } from "../../service/policy_cluster.ts";
import { alarmsOf, monitor } from "./monitored_cluster.ts";

/** Three nodes that exchange health reports. The disk of node `fullDisk` has no room. */
function monitoredCluster(fullDisk?: number): PolicyCluster {
  const cluster = new PolicyCluster();
  for (const { id } of cluster.nodes) monitor(cluster, id, { freeBytes: () => (id === fullDisk ? 0 : 1e10) });
  cluster.advance(1500);
  return cluster;
}

/** Pauses node 3 for a minute. It resumes before the next report of node 2 arrives. */
function pauseNode3(cluster: PolicyCluster): void {
  cluster.pause(3);
  cluster.network.block(2, 3);
  cluster.advance(60_000);
  cluster.resume(3);
  cluster.network.unblock(2, 3);
}

test("a node that knows of a newer policy does not use its own after a pause", async () => {
  const cluster = monitoredCluster();
  await cluster.endOf(cluster.writeAs("ada", team, put("ada/a")));
  cluster.advance(500);
  cluster.network.block(1, 3);
  cluster.network.block(3, 1);
  await cluster.endOf(cluster.writeAs("root", 0, rules({ kind: "takeRole", name: "ada", role: "ada" })));
  cluster.advance(5000);
  const read = () => cluster.endOf(cluster.readAs("ada", 3, team, "ada/a", "linearizable"));
  expect(await read()).toBe("NO_LEADER");
  pauseNode3(cluster);
  expect(await read()).toBe("NO_LEADER");
});

test("the alarm of a peer outlasts a pause of this node, and expires when the peer is silent", () => {
  const cluster = monitoredCluster(2);
  expect(alarmsOf(cluster, 3)).toEqual(["NOSPACE 2"]);
  pauseNode3(cluster);
  expect(alarmsOf(cluster, 3)).toEqual(["NOSPACE 2"]);
  cluster.network.block(2, 3);
  cluster.advance(6000);
  expect(alarmsOf(cluster, 3)).toEqual([]);
});
