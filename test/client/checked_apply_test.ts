/** The result of a check decides about a deployment: a failed one is undone while it is in effect, and is never restored. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { undoApply } from "../../cli/commands/kv/apply_check.ts";
import { applyKeys } from "../../src/client/apply/apply.ts";
import { acceptApply, rejectApply } from "../../src/client/apply/check.ts";
import { HistoryPin } from "../../src/client/history_pin.ts";
import { keyTypeOf } from "../../src/lib/documents/value_types.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { keyBytes } from "../../src/wire/mod.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

const documentOf = (client) => client.prefix("app/").object(z.record(z.string(), z.unknown())).get();

/** Applies the numbers, and returns the two ends of the check. */
async function startCheck(client, values: Record<string, number>, options = {}) {
  const puts = Object.entries(values).map(([name, value]) => ({
    ...{ key: keyBytes(`app/${name}`), value: keyBytes(`${value}`) },
    ...{ ifRevision: null, type: keyTypeOf("number") },
  }));
  const wanted = { prefix: keyBytes("app/"), puts };
  const request = { ...wanted, ifRevision: null, dryRun: false, requestId: null, awaitsCheck: true, ...options };
  const pin = new HistoryPin();
  const { revision, plan } = await applyKeys({ store: client, clock: systemPlatform.clock }, request, pin.add({}));
  const applied = { prefix: "app/", wanted, revision, hasWritten: revision > plan.revision, pin };
  return {
    applied,
    pass: () => acceptApply(client, applied),
    fail: async (through = client) => (await rejectApply(through, applied, "Undo")).kind,
  };
}

const [first, second, third] = [
  { a: 1, b: 1 },
  { a: 2, b: 1 },
  { a: 2, b: 2 },
];

function afterFirst(body: (client) => Promise<void>, options = {}): Promise<void> {
  return inVirtualTime({ nodes: 1, ...options }, async ({ client }) => {
    await client.apply("app/", first);
    await body(client);
  });
}

test.each([9, 10])("at level %d, a failed check is undone, but never changes a later deployment", (level) =>
  afterFirst(
    async (client) => {
      expect(await (await startCheck(client, second)).fail()).toBe("undone");
      const slow = await startCheck(client, second);
      await (await startCheck(client, third)).pass();
      expect(await slow.fail()).toBe("replaced");
      expect((await client.get("app/a")).text).toBe("2");
    },
    { level },
  ),
);

test("an undo changes nothing if a deployment lands just before its write", () =>
  afterFirst(async (client) => {
    const check = await startCheck(client, second);
    const delayed = new Proxy(client, {
      get(_, name) {
        if (name !== "txn") return client[name].bind(client);
        return async (txn, options) => {
          if (txn.then.length > 0) await client.apply("app/", third);
          return client.txn(txn, options);
        };
      },
    });
    expect(await check.fail(delayed)).toBe("replaced");
    expect(await documentOf(client)).toEqual(third);
  }));

test("two overlapping checks that fail restore the deployment before both, in any order", () =>
  afterFirst(async (client) => {
    for (const order of ["earlier first", "later first", "at once"]) {
      const checks = [await startCheck(client, second), await startCheck(client, third)];
      if (order === "at once") await Promise.all(checks.map(({ fail }) => fail()));
      else for (const { fail } of order === "later first" ? checks.reverse() : checks) await fail();
      expect(await documentOf(client)).toEqual(first);
      expect((await client.deployments("app/")).at(-1)).toMatchObject({ number: 1, status: "current" });
    }
  }));

test("a rollback skips a deployment that has failed its check, unless a user has restored it", () =>
  afterFirst(async (client) => {
    const slow = await startCheck(client, second);
    await client.apply("app/", third);
    await slow.fail();
    expect((await client.rollback("app/")).deployment).toBe(1);
    await client.rollback("app/", { deployment: 2 });
    expect(await (await startCheck(client, second)).fail()).toBe("unchanged");
    expect(await (await startCheck(client, { ...second, c: 1 })).fail()).toBe("undone");
    expect(await documentOf(client)).toEqual(second);
  }));

