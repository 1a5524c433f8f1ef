/** A callback may stop, release or close anything. An unhandled rejection fails a test in virtual time. */
import { expect, test } from "bun:test";
import { type Client, connect } from "../../src/connect.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

const ttlMs = 3000;

type Stop = () => unknown;
/** Makes the library call `callback`, with the function that stops the handle of that callback. */
type Source = (client: Client, callback: (stop: Stop) => Promise<void>, scene: Scene) => Promise<unknown>;

function newClient({ leader }: Scene): Client {
  return connect({ endpoints: [leader.endpoint] });
}

async function grant(client: Client): Promise<number> {
  return (await client.lease.grant({ ttlMs })).id;
}

/** A call that its callback has ended must name that cause. */
async function expectStopped(call: Promise<unknown>): Promise<void> {
  expect((await rejection(call)).message).toMatch(/the client was closed|aborted/);
}

const sources: Record<string, Source> = {
  "onRenewed of a lock": async (client, callback) =>
    client.lock("l", { ttlMs, onRenewed: (lock) => callback(() => lock[Symbol.asyncDispose]()) }),
  "the first onRenewed of a lease": async (client, callback) => {
    const stop = new AbortController();
    const onRenewed = (): unknown => callback(() => stop.abort());
    await client.lease.keepAlive(await grant(client), { signal: stop.signal, onRenewed });
  },
  "a later onRenewed of a lease": async (client, callback) => {
    let stop: Stop | null = null;
    const kept = await client.lease.keepAlive(await grant(client), { onRenewed: () => stop && callback(stop) });
    stop = () => kept.stop();
  },
  onWaiting: async (client, callback, scene) => {
    const holder = await scene.client.lock("l");
    const stop = new AbortController();
    const onWaiting = (): unknown => callback(() => stop.abort());
    await expectStopped(client.election("l").campaign("v", { ttlMs, signal: stop.signal, onWaiting }));
    await holder.release();
  },
  onChange: async (client, callback, scene) => {
    const onChange = (): unknown => callback(() => registration.release());
    const registration = await client.register("k", "v", { ttlMs, onChange });
    await scene.client.delete("k");
  },
  onInvalid: async (client, callback) => {
    const states: AsyncGenerator<unknown, void> = client
      .json()
      .follow({ onInvalid: () => callback(() => states.return()) });
    await states.next();
    await Promise.all([client.put("k", "{"), client.put("k", "["), client.delete("k")]);
    await states.next().catch((error) => expectStopped(Promise.reject(error)));
  },
  "the loop of a watch": async (client, callback) => {
    const changes = client.watch({});
    await Promise.all([client.put("k", "v"), client.delete("k")]);
    try {
      while ((await changes.next()).done !== true) await callback(() => changes.return());
    } catch (error) {
      await expectStopped(Promise.reject(error));
    }
  },
  "the function of an update": async (client, callback) => {
    const stop = new AbortController();
    await expectStopped(
      client.update("k", () => callback(() => stop.abort()).then(() => "v"), { signal: stop.signal }),
    );
  },
  "the job of oncePer": (client, callback) =>
    client.oncePer("l", 1000, (lock) => callback(() => lock.release()), { ttlMs }),
  "a listener of a lost lock": async (client, callback, scene) => {
    const lock = await client.lock("l", { ttlMs });
    lock.lost.addEventListener("abort", () => callback(() => lock.release()));
    await scene.client.delete(lock.key);
    await until(() => lock.ended.aborted);
    expect(lock.ended.reason).toBe(lock.lost.reason);
  },
};

const reactions: Record<string, (client: Client, stop: Stop) => unknown> = {
  stop: (_, stop) => stop(),
  close: (client) => client.close(),
  dispose: (client) => client[Symbol.asyncDispose](),
  "stop and close": (client, stop) => Promise.all([stop(), client.close({ release: true })]),
};

for (const [name, source] of Object.entries(sources)) {
  test(`${name} may stop its handle or close the client, and no call or renewal follows`, () =>
    inVirtualTime({ nodes: 1 }, async (scene) => {
      for (const [reaction, react] of Object.entries(reactions)) {
        using client = newClient(scene);
        const counts = { calls: 0, ends: 0 };
        const callback = async (stop: Stop): Promise<void> => {
          counts.calls++;
          await react(client, stop);
          counts.ends++;
        };
        await source(client, callback, scene);
        await until(() => counts.calls > 0);
        await scene.world.sleep(ttlMs * 1.25);
        const leases = (await scene.client.lease.list()).count;
        expect({ reaction, ...counts, leases }).toEqual({ reaction, calls: 1, ends: 1, leases: 0 });
      }
    }));
}

for (const release of [false, true]) {
  test(`listeners of a client that closes ${release ? "with" : "without"} release may release and close again`, () =>
    inVirtualTime({ nodes: 1 }, async (scene) => {
      for (const [name, react] of Object.entries(reactions)) {
        const client = newClient(scene);
        const results: unknown[] = [];
        const lock = await client.lock(name);
        const kept = await client.lease.keepAlive(await grant(client));
        const onChange = (): unknown => results.push(react(client, () => registration.release()));
        const registration = await client.register(name, "v", { onChange });
        lock.lost.addEventListener("abort", () => results.push(react(client, () => lock.release())));
        kept.ended.addEventListener("abort", () => results.push(react(client, () => kept.revoke())));
        await Promise.all([client.close({ release }), client.close({ release })]);
        await until(() => results.length === 3);
        await Promise.all(results);
        if (release) expect([name, (await scene.client.lease.list()).count]).toEqual([name, 0]);
      }
    }));
}

test("a lease is not renewed after its first onRenewed has failed the call", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    let calls = 0;
    const onRenewed = (): void => {
      if (calls++ === 0) throw new Error("not ready");
    };
    await rejection(client.lease.keepAlive(await grant(client), { onRenewed }));
    await world.sleep(ttlMs);
    expect(calls).toBe(1);
  }));
