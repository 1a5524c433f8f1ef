/** A revert that is all or nothing, also while other clients write. */
import { expect, test } from "bun:test";
import type { Client } from "../../src/client/client.ts";
import { differences } from "../../src/client/keys/differences.ts";
import { planAtomicRevert, revertAtomically, type RevertStore } from "../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../src/client/keys/revert_store.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

type Span = Readonly<Record<"from" | "until", number>>;

/** One revision changes `a`, deletes `b` and adds `c`. */
async function deploy(client: Client): Promise<Span> {
  const { revision: from } = await client.apply("app/", { a: "old", b: "old" }, { failOnHotfix: false });
  const { revision: until } = await client.apply("app/", { a: "new", c: "new" }, { failOnHotfix: false });
  return { from, until };
}

async function contentsOf(client: Client): Promise<string> {
  return (await client.range({ prefix: "app/" })).items.map(({ keyText, text }) => `${keyText[4]}=${text}`).join(" ");
}

/** Calls `interfere` between the reads and the first transaction. Lists the outcomes, or the obstacles. */
async function undo(client: Client, span: Span, interfere: () => unknown = () => null) {
  const store = revertStoreOf(client);
  let round = 0;
  const txn: RevertStore["txn"] = async (...args) => {
    if (round++ === 0) await interfere();
    return store.txn(...args);
  };
  const result = await revertAtomically({ ...store, txn }, differences(client, {}, span, { leases: true }));
  const listed = result.ok ? result.results : result.obstacles;
  return { ok: result.ok, keys: listed.map(({ key, outcome }) => `${Buffer.from(key)} ${outcome}`).sort() };
}

test("an atomic revert takes one revision, and its repeat changes nothing", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const span = await deploy(client);
    expect(await undo(client, span)).toEqual({ ok: true, keys: ["app/a restored", "app/b restored", "app/c deleted"] });
    expect(await undo(client, span)).toEqual({
      ok: true,
      keys: ["app/a unchanged", "app/b unchanged", "app/c unchanged"],
    });
    expect([await contentsOf(client), await client.revision()]).toEqual(["a=old b=old", span.until + 1]);
  }));

test("a write between the reads and the transaction of an atomic revert leaves every key as it is", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const restore = {
      a: () => client.put("app/a", "old"),
      b: () => client.put("app/b", "old"),
      c: () => client.delete("app/c"),
    };
    for (const reverted of ["", "a", "b", "c", "ab", "abc"]) {
      for (const name of "abc") {
        const span = await deploy(client);
        for (const early of reverted) await restore[early]();
        const before = await client.revision();
        const result = await undo(client, span, () => client.put(`app/${name}`, "hotfix"));
        expect([reverted, result]).toEqual([reverted, { ok: false, keys: [`app/${name} conflict`] }]);
        expect(await client.revision()).toBe(before + 1);
      }
    }
  }));

test("an atomic revert succeeds if another client restores one of its keys meanwhile", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { keys } = await undo(client, await deploy(client), () => client.put("app/a", "old"));
    expect(keys).toEqual(["app/a unchanged", "app/b restored", "app/c deleted"]);
    expect(await contentsOf(client)).toBe("a=old b=old");
  }));

test("a lease that ends before the transaction does not prevent an atomic revert", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { id: lease } = await client.lease.grant({ ttlMs: 600_000 });
    await client.put("app/a", "old");
    const { revision: from } = await client.put("app/b", "old", { lease });
    const { revision: until } = await client.deleteRange({ prefix: "app/" });
    const result = await undo(client, { from, until }, () => client.lease.revoke(lease));
    expect([result, await contentsOf(client)]).toEqual([
      { ok: true, keys: ["app/a restored", "app/b lease_expired"] },
      "a=old",
    ]);
  }));

