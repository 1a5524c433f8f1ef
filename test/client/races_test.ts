/** Calls of several requests, while another client acts between two of those requests. All times are virtual. */
import { expect, test } from "bun:test";
import { Client } from "../../src/client/client.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { until } from "../helpers/until.ts";
import { ProaError } from "../../src/lib/errors.ts";

const [ttlMs, dayMs] = [600_000, 86_400_000];

/** A client that receives one response only after an action of the test. */
class SlowClient extends Client {
  private pending: { skipped: number; readonly action: () => Promise<unknown> } | null = null;
  wasDelayed = false;

  delayResponse(skipped: number, action: () => Promise<unknown>): void {
    this.pending = { skipped, action };
  }

  override async run(...args: Parameters<Client["run"]>) {
    const result = await super.run(...args);
    if (this.pending?.skipped === 0) this.wasDelayed = true;
    if (this.pending !== null && this.pending.skipped-- === 0) await this.pending.action();
    return result;
  }
}

interface Race extends Scene {
  readonly slow: SlowClient;
  /** A new name for each race. */
  readonly name: string;
  /** Runs `action` during one of the next responses to `slow`. */
  readonly meanwhile: (action: () => Promise<unknown>) => void;
}

/** Runs each body once for each response that the slow client receives. */
function atEachResponse(...bodies: ((race: Race) => Promise<void>)[]): Promise<void> {
  return inVirtualTime({ nodes: 1 }, async (scene) => {
    for (const [index, body] of bodies.entries()) {
      for (let step = 0; ; step++) {
        const name = `race-${index}-${step}`;
        using slow = new SlowClient({ endpoints: [scene.leader.endpoint] }, scene.world.newClient(name).platform);
        await body({ ...scene, slow, name, meanwhile: (action) => slow.delayResponse(step, action) });
        if (slow.wasDelayed) continue;
        expect(step).toBeGreaterThan(0);
        break;
      }
    }
  });
}

test("an update neither overwrites a concurrent change nor restores an earlier lease", () => {
  const changes: ((client: Client, key: string) => Promise<unknown>)[] = [
    (client, key) => client.delete(key),
    (client, key) => client.put(key, "10"),
    (client, key) => client.put(key, "20", { ttlMs }),
  ];
  const race =
    (first, second) =>
    async ({ client, slow, name, meanwhile }: Race) => {
      await first(client, name);
      const from = (await client.revision()) + 1;
      meanwhile(() => second(client, name));
      const text = await slow.update(name, (old = "") => `${old}+`);
      for await (const {
        events: [{ now, previous }],
      } of client.watch({ key: name }, { from, previous: true }))
        if (now?.text === text)
          return expect([text, now.lease]).toEqual([`${previous?.text ?? ""}+`, previous?.lease ?? 0]);
    };
  return atEachResponse(...changes.flatMap((first) => changes.map((second) => race(first, second))));
});

test("an increment that arrives during another increment is applied once, unless it is aborted", () =>
  atEachResponse(async ({ client, slow, name, meanwhile }) => {
    let later: Promise<unknown> = Promise.resolve([11, "aborted"]);
    const aborted = () => slow.incr(name, 100, { signal: AbortSignal.abort() }).catch(() => "aborted");
    meanwhile(async () => void (later = Promise.all([slow.incr(name, 10), aborted()])));
    expect(await slow.incr(name)).toBe(1);
    expect(await later).toEqual([11, "aborted"]);
    expect((await client.get(name))?.text).toBe(slow.wasDelayed ? "11" : "1");
  }));

test("a delayed response does not extend the time for which a lock is held", () => {
  const race =
    (method: "lock" | "tryLock") =>
    async ({ slow, world, name, meanwhile }: Race) => {
      meanwhile(() => world.sleep(100));
      const calledAt = world.timeline.now;
      const lock = await slow[method](name, { ttlMs });
      expect(lock.heldUntil - calledAt).toBeLessThan(0.9 * ttlMs + 1);
    };
  return atEachResponse(race("lock"), race("tryLock"));
});

