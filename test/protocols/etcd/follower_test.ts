/** A follower can lag behind the changes that were acknowledged. Its responses must include those changes. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { connectGrpc } from "../../cluster/virtual_network.ts";
import { rejection } from "../../helpers/errors.ts";
import { until } from "../../helpers/until.ts";
import { EtcdClient, text, withEtcdCluster } from "./etcd_cluster.ts";
import { opGet, opPut, put, range, txn, is } from "./kv_calls.ts";
import { post } from "./more_calls.ts";

async function snapshotOf(client: EtcdClient): Promise<string> {
  const stream = client.stream("Maintenance/Snapshot");
  stream.send({});
  for (let contents = ""; ;) {
    const { blob, remaining_bytes } = await stream.next();
    contents += text(blob);
    if (remaining_bytes === 0) return contents;
  }
}

test("a follower's snapshot includes the write that the follower acknowledged", () =>
  withEtcdCluster(async (client) => {
    for (let round = 0; round < 10; round++) {
      await put(client, "k", `value ${round}`);
      expect((await snapshotOf(client)).includes(`value ${round}`)).toBe(true);
    }
  }));

test("every node reports the latest revision of the users and roles", () =>
  withEtcdCluster(async (client, { clients }) => {
    for (let round = 0; round < 10; round++) {
      await post(client, "auth/role/add", { name: `role${round}` });
      const statuses = await Promise.all(clients.map((one) => post(one, "auth/status")));
      expect(new Set(statuses.map(({ authRevision }) => authRevision)).size).toBe(1);
    }
  }));

test("alarms, the authentication status and snapshots are available without a quorum", () =>
  withEtcdCluster(async (client, { cluster }) => {
    await cluster.loseLeader(...cluster.ids);
    for (const path of ["maintenance/alarm", "auth/status"])
      expect(Object.keys(await post(client, path))).toContain("header");
    expect(await snapshotOf(client)).not.toBe("");
  }));

test("a follower that lags serves a read from its own copy only if the whole read is serializable", () =>
  withEtcdCluster(async (client, { cluster, world, clients, leader, follower }) => {
    const [local, observed] = [opGet("k", "", { serializable: true }), [is("k", "new")]];
    cluster.cut([{ from: leader.id, to: follower.id }]);
    await put(clients[leader.id - 1], "k", "new");
    const peerURLs = ["http://moved:2380"];
    await post(clients[leader.id - 1], "cluster/member/update", { ID: leader.id, peerURLs });
    expect(await txn(client, { if: observed, then: [local] })).toBe("else");
    const members = post(client, "cluster/member/list", { linearizable: true });
    const transactions = [
      { if: observed },
      { if: [is("k", "new", "l")] },
      { if: observed, then: [local, opGet("k")] },
      { if: observed, then: [opPut("k", "", { ignore_value: true })], else: [local] },
      { if: observed, then: [local], else: [opGet("k")] },
    ].map((request) => txn(client, request));
    const ranges = [{}, { limit: 1 }, { count_only: true }, { sort_order: 2 }].map((more) =>
      range(client, "k", null, more),
    );
    await world.sleep(100);
    cluster.heal();
    for (const response of transactions) expect(await response).toStartWith("then");
    expect(JSON.stringify(await members)).toContain(peerURLs[0]);
    for (const response of ranges) expect((await response).count).toBe(1);
  }));

/** A client of a node that does not host its space. The three other nodes are the voters of the space. */
function withRemoteSpace(use) {
  return inVirtualTime({ etcd: {}, nodes: 4 }, async (scene) => {
    const { cluster, world, client, leader } = scene;
    const voters = cluster.ids.filter((id) => id !== leader.id);
    await client.admin.createSpace({ name: "remote", voters });
    const dial = connectGrpc.bind(null, world, world.newClient("etcd"));
    const metadata = { "proa-space": "remote" };
    const outside = await EtcdClient.connect(3, { host: `n${leader.id}`, dial, metadata });
    await put(outside, "k", "old");
    const hosts = voters.map((id) => cluster.at(id));
    await until(() => hosts.every(({ node }) => node.view(1).revision === 2));
    await use(outside, hosts, scene);
  });
}

