/** A single node with an etcd port and the limits of a small container, scaled down. */
import type { Client } from "../../src/connect.ts";
import { startEtcdServer } from "../../src/protocols/etcd/mod.ts";
import { type TestNode, withSingleNode } from "../cluster/single_node.ts";
import { listen, serve } from "../helpers/runtime.ts";
import { until } from "../helpers/until.ts";
import { EtcdClient } from "../protocols/etcd/etcd_cluster.ts";

const smallLimits = { workBytesMax: 8 * 2 ** 20, readBytesMax: 2 * 2 ** 20, rangeResponseBytesMax: 2 ** 20 };

export const value = "v".repeat(100_000);
/** With their values, these keys take twice the limit of a read, and four times that of an assembled response. */
export const keys = Array.from({ length: 40 }, (_, at) => `k${at + 10}`);

export type SmallNode = TestNode & { readonly client: Client; readonly etcd: EtcdClient };

/** Stores {@link keys}, and checks afterwards that all memory was returned. */
export function withSmallNode(body: (node: SmallNode) => Promise<void>, limits = smallLimits): Promise<void> {
  return withSingleNode({ limits }, async (node) => {
    const { context, connectionLimit } = node.service;
    const listener = { hostname: "127.0.0.1", port: 0, address: "127.0.0.1:2379", allowedHosts: [], connectionLimit };
    const server = await startEtcdServer({ ...listener, service: context, runtime: { serve, listen } });
    const etcd = await EtcdClient.connect(server.port);
    try {
      await Promise.all(keys.map((key) => node.client.put(key, value)));
      await body({ ...node, etcd });
      await until("all memory is returned", () => context.memory.usedBytes + context.memory.waitingCount === 0);
    } finally {
      etcd.close();
      await server.stop();
    }
  });
}