test("a lock has one holder if another client tries it meanwhile", () =>
  atEachResponse(async ({ client, slow, name, meanwhile }) => {
    const locks: unknown[] = [];
    meanwhile(async () => locks.push(await client.tryLock(name, { ttlMs })));
    locks.push(await slow.tryLock(name, { ttlMs }));
    expect(locks.filter((lock) => lock !== null)).toHaveLength(1);
  }));

test("a period is claimed only by the holder of its lock, and no other claim is lost", () => {
  const rivals: ((client: Client, name: string) => Promise<unknown>)[] = [
    (client, name) => client.deleteRange({ prefix: `/proa/lock/${name}/` }),
    (client, name) => client.put(`/proa/lock/${name}`, JSON.stringify({ claimed_at: "2030-01-01", period_ms: dayMs })),
  ];
  const race =
    (rival) =>
    async ({ client, slow, name, meanwhile }: Race) => {
      const key = `/proa/lock/${name}`;
      meanwhile(() => rival(client, name));
      await slow.oncePer(name, dayMs, () => Promise.reject(new Error("the job failed"))).catch(String);
      const { versions } = await client.history(key);
      for (const { revision, item } of versions) {
        if (item === null) expect((await client.get(key, { revision: revision - 1 }))?.text).toContain("token");
        if (!item?.text.includes("token")) continue;
        const { items } = await client.range({ prefix: `${key}/` }, { revision });
        expect([item.version, items[0]?.createRevision]).toEqual([1, item.json().token]);
      }
    };
  return atEachResponse(...rivals.map(race));
});

test("a registration restores its key, but never over the key of another client", () => {
  const losses: ((client: Client, key: string) => Promise<unknown>)[] = [
    (client, key) => client.delete(key),
    (client, key) => client.put(key, "mine"),
    async (client, key) => client.put(key, "edit", { lease: (await client.get(key))?.lease }),
  ];
  const race =
    (lose) =>
    async ({ client, slow, world, name, meanwhile }: Race) => {
      const registration = await slow.register(name, "mine", { ttlMs });
      await world.sleep(50);
      meanwhile(() => client.put(name, "theirs", { ttlMs }));
      await lose(client, name);
      await world.sleep(100);
      expect((await client.get(name))?.text).toBe(slow.wasDelayed ? "theirs" : "mine");
      await until(() => registration.error?.reason === (slow.wasDelayed ? "key_taken" : undefined));
    };
  return atEachResponse(...losses.map(race));
});

test("a registration recognizes its own key after an outage has swallowed a response", () =>
  atEachResponse(async ({ client, cluster, slow, world, name, meanwhile }) => {
    const reasons: unknown[] = [];
    const registration = await slow.register(name, "mine", {
      ttlMs: 5000,
      onChange: (error) => reasons.push(error?.reason),
    });
    await world.sleep(50);
    meanwhile(async () => {
      cluster.kill(1);
      await world.sleep(5000);
      cluster.start(1);
      throw new ProaError("OUTCOME_UNKNOWN", "The response was lost");
    });
    await client.lease.revoke((await client.get(name)).lease).catch(() => undefined);
    await world.sleep(8000);
    await until(() => registration.error === null);
    expect(reasons).not.toContain("key_taken");
    slow.delayResponse(Infinity, async () => undefined);
  }));

test("a scan returns the keys of one revision", () =>
  atEachResponse(async ({ client, slow, name, meanwhile }) => {
    const putAll = (value: string) => client.txn({ then: [1, 2, 3].map((at) => ({ put: `${name}/${at}`, value })) });
    await putAll("old");
    meanwhile(() => putAll("new"));
    const values: string[] = [];
    for await (const { text } of slow.scan({ prefix: `${name}/` }, { limit: 1 })) values.push(text);
    expect(values).toEqual(["old", "old", "old"]);
  }));
