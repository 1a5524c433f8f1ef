/** A revert of every combination of a key's old state, its changed state and its present state. */
import { expect, test } from "bun:test";
import { type UndoClient, undoRevision } from "../../src/client/apply/undo.ts";
import type { Client } from "../../src/client/client.ts";
import { HistoryPin } from "../../src/client/history_pin.ts";
import { differences } from "../../src/client/keys/differences.ts";
import {
  expectedResults,
  isWritten,
  revert,
  revertInBatches,
  type RevertOutcome,
  type RevertStore,
} from "../../src/client/keys/revert.ts";
import { revertStoreOf } from "../../src/client/keys/revert_store.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { rejection } from "../helpers/errors.ts";

/** A value and the name of its lease. */
const states = ["", "1", "2", "1 first", "1 second"];
/** This lease ends between the change and the write of the present state. */
const expiring = "1 ended";
const hasLease = (state: string): boolean => state.length > 1;

function outcomeOf(old: string, changed: string, present: string): RevertOutcome {
  const isUntouched = present === changed || (changed === expiring && present === "");
  if (isUntouched && old !== expiring && old !== present) return old === "" ? "deleted" : "restored";
  if (present === old || (hasLease(old) && present[0] === old[0])) return "unchanged";
  if (old === expiring && (present === "" || hasLease(present))) return "lease_expired";
  return isUntouched ? "permanent" : "conflict";
}

test("a revert restores the value and lease of exactly the keys that have the changed value and lease, as predicted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const grant = async (): Promise<number> => (await client.lease.grant({ ttlMs: 600_000 })).id;
    const leases = { none: 0, first: await grant(), second: await grant(), ended: await grant() };
    const parse = (state: string) => ({ value: state[0], lease: leases[state.slice(2) || "none"] });
    const earlier = [...states, expiring];
    const rows = earlier.flatMap((old) =>
      earlier.flatMap((changed) => [null, ...states].map((now) => [old, changed, now])),
    );
    const write = async (column: number): Promise<number> => {
      const writes = rows
        .filter((row) => row[column] !== null)
        .map((row) => {
          const [key, { value, lease }] = [JSON.stringify(row), parse(row[column])];
          return value === undefined ? client.delete(key) : client.put(key, value, { lease: lease || undefined });
        });
      await Promise.all(writes);
      return client.revision();
    };
    const span = { from: await write(0), until: await write(1) };
    await client.lease.revoke(leases.ended);
    await write(2);
    const outcomesOf = async (run: typeof revert | typeof expectedResults) => {
      const results = run(revertStoreOf(client), differences(client, {}, span, { leases: true }));
      return new Map(await Array.fromAsync(results, ({ key, outcome }) => [Buffer.from(key).toString(), outcome]));
    };
    const [predicted, outcomes] = [await outcomesOf(expectedResults), await outcomesOf(revert)];
    const stored = new Map((await client.range({})).items.map((item) => [item.keyText, item]));
    for (const [old, changed, now] of rows) {
      const key = JSON.stringify([old, changed, now]);
      const present = now ?? (changed === expiring ? "" : changed);
      const outcome = old === changed ? undefined : outcomeOf(old, changed, present);
      expect([key, predicted.get(key), outcomes.get(key)]).toEqual([key, outcome, outcome]);
      const { text: value, lease = 0 } = stored.get(key) ?? {};
      expect({ key, value, lease }).toEqual({ key, ...parse(isWritten(outcome) ? old : present) });
    }
  }));

/** Deletes `keys`, and reverts that. Calls `interfere` before each transaction. Returns the outcomes and their revisions. */
async function undeleteAround(client: Client, keys: readonly string[], interfere: (round: number) => unknown) {
  const { revision: until } = await client.txn({ then: keys.map((key) => ({ delete: key })) }, { large: true });
  const store = revertStoreOf(client);
  let round = 0;
  const txn: RevertStore["txn"] = async (...args) => {
    await interfere(round++);
    return store.txn(...args);
  };
  const results = await Array.fromAsync(revert({ ...store, txn }, differences(client, {}, { from: until - 1, until })));
  const restored = results.filter(({ outcome }) => outcome === "restored");
  const items = await Promise.all(restored.map(({ key }) => client.get(key)));
  return {
    skipped: results.flatMap(({ key, outcome }) => (outcome === "restored" ? [] : `${Buffer.from(key)} ${outcome}`)),
    revisions: new Set(items.map((item) => item.modRevision)).size,
  };
}