test("an atomic revert restores a key that has expired since, and refuses to keep a value that replaced a leased key", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { id: lease } = await client.lease.grant({ ttlMs: 600_000 });
    const { revision: from } = await client.put("app/a", "old");
    const { revision: until } = await client.put("app/a", "new", { lease });
    await client.lease.revoke(lease);
    expect(await undo(client, { from, until })).toEqual({ ok: true, keys: ["app/a restored"] });
    const leased = await client.put("app/b", "old", { ttlMs: 600_000 });
    const { revision } = await client.put("app/b", "new");
    expect(await undo(client, { from: leased.revision, until: revision })).toEqual({
      ok: false,
      keys: ["app/b permanent"],
    });
  }));

test("a hotfix that was itself undone does not prevent an atomic revert, even while it races with the revert", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const span = await deploy(client);
    const fixAndUndo = async (): Promise<void> => {
      for (const value of ["hotfix", "new"]) await client.put("app/a", value);
    };
    await fixAndUndo();
    expect((await undo(client, span, fixAndUndo)).ok).toBe(true);
    expect(await contentsOf(client)).toBe("a=old b=old");
  }));

test("an undo without options rejects after a later write, and names the revert of the whole state", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { revision } = await client.apply("app/", { a: "old", b: "old" });
    const applied = await client.apply("app/", { a: "new", b: "new" });
    await client.put("app/b", "hotfix");
    const error = await rejection(applied.undo());
    expect(error).toMatchObject({ code: "PRECONDITION_FAILED", applied: "no" });
    expect(error.hint).toContain(`proa kv revert --prefix app/ --rev ${revision} --space default`);
    expect(await contentsOf(client)).toBe("a=new b=hotfix");
    expect(error.hint).not.toContain("other keys");
    await client.put("app/c", "hotfix");
    expect((await rejection(applied.undo())).hint).toContain("other keys (it deletes app/c): proa kv revert");
    expect(await applied.undo({ atomic: false })).toEqual({ skipped: ["b"] });
  }));

test("the keys of locks neither prevent an atomic revert nor are written by it", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { from } = await deploy(client);
    const { revision: until } = await client.put("/proa/lock/job/1", "first", { ttlMs: 600_000 });
    const { ok, keys } = await undo(client, { from, until }, () => client.put("/proa/lock/job/1", "second"));
    expect([ok, keys[0], await contentsOf(client)]).toEqual([true, "/proa/lock/job/1 lock", "a=old b=old"]);
    expect((await client.get("/proa/lock/job/1")).text).toBe("second");
  }));

test("an atomic revert compares more unchanged keys than an ordinary transaction holds", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const from = await client.revision();
    const { revision: until } = await client.apply(
      "app/",
      new Map(Array.from({ length: 200 }, (_, at) => [`${at}`, "1"])),
    );
    await client.deleteRange({ start: "app/1" });
    expect((await undo(client, { from, until })).ok).toBe(true);
    expect(await contentsOf(client)).toBe("");
  }));

test("an atomic revert restores a large value, and rejects values that exceed one revision together", () =>
  withSingleNode(async ({ client }) => {
    for (const key of ["a", "b"]) await client.put(key, new Uint8Array(4_000_000), { large: true });
    const from = await client.revision();
    for (const key of ["a", "b"]) await client.delete(key);
    const both = { from, until: from + 2 };
    for (const attempt of [revertAtomically, planAtomicRevert]) {
      const error = await rejection(attempt(revertStoreOf(client), differences(client, {}, both)));
      expect(error).toMatchObject({ code: "TOO_LARGE", applied: "no" });
    }
    expect(await client.revision()).toBe(both.until);
    expect(await undo(client, { from, until: from + 1 })).toEqual({ ok: true, keys: ["a restored"] });
  }));

test("an atomic revert names a key whose old value exceeds every limit", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const changes = [8_000_000, 1].map((bytes) => {
      const key = Buffer.from(`${bytes}`);
      return { key, before: { key, value: new Uint8Array(bytes), modRevision: 1, lease: 0 }, after: null };
    });
    const obstacles = [{ key: changes[0].key, outcome: "too_large" }];
    expect(await revertAtomically(revertStoreOf(client), changes)).toEqual({ ok: false, obstacles });
    expect(await client.get("1")).toBe(null);
  }));
