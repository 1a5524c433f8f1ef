/** Many watches of one client at once. Each delivers what it would deliver alone. */
import { expect, test } from "bun:test";
import type { WatchedRevision } from "../../src/client/watch/watch.ts";
import { changesResponseBytesMax } from "../../src/wire/changes_codec.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

function linesOf({ events }: WatchedRevision): string[] {
  return events.map(({ kind, key, previous }) => `${kind} ${Buffer.from(key)} ${previous !== null}`);
}

test("watches that differ in one bound, option or revision each get their own events", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const keys = ["a", "ab", "abc", "b", "c"];
    await client.txn({ then: keys.map((put) => ({ put, value: "" })) });
    await client.deleteRange({});
    await client.txn({ then: keys.map((put) => ({ put, value: "" })) });
    const check = async ([start, end]: string[], options): Promise<void> => {
      const { value } = await client.watch({ start, end }, options).next();
      const kind = options.only ?? (options.from === 2 ? "put" : "delete");
      const selected = keys.filter((key) => key >= start && key < (end ?? "z"));
      expect(linesOf(value)).toEqual(selected.map((key) => `${kind} ${key} ${kind === "delete" && options.previous}`));
    };
    const checks = [];
    // Several of these ranges are equal once their bounds are joined.
    for (const range of [["a"], ["b"], ["ab"], ["a", "b"], ["a", "bc"], ["ab", "c"]])
      for (const only of [undefined, "put", "delete"])
        for (const previous of [false, true])
          for (const from of [2, 3]) checks.push(check(range, { only, previous, from }));
    await Promise.all(checks);
  }));

test("watches at different pages of one revision each get the whole revision once", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    const keys = ["a", "b", "c", "d"];
    for (const key of keys) await client.put(key, new Uint8Array(changesResponseBytesMax >> 1));
    const { revision } = await client.put("e", "");
    await client.deleteRange({ end: "e" });
    const open = (from: number) => client.watch({}, { from, previous: true, progress: true });
    for (const isAheadFirst of [true, false]) {
      const [ahead, behind] = [open(revision), open(revision + 1)];
      await ahead.next(); // its page ends inside the next revision
      const steps = [];
      for (const watch of isAheadFirst ? [ahead, behind] : [behind, ahead]) {
        steps.push(watch.next());
        await world.sleep(0);
      }
      for (const { value } of await Promise.all(steps))
        expect(linesOf(value)).toEqual(keys.map((key) => `delete ${key} true`));
    }
  }));

test("each wait ends at the first whole revision that meets its condition", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    for (const value of ["0", "1"]) await client.put("a", value);
    const put = (key: string, value = "") => ({ put: key, value });
    const steps = [
      [[put("a", "22")], { key: "a", value: "22" }],
      [[put("a", "2")], { key: "a", value: "2" }],
      [[put("b"), { delete: "a" }], { key: "a", gone: true }],
      [[{ delete: "b" }, put("c")], { key: "c" }],
      [[put("a"), put("b")], { prefix: "", count: 2 }],
      [["a", "b", "c"].map((key) => ({ delete: key })), { prefix: "", gone: true }],
    ];
    const waits = steps.map(([, condition]) => client.waitFor(condition, { timeoutMs: 5000 }));
    const revisions: number[] = [];
    for (const [then] of steps) revisions.push((await client.txn({ then })).revision);
    expect((await Promise.all(waits)).map(({ revision }) => revision)).toEqual(revisions);
  }));

test("a wait that has missed compacted revisions counts the keys anew", () =>
  inVirtualTime({ nodes: 1 }, async ({ client: writer, world, newSession }) => {
    const { library: waiter, machine } = newSession();
    await writer.put("a", "");
    const conditions = [{ count: 2 }, { gone: true }].map((condition) => ({ prefix: "", ...condition }));
    const waits = conditions.map((condition) => waiter.waitFor(condition, { timeoutMs: 60_000 }));
    await world.sleep(1000);
    const resume = machine.pause();
    for (const value of ["1", "2", "3"]) await writer.put("a", value);
    await writer.admin.compact();
    resume();
    await world.sleep(10_000);
    const revisions = [(await writer.put("b", "")).revision, (await writer.deleteRange({})).revision];
    expect((await Promise.all(waits)).map(({ revision }) => revision)).toEqual(revisions);
  }));

test("a followed view leaves its earlier states unchanged, and continues once an invalid key is deleted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    for (const shared of [false, true]) {
      const view = client.prefix(`${shared}/`);
      const states = view.json().follow({ shared, onInvalid: () => {} });
      const seen = [(await states.next()).value];
      for (const [key, text] of [["a", "1"], ["b", "{"], ["a", "2"], ["b"], ["a"], ["b", "1"], ["b", "2"]])
        await (text === undefined ? view.delete(key) : view.put(key, text));
      for await (const state of states) if (seen.push(state) > 0 && state.get("b") === 2) break;
      expect(seen.map((state) => Object.fromEntries(state))).toEqual([{}, { a: 1 }, { a: 2 }, {}, { b: 1 }, { b: 2 }]);
    }
  }));