/** One key, a range and a transaction take different paths. */
const serializableReads = [
  ["get", async (client) => (await range(client, "k", null, { serializable: true })).found],
  ["range", async (client) => (await range(client, "k", "l", { serializable: true })).found],
  ["transaction", (client) => txn(client, { then: [opGet("k", "", { serializable: true })] })],
];

test.each(serializableReads)("a serializable %s needs no leader on a node that does not host the space", (_, read) =>
  withRemoteSpace(async (client, hosts, { cluster }) => {
    cluster.cut(hosts.flatMap(({ id: from }) => hosts.map(({ id: to }) => ({ from, to }))));
    await until(() => hosts.every(({ node }) => node.view(1).leader === null));
    expect(await read(client)).toContain("k=old");
  }),
);

test("a serializable read includes an acknowledged write that its host lacks", () =>
  withRemoteSpace(async (client, [asked, other], { world }) => {
    await new Promise((done) => asked.node.transferLeader(1, other.id, done));
    await until(() => asked.node.view(1).leader !== null && asked.node.view(1).role !== "leader");
    world.stateOf(asked).laggingGroup = 1;
    await put(client, "k", "new");
    const responses = serializableReads.map(([, read]) => read(client));
    await world.sleep(100);
    expect(asked.node.view(1).revision).toBe(2);
    world.stateOf(asked).laggingGroup = undefined;
    for (const response of await Promise.all(responses)) expect(response).toContain("k=new");
  }));

test("a waiter fails at once when its space is removed", () =>
  withRemoteSpace(async (client, hosts, { client: library, world }) => {
    await put(client, "lock/holder", "");
    const waiting = rejection(client.invoke("Lock/Lock", { name: Buffer.from("lock") }));
    await until(() =>
      hosts.some(({ service }) => service.context.spaces.contextOf({ name: "remote", id: 1 }).watches.count > 0),
    );
    await library.admin.removeSpace("remote");
    expect(await Promise.race([waiting.then(() => "failed"), world.sleep(1000)])).toBe("failed");
  }));

test("a waiter gets its turn although the host that its node polls is cut off", () =>
  withRemoteSpace(async (client, hosts, { cluster, world }) => {
    await put(client, "lock/holder", "");
    const waiting = client.invoke("Lock/Lock", { name: Buffer.from("lock") }).then(() => "granted", String);
    const polled = await until(() =>
      hosts.find(({ service }) => service.context.spaces.contextOf({ name: "remote", id: 1 }).watches.count > 0),
    );
    cluster.cut(
      hosts.flatMap(({ id }) => [
        { from: id, to: polled.id },
        { from: polled.id, to: id },
      ]),
    );
    await until(() => polled.node.view(1).leader === null);
    await client.invoke("Lock/Unlock", { key: Buffer.from("lock/holder") });
    expect(await Promise.race([waiting, world.sleep(10_000)])).toBe("granted");
  }));

test("a lock names the memory limit of a host that has no room for its waiter", () =>
  withRemoteSpace(async (client, hosts) => {
    await put(client, "lock/holder", "");
    for (const { service } of hosts) {
      const { holdings } = service.context.memory;
      holdings.open("watches", { owner: "", connection: {} }).resize(holdings.limits.sharedBytesMax);
      for (const size of [2 ** 20, 1])
        for (let at = 0; holdings.tryHold("watches", { owner: `${size} ${at}`, connection: {} }, size);) at++;
    }
    const { message } = await rejection(client.invoke("Lock/Lock", { name: Buffer.from("lock") }));
    expect(message).toMatch(/too many requests: .* node \d's memory limit/);
  }));
