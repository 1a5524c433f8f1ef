/** A watch sees every write that its client makes after the call. All times are virtual. */
import { expect, test } from "bun:test";
import { type Client, connect, type ConnectOptions } from "../../src/connect.ts";
import { decodeRequest } from "../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { enableUsers, passwords } from "../service/users.ts";

/** Makes every node handle reads late, as a node that is behind does. Returns a function that changes the delay. */
async function delayReads({ cluster, world }: Scene, delayMs: number): Promise<(delayMs: number) => void> {
  for (const id of cluster.ids) {
    const own = cluster.handlersOf(id);
    const open: typeof own.webSocket.open = (...args) => {
      const receiver = own.webSocket.open(...args);
      const message = (data: Uint8Array): void => {
        if (decodeRequest(data).kind !== "read") receiver.message(data);
        else if (delayMs !== Infinity) void world.sleep(delayMs).then(() => receiver.message(data));
      };
      return { message, close: () => receiver.close() };
    };
    await cluster.setHandlers(id, { ...own, webSocket: { messageBytesMax: own.webSocket.messageBytesMax, open } });
  }
  return (next) => (delayMs = next);
}

function connectTo({ follower }: Scene, options: ConnectOptions = {}): Client {
  return connect({ endpoints: [follower.endpoint], ...options });
}

/** Iterates only when the returned function is called, and returns the first value that `valueOf` finds. */
function later<T>(steps: AsyncIterable<T>, valueOf: (step: T) => string | undefined) {
  return async (): Promise<string | undefined> => {
    for await (const step of steps) if (valueOf(step) !== undefined) return valueOf(step);
    return undefined;
  };
}

/** Each form starts to watch a missing key. Its function returns the first value that it has seen. */
const forms = {
  watch: (client, key) => later(client.watch({ key }), ({ events }) => events[0]?.now?.text),
  initial: (client, key) => later(client.watch({ key }, { initial: true }), ({ events }) => events[0]?.now?.text),
  follow: (client, key) => {
    const value = later(client.prefix(key).follow(), (values) => values.get(""))();
    return () => value;
  },
  waitFor: (client, key) => {
    const result = client.waitFor({ key });
    return async () => (await result).item?.text;
  },
} satisfies Record<string, (client: Client, key: string) => () => Promise<string | undefined>>;

const setups: Record<string, (scene: Scene) => Promise<ConnectOptions>> = {
  "on the leader": async () => ({}),
  "through a follower": async ({ cluster, leader }) => {
    const own = cluster.handlersOf(leader.id);
    const isFromNode = (request: Parameters<typeof own.fetch>[0]): boolean => !request.headers.has("authorization");
    const fetch: typeof own.fetch = (...args) => (isFromNode(args[0]) ? own.fetch(...args) : new Promise(() => {}));
    await cluster.setHandlers(leader.id, { ...own, fetch });
    return { credentials: { user: "ignored", password: "marks the client" } };
  },
  "as a limited user": async ({ leader, follower, other }) => {
    await enableUsers(leader, follower, other);
    return { credentials: { user: "writer", password: passwords.writer } };
  },
  "in a space": async ({ client }) => {
    await client.admin.createSpace({ name: "team" });
    return { space: "team" };
  },
};

for (const [where, setUp] of Object.entries(setups)) {
  test(`every form of watch sees a value that its client overwrites at once, ${where}`, () =>
    inVirtualTime(async (scene) => {
      const options = await setUp(scene);
      const setDelay = await delayReads(scene, 0);
      for (const [name, start] of Object.entries(forms)) {
        for (const delayMs of [60, Infinity]) {
          using client = connectTo(scene, options);
          for (const state of ["cold", "warm"]) {
            const key = `app/${name}/${delayMs}/${state}`;
            setDelay(delayMs);
            const firstValue = start(client, key);
            await client.put(key, "first");
            await client.put(key, "second");
            setDelay(0);
            expect([key, await Promise.race([firstValue(), scene.world.sleep(10_000)])]).toEqual([key, "first"]);
          }
        }
      }
    }));
}

