/** The calls of different users share frames, log entries and read indexes, and remain separate in everything else. */
import { expect, test } from "bun:test";
import type { AuditLog } from "../../../src/auth/audit_log.ts";
import { isBundle } from "../../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../../cluster/virtual_cluster.ts";
import { basic, enableUsers, passwords, send, type UserName } from "../../service/users.ts";
import { type EtcdClient, withEtcdCluster, withEtcdNode } from "./etcd_cluster.ts";
import { put, range } from "./kv_calls.ts";

async function signIn(client: EtcdClient, name: UserName): Promise<EtcdClient> {
  const { token } = await client.invoke("Auth/Authenticate", { name, password: passwords[name] });
  return client.withMetadata({ token });
}

/** Clients of the follower with a token each, and with open connections. */
async function clientsOf(client: EtcdClient, scene: Scene, names: readonly UserName[]): Promise<EtcdClient[]> {
  await enableUsers(scene.leader, scene.follower);
  const clients: EtcdClient[] = [];
  for (const name of names) clients.push(await signIn(client, name));
  await Promise.allSettled(clients.map((one) => put(one, "app/first", "")));
  return clients;
}

/** The frames that the leader receives from now on. */
async function recordFrames({ cluster, leader }: Scene): Promise<readonly Uint8Array[]> {
  const own = cluster.handlersOf(leader.id);
  const frames: Uint8Array[] = [];
  const open: typeof own.webSocket.open = (...args) => {
    const receiver = own.webSocket.open(...args);
    const message = receiver.message.bind(receiver);
    return Object.assign(receiver, {
      message(...[frame, memory]: Parameters<typeof message>) {
        frames.push(frame.slice());
        message(frame, memory);
      },
    });
  };
  await cluster.setHandlers(leader.id, { ...own, webSocket: { messageBytesMax: own.webSocket.messageBytesMax, open } });
  return frames;
}

const manyUsers = Array.from({ length: 64 }, (_, at): UserName => (at % 2 === 0 ? "writer" : "root"));

test("the puts of 64 clients through a follower share frames and entries, and keep their authors", () =>
  withEtcdCluster(async (client, scene) => {
    const frames = await recordFrames(scene);
    const clients = await clientsOf(client, scene, manyUsers);
    const { world, leader } = scene;
    const before = { frames: frames.length, index: leader.node.view(0).appliedIndex };
    const results = await Promise.all(
      clients.map((one, at) => world.sleep(at / 8).then(() => put(one, `app/k/${at}`, `value ${at}`))),
    );
    expect(new Set(results.map(({ revision }) => revision)).size).toBe(64);
    expect(frames.length - before.frames).toBeLessThanOrEqual(16);
    expect(leader.node.view(0).appliedIndex - before.index).toBeLessThanOrEqual(16);
    const { answer } = await send(leader.url, "GET /v1/history?prefix=app/k/&limit=100", { headers: basic("root") });
    const revisions = answer["revisions"] as { author: string; events: { key: string }[] }[];
    expect(revisions.map(({ events, author }) => `${events[0]?.key} ${author}`).sort()).toEqual(
      manyUsers.map((name, at) => `app/k/${at} ${name}`).sort(),
    );
  }));

test("each of the interleaved calls of several users gets its own verdict and its own response", () =>
  withEtcdCluster(async (client, scene) => {
    const names = ["writer", "reader", "root", "nobody"] as const;
    const clients = await clientsOf(client, scene, names);
    const calls = [0, 1, 2].flatMap((round) => clients.map((one, at) => ({ one, key: `app/${round}${at}`, at })));
    const outcomeOf = (call: Promise<string>) => call.catch(({ message }) => message as string);
    const denied = "etcdserver: permission denied";
    const puts = calls.map(({ one, key }) => outcomeOf(put(one, key, key.repeat(2)).then(() => "ok")));
    expect(await Promise.all(puts)).toEqual(calls.map(({ at }) => (at % 2 === 0 ? "ok" : denied)));
    const gets = calls.map(({ one, key }) => outcomeOf(range(one, key).then(({ found }) => found)));
    expect(await Promise.all(gets)).toEqual(
      calls.map(({ key, at }) => (at === 3 ? denied : at === 1 ? "" : `${key}=${key}${key}`)),
    );
  }));

test("a get is denied if its user loses the permission while it waits for the leader", () =>
  withEtcdCluster(async (client, scene) => {
    const [reader] = (await clientsOf(client, scene, ["reader"])) as [EtcdClient];
    const { cluster, world, leader, follower } = scene;
    const rules = follower.node.rules(0);
    cluster.cut([{ from: follower.id, to: leader.id }]);
    const get = range(reader, "app/secret").catch(({ message }) => message as string);
    await world.sleep(20);
    const headers = basic("root");
    await send(leader.url, "PATCH /v1/users/reader", { headers, body: { revoke: ["reading"] } });
    await send(leader.url, "PUT /v1/kv?key=app/secret", { headers, body: "written later" });
    cluster.heal();
    expect(await get).toBe("etcdserver: permission denied");
    expect(follower.node.rules(0)).not.toBe(rules);
  }));

test("each put of a batch is audited with its own user and revision", () => {
  const lines: Readonly<Record<string, unknown>>[] = [];
  const audit = { writes: true, record: (event: string, facts: object) => void lines.push({ event, ...facts }) };
  return withEtcdNode(
    async (client, node) => {
      await enableUsers(node);
      const clients = { writer: await signIn(client, "writer"), root: await signIn(client, "root") };
      const puts = (["writer", "root", "writer", "root"] as const).map(async (user, at) => {
        const { revision } = await put(clients[user], `app/${at}`, "v");
        return { user, operations: [{ op: "put", key: `app/${at}` }], revision };
      });
      const expected = (await Promise.all(puts)).sort((a, b) => a.revision - b.revision);
      expect(lines.filter(({ event }) => event === "write")).toMatchObject(expected);
      for (const one of Object.values(clients)) one.close();
    },
    {},
    { audit: audit as unknown as AuditLog },
  );
});

test("a follower bundles the puts of a turn", () =>
  inVirtualTime(async (scene) => {
    const frames = await recordFrames(scene);
    const { cluster, world, follower } = scene;
    const putKey = (key: number) => send(follower.url, `PUT /v1/kv/${key}`, { body: "v" });
    await putKey(0);
    cluster.pause(follower.id); // the requests arrive in one turn
    const puts = Promise.all([1, 2, 3, 4].map(putKey));
    await world.sleep(30);
    cluster.resume(follower.id);
    expect((await puts).map(({ status }) => status)).toEqual([200, 200, 200, 200]);
    expect(frames.some(isBundle)).toBe(true);
  }));
