/** Nodes whose stored configuration is older than the cluster's. */
import { expect, test } from "bun:test";
import { ProaError } from "../../src/lib/errors.ts";
import { selfOf } from "../../src/server/addresses.ts";
import type { NodeSettings } from "../../src/server/settings.ts";
import { TestCluster } from "../store/groups/cluster.ts";
import { withCluster } from "../cluster/process_cluster.ts";

test("a node that was down while the current leader was added finds that leader", () =>
  withCluster(async (cluster) => {
    const must = async (line: string): Promise<void> => {
      expect(await cluster.proa(line.split(" "))).toMatchObject({ status: 0 });
    };
    const absent = ((await cluster.leader()) % 3) + 1;
    await cluster.kill(absent);
    await cluster.reserve(4);
    await must(`cluster add 4 ${cluster.addresses(4).join(" ")} --learner`);
    cluster.start(4);
    await must("cluster promote 4");
    await must("leader transfer --to 4");
    cluster.start(absent);
    await cluster.caughtUp();
  }));

test("a joining node takes its address from the cluster until its own log lists it", () => {
  const node = new TestCluster({ nodes: 1 }).node(1);
  const settings = (servers: readonly object[]) => ({ id: 2, servers: [], joined: servers }) as unknown as NodeSettings;
  const own = { id: 2, replicate: "127.0.0.1:4002", service: "127.0.0.1:5002" };
  expect(selfOf(node, settings([own])).service.port).toBe(5002);
  expect(() => selfOf(node, settings([]))).toThrow(ProaError);
});