test("a watch sees every kind of write, and none from before the call", () =>
  inVirtualTime(async (scene) => {
    const { client } = scene;
    await delayReads(scene, 60);
    const writes: ((lease: number) => Promise<unknown>)[] = [
      () => client.delete("k"),
      () => client.deleteRange({ start: "k", end: "l" }),
      () => client.txn({ then: [{ put: "k", value: "v" }] }),
      () => client.json().put("k", 1),
      () => client.incr("n"),
      (lease) => client.lease.revoke(lease),
      () => client.lock("l"),
      () => client.register("r", "v"),
    ];
    for (const write of writes) {
      const { id } = await client.lease.grant({ ttlMs: 60_000 });
      const { revision } = await client.put("k", "before", { lease: id });
      const changes = client.watch({});
      await write(id);
      await client.put("k", "after");
      const step = await Promise.race([changes.next(), scene.world.sleep(10_000)]);
      expect([`${write}`, step?.value?.revision]).toEqual([`${write}`, revision + 1]);
    }
  }));

test("the first state of a mirror, a view and an observer includes all writes before the first iteration", () =>
  inVirtualTime(async ({ client }) => {
    const states = client.mirror({ key: "k" });
    const maps = client.prefix("k").follow();
    const leaders = client.election("e").observe();
    await client.put("k", "v");
    await client.election("e").campaign("v");
    expect((await states.next()).value?.items[0]?.text).toBe("v");
    expect((await maps.next()).value?.get("")).toBe("v");
    expect((await leaders.next()).value?.value).toBe("v");
  }));

test("a mirror keeps the order of existing keys, and adds created keys last", () =>
  inVirtualTime(async ({ client }) => {
    for (const key of ["b", "c", "d"]) await client.put(key, "1");
    const states = client.mirror({ start: "a" });
    await states.next();
    await client.txn({ then: ["a", "b"].map((put) => ({ put, value: "2" })) });
    expect((await states.next()).value?.items.map(({ keyText }) => keyText)).toEqual(["b", "c", "d", "a"]);
  }));

test("writes between watches keep their order", () =>
  inVirtualTime(async (scene) => {
    const { client } = scene;
    await delayReads(scene, Infinity);
    const puts = [0, 1, 2, 3].map((number) => {
      const changes = client.watch({ key: "k" });
      const put = client.put("k", `${number}`);
      if (number % 2 === 1) void changes.return();
      return put;
    });
    expect((await Promise.all(puts)).map(({ revision }) => revision)).toEqual([2, 3, 4, 5]);
  }));

test("a watch that starts promptly or is stopped adds no log entry", () =>
  inVirtualTime(async (scene) => {
    const { client, leader, world } = scene;
    const setDelay = await delayReads(scene, 0);
    await client.put("k", "v");
    const before = leader.node.view(0).appliedIndex;
    client.watch({ key: "k" });
    await client.put("k", "v");
    setDelay(Infinity);
    await client.watch({ key: "k" }).return();
    await client.put("k", "v");
    await world.sleep(200);
    expect(leader.node.view(0).appliedIndex).toBe(before + 2);
  }));

test("a watch that is denied does not fail a write", () =>
  inVirtualTime(async (scene) => {
    await enableUsers(scene.leader, scene.follower, scene.other);
    using client = connectTo(scene, { credentials: { user: "writer", password: passwords.writer } });
    for (const start of Object.values(forms)) {
      const denial = rejection(start(client, "secret")());
      await client.put("app/k", "v");
      expect((await denial).code).toBe("FORBIDDEN");
    }
  }));

test("a wait or an unread watch that was called during a long outage sees the first write after it", () =>
  inVirtualTime(async (scene) => {
    const { cluster, world } = scene;
    for (const key of ["waitFor", "initial"] as const) {
      using client = connectTo(scene, { timeoutMs: 500 });
      await cluster.loseLeader(...cluster.ids);
      const firstValue = forms[key](client, key);
      expect((await rejection(client.put(key, "failed"))).code).toBe("NO_LEADER");
      const puts = ["first", "second"].map((value) => client.put(key, value, { timeoutMs: 60_000 }));
      await world.sleep(6000);
      cluster.heal();
      await Promise.all(puts);
      expect([key, await firstValue()]).toEqual([key, "first"]);
    }
  }));

test("an initial state that was compacted before the first iteration is replaced by the current state", () =>
  inVirtualTime(async ({ client }) => {
    const firstValue = forms.initial(client, "k");
    await client.put("k", "first");
    await client.admin.compact((await client.put("k", "second")).revision);
    expect(await firstValue()).toBe("second");
  }));
