/** Where a node finds its own addresses. */
import { expect, test } from "bun:test";
import { ProaError } from "../../src/lib/errors.ts";
import { selfOf } from "../../src/server/addresses.ts";
import type { NodeSettings } from "../../src/server/settings.ts";
import { TestCluster } from "../store/groups/cluster.ts";

test("a joining node takes its address from the cluster until its own log lists it", () => {
  const node = new TestCluster({ nodes: 1 }).node(1);
  const settings = (servers: readonly object[]) => ({ id: 2, servers: [], joined: servers }) as unknown as NodeSettings;
  const own = { id: 2, replicate: "127.0.0.1:4002", service: "127.0.0.1:5002" };
  expect(selfOf(node, settings([own])).service.port).toBe(5002);
  expect(() => selfOf(node, settings([]))).toThrow(ProaError);
});
