/** The client shares its process with a program: large caches, the event loop, timers, and outages. */
import { expect, test } from "bun:test";
import { VersionedMap } from "../../../src/client/views/versioned_map.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { SlowSteps, timersLeftBy } from "../../helpers/timers.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

test("every state of a followed map stays equal to a copy, while it grows and shrinks", () => {
  const random = seededRandom(1);
  const [versioned, plain] = [new VersionedMap<number>(), new Map<string, number>()];
  const states: [ReadonlyMap<string, number>, Map<string, number>][] = [];
  for (let step = 0; step < 9000; step++) {
    const key = `k${random.integer(0, 2000)}`;
    for (const map of [versioned, plain]) {
      if (step < 4000 || step > 7000) map.set(key, step);
      else map.delete(key);
    }
    if (step % 500 === 0) states.push([versioned.state(), new Map(plain)]);
  }
  expect(new Set(states.map(([state]) => state.constructor)).size).toBe(2);
  for (const [state, copy] of states) {
    expect(state instanceof Map).toBe(true);
    expect([state.size, state.get("k7"), state.has("k8")]).toEqual([copy.size, copy.get("k7"), copy.has("k8")]);
    if (state.constructor !== Map) expect(() => structuredClone(state)).toThrow(/clone/);
    expect([...state]).toEqual([...copy]);
    expect(structuredClone(state)).toEqual(copy);
  }
});

test("follow yields ordinary maps at any size, unless they are shared", () =>
  inVirtualTime(async ({ newSession }) => {
    const view = newSession().library.prefix("many/");
    await Promise.all(Array.from({ length: 1001 }, (_, n) => view.put(`k${n}`, "1")));
    for (const options of [{}, { shared: true }]) {
      for await (const all of view.follow(options)) {
        expect(all.constructor === Map).toBe(!options.shared);
        expect(structuredClone(options.shared ? new Map(all) : all).size).toBe(1001);
        break;
      }
    }
  }));

test("a slow consumer of follow, watch and scan leaves time for the event loop", () =>
  withSingleNode(async ({ client }) => {
    const slow = new SlowSteps();
    const validate = (value: unknown) => (slow.step(), { value });
    const view = client.json({ "~standard": { version: 1, vendor: "test", validate } });
    const states = view.follow();
    await states.next();
    await Promise.all(Array.from({ length: 80 }, (_, n) => client.put(`k${n}`, "1")));
    const sizes: number[] = [];
    for await (const all of states) if (sizes.push(all.size) === 80) break;
    expect(sizes).toEqual(sizes.map((_, n) => n + 1));
    expect((await view.follow().next()).value?.size).toBe(80);
    for await (const { key } of client.scan({})) if (key.length > 0) slow.step();
    expect(slow.longestRun).toBeLessThan(25);
  }));

test("no timer remains after a client was closed while it searched for its cluster", async () => {
  expect(await timersLeftBy("client")).toBe("0 timers\n");
});

test("a waiting campaign outlasts an outage that is longer than its lease and its timeouts", () =>
  inVirtualTime(async ({ world, newSession }) => {
    const [holder, waiter] = [newSession().library, newSession({ timeoutMs: 2000 }).library];
    await holder.lock("leader", { ttlMs: 3000 });
    const campaign = waiter.election("leader").campaign("second", { ttlMs: 3000 });
    const outcome = campaign.then(({ name }) => name, String);
    await world.sleep(1000);
    for (const host of world.hosts) host.sleep();
    await world.sleep(30_000);
    for (const host of world.hosts) host.wakeUp();
    expect(await outcome).toBe("leader");
  }));