test("a revert is one revision although leases have ended before it, or end while it runs", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { id: lease } = await client.lease.grant({ ttlMs: 600_000 });
    const keys = ["a", "b", "c", "d", "e", "f"];
    for (const key of keys) await client.put(key, "1", { b: { ttlMs: 600_000 }, e: { lease } }[key]);
    expect(await undeleteAround(client, keys, (round) => round === 1 && client.lease.revoke(lease))).toEqual({
      skipped: ["b lease_expired", "e lease_expired"],
      revisions: 1,
    });
  }));

test("a revert of keys with hundreds of leases skips only the keys whose leases have ended", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const keys = Array.from({ length: 300 }, (_, at) => `key${100 + at}`);
    const leases = await Promise.all(keys.map(() => client.lease.grant({ ttlMs: 600_000 })));
    await Promise.all(keys.map((key, at) => client.put(key, "1", { lease: leases[at].id })));
    const ended = [5, 130, 299]; // one in each batch of lease queries
    const revokeEnded = () => Promise.all(ended.map((at) => client.lease.revoke(leases[at].id)));
    expect(await undeleteAround(client, keys, (round) => round === 0 && revokeEnded())).toEqual({
      skipped: ended.map((at) => `${keys[at]} lease_expired`),
      revisions: 1,
    });
  }));

test("a revert is one revision although another client writes one more of its keys before each attempt", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const keys = Array.from({ length: 128 }, (_, at) => `key${100 + at}`);
    const putAll = () => client.txn({ then: keys.map((key) => ({ put: key, value: "1" })) });
    await putAll();
    expect(await undeleteAround(client, keys, (round) => round < 20 && client.put(keys[6 * round], "2"))).toEqual({
      skipped: Array.from({ length: 20 }, (_, round) => `${keys[6 * round]} conflict`),
      revisions: 1,
    });
    await putAll();
    const error = await rejection(undeleteAround(client, keys, (round) => client.put(keys[round], "2")));
    expect(error).toMatchObject({ code: "PRECONDITION_FAILED", applied: "no" });
    expect(new Set((await client.range({})).items.map(({ text }) => text))).toEqual(new Set(["2"]));
  }));

test("a revert splits values that exceed one transaction, and keeps later writes over large values", () =>
  withSingleNode(async ({ client }) => {
    const keys = Array.from({ length: 9 }, (_, at) => `key${at}`);
    for (const key of keys) await client.put(key, new Uint8Array(1_000_000));
    for (const key of ["changed", "deleted"]) await client.put(key, new Uint8Array(1_100_000), { large: true });
    const from = await client.revision();
    await client.deleteRange({});
    const { revision: until } = await client.put("changed", "1");
    for (const key of ["changed", "deleted"]) await client.put(key, "later");
    const outcomes: string[] = [];
    for await (const { outcome } of revert(revertStoreOf(client), differences(client, {}, { from, until })))
      outcomes.push(outcome);
    expect(outcomes).toEqual(["conflict", "conflict", ...keys.map(() => "restored")]);
  }));

test("a revert in batches rejects only after its other transactions have ended", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    await Promise.all(Array.from({ length: 129 }, (_, at) => client.put(`key${at}`, "1")));
    const { revision: until } = await client.deleteRange({});
    const store = revertStoreOf(client);
    const txn: RevertStore["txn"] = (steps, size) =>
      steps.then.length > 1
        ? client.txn(steps, { signal: AbortSignal.abort() })
        : world.sleep(1000).then(() => store.txn(steps, size));
    const changes = differences(client, {}, { from: until - 1, until });
    await rejection(Array.fromAsync(revertInBatches({ ...store, txn }, changes)));
    expect((await client.range({})).items).toHaveLength(1);
  }));

test("an undo that is aborted between its revisions has an unknown outcome", () =>
  withSingleNode(async ({ client }) => {
    for (const key of ["a", "b"]) await client.put(key, new Uint8Array(4_000_000), { large: true });
    const { revision } = await client.deleteRange({});
    const aborting = new AbortController();
    const interrupted: UndoClient = {
      ...Object.fromEntries(["checkOptions", "scan", "run"].map((name) => [name, client[name].bind(client)])),
      put: (...args) => client.put(...args).finally(() => aborting.abort()),
    };
    const error = await rejection(
      undoRevision(
        interrupted,
        { prefix: "", revision, pin: new HistoryPin() },
        { atomic: false, signal: aborting.signal },
      ),
    );
    expect([error.name, await client.revision()]).toEqual(["UnknownOutcomeError", revision + 1]);
  }));
