/** Many watchers of a large value on a node with little memory. They are slowed down, and none is cancelled or dropped. */
import { expect, test } from "bun:test";
import { connect } from "../../../src/mod.ts";
import { startEtcdServer } from "../../../src/protocols/etcd/mod.ts";
import { type TestNode, withSingleNode } from "../../cluster/single_node.ts";
import { listen, serve } from "../../helpers/runtime.ts";
import { until } from "../../helpers/until.ts";
import { bytes, EtcdClient, withEtcdCluster } from "./etcd_cluster.ts";
import { createRequest } from "./more_calls.ts";

const value = new Uint8Array(250_000).fill(0x76);
const watchers = 24;
/** The node may hold 4 MiB of output, which is a third of what its watchers receive. */
const limits = { workBytesMax: 4 * 2 ** 20 };

/** Resolves to the size of the value and the previous value in the first event from revision 3 on. */
type Watcher = (node: TestNode, etcdPort: number) => Promise<number>;

async function etcdEventBytes(client: EtcdClient): Promise<number> {
  const stream = client.stream("Watch/Watch");
  stream.send(createRequest({ key: bytes("k"), start_revision: 3, prev_kv: true }));
  await stream.next();
  const [event] = (await stream.next()).events;
  return (event?.kv?.value.length ?? 0) + (event?.prev_kv?.value.length ?? 0);
}

const protocols: Record<"etcd" | "library" | "http", Watcher> = {
  async etcd(_, port) {
    const client = await EtcdClient.connect(port);
    return etcdEventBytes(client).finally(() => client.close());
  },
  async http({ url }) {
    let text = "";
    for await (const chunk of (await fetch(`${url}/v1/watch?key=k&from=3&previous=true`)).body ?? [])
      if ((text += Buffer.from(chunk).toString()).endsWith("}\n\n")) break;
    const [{ value: now, previous }] = JSON.parse(text.slice(text.indexOf("data: ") + 6)).events;
    return now.length + previous.value.length;
  },
  async library({ endpoint }) {
    using client = connect({ endpoints: [endpoint] });
    const [event] = (await client.watch({ key: "k" }, { from: 3, previous: true }).next()).value?.events ?? [];
    return (event?.now?.value.length ?? 0) + (event?.previous?.value.length ?? 0);
  },
};

test.each([
  ["waiting etcd watchers", protocols.etcd],
  ["resuming etcd watchers", protocols.etcd],
  ["waiting HTTP watchers", protocols.http],
  ["resuming HTTP watchers", protocols.http],
  ["waiting library watchers", protocols.library],
  ["resuming library watchers", protocols.library],
])("%s all receive a large event, without a reconnect", (title, watch) => {
  const [state] = title.split(" ");
  const logged: string[] = [];
  return withSingleNode({ limits, logger: { log: (_, event) => logged.push(event) } }, async (node) => {
    const { context, connectionLimit } = node.service;
    const listener = { hostname: "127.0.0.1", port: 0, address: "127.0.0.1:2379", allowedHosts: [], connectionLimit };
    const server = await startEtcdServer({ ...listener, service: context, runtime: { serve, listen } });
    await node.client.put("k", value);
    if (state === "resuming") await node.client.put("k", value);
    // Another client takes up the room, and reads too fast to count as stalled.
    let sent = 0;
    const backlog = {
      get sentBytes() {
        return sent++;
      },
      destroy: () => logged.push("destroyed"),
    };
    context.output.update(backlog, (7 / 16) * limits.workBytesMax);
    let received = 0;
    const sizes = Array.from({ length: watchers }, () => watch(node, server.port).finally(() => received++));
    if (state === "waiting") {
      await until(() => context.watches.count === watchers);
      await node.client.put("k", value);
    }
    await until(() => context.memory.waitingCount >= watchers || received > 0);
    expect(received).toBe(0);
    context.output.update(backlog, 0);
    expect(await Promise.all(sizes)).toEqual(Array(watchers).fill(2 * value.length));
    expect(logged).toEqual([]);
    await server.stop();
  });
});

test("an etcd watch outlasts an overload of the node's reads", () =>
  withEtcdCluster(async (client, { world, follower, client: writer }) => {
    for (let i = 0; i < 2; i++) await writer.put("k", new Uint8Array(1_048_576));
    await until(() => follower.node.view(0).revision === 3);
    const { memory } = follower.service.context;
    const others = [1, 1 / 16, 1 / 16].map((share) => {
      const other = memory.open({ owner: "user ada", connection: {}, kind: "call" });
      other.add(share * memory.bytesMax); // small work has a share of its own
      world.timeline.after(70_000, () => other.close()); // later than any timeout
      return other;
    });
    const clients = await Promise.all(Array.from({ length: 12 }, () => client.withMetadata({})));
    expect(await Promise.all(clients.map(etcdEventBytes))).toEqual(Array(12).fill(2 * 1_048_576));
    expect(others[0].isClosed).toBe(true);
  }));