test("the failed check of an apply without changes undoes only a deployment that has never passed its check", () =>
  afterFirst(async (client) => {
    const failAgain = async (values) => (await startCheck(client, values)).fail();
    expect(await failAgain(first)).toBe("unchanged");
    await startCheck(client, second);
    expect(await failAgain(second)).toBe("undone");
    expect(await documentOf(client)).toEqual(first);
    await startCheck(client, second);
    const revision = await client.revision();
    await (await startCheck(client, second)).pass();
    expect(await failAgain(second)).toBe("unchanged");
    expect(await client.revision()).toBe(revision);
  }));

test.each([9, 10])("at level %d, a failed check keeps the hotfixes, and undoes the rest in one revision", (level) =>
  afterFirst(
    async (client) => {
      const { applied } = await startCheck(client, { a: 2, b: 2, c: 2, d: 2 });
      await client.put("app/b", "9");
      const { revision } = await client.put("app/c", "9");
      const error = await undoApply({ ...applied, client }, "the check exited with 1");
      expect(error.message).toContain("The apply was undone, except for later writes to app/b, app/c");
      expect(await client.revision()).toBe(revision + 1);
      expect((await client.range({ prefix: "app/" })).items.map(({ text }) => text)).toEqual(["1", "9", "9"]);
      const { conflicts } = await client.apply("app/", { a: 3, b: 1 }, { failOnHotfix: true });
      expect(conflicts).toMatchObject([{ key: "b" }, { key: "c" }]);
    },
    { level },
  ),
);

test("a failed check restores no key above or below a hotfix", async () => {
  for (const [before, after] of [
    ["c", "c/d"],
    ["c/d", "c"],
  ])
    await afterFirst(async (client) => {
      await (await startCheck(client, { ...first, [before]: 1 })).pass();
      const check = await startCheck(client, { ...second, [after]: 2 });
      const { revision } = await client.put(`app/${after}`, "9");
      expect(await check.fail()).toBe("stuck");
      expect(await client.revision()).toBe(revision);
    });
});

test("a hotfix of every change leaves nothing to undo, and a later rollback skips that deployment", () =>
  afterFirst(async (client) => {
    const check = await startCheck(client, second);
    await client.put("app/a", "9");
    expect(await check.fail()).toBe("overwritten");
    await client.apply("app/", { a: 9, b: 2 });
    expect((await client.rollback("app/")).deployment).toBe(1);
  }));

test("a check does not pass after its apply was undone", () =>
  afterFirst(async (client) => {
    const check = await startCheck(client, second);
    await check.fail();
    expect((await rejection(check.pass())).message).toContain("the input is not in effect: app/a");
  }));

test("a check sees the first types of unchanged keys, and its failure removes them and adopts no hotfix", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    for (const name of ["a", "b"]) await client.put(`app/${name}`, "1");
    const check = await startCheck(client, first);
    expect(await documentOf(client)).toEqual(first);
    await (await startCheck(client, { ...first, c: 1 })).fail();
    expect(await check.fail()).toBe("undone");
    expect(await documentOf(client)).toEqual({ a: "1", b: "1" });
    const { conflicts } = await client.apply("app/", third, { failOnHotfix: true });
    expect(conflicts).toMatchObject([{ key: "a" }, { key: "b" }]);
  }));

test("an apply that stays in effect without a quorum does not exit as one that was not applied", () =>
  inVirtualTime(async ({ client, cluster, follower, other }) => {
    const { applied, pass } = await startCheck(client, first);
    for (const { id } of [follower, other]) cluster.kill(id);
    const errors = [await undoApply({ ...applied, client }, "the check exited with 1"), await rejection(pass())];
    for (const error of errors) expect(error).toMatchObject({ exit: 4, applied: "yes" });
  }));

test("an apply with a check is refused if its undo would exceed one revision", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const names = [..."abcdefgh"];
    for (const name of names) await client.put(`app/${name}`, new Uint8Array(2 ** 20));
    const revision = await client.revision();
    const start = () => startCheck(client, Object.fromEntries(names.map((name) => [name, 1])), { failOnHotfix: false });
    expect(await rejection(start())).toMatchObject({ code: "TOO_LARGE", applied: "no" });
    expect(await client.revision()).toBe(revision);
    await client.put("app/a", "0");
    expect(await (await start()).fail()).toBe("undone");
  }));
