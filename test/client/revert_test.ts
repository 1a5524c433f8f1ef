/** A revert of every combination of a key's old state, its changed state and its present state. */
import { expect, test } from "bun:test";
import { differences, revert } from "../../src/client/keys/revert.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { withSingleNode } from "../cluster/single_node.ts";

/** A value and the name of its lease. */
const states = ["", "1", "2", "1 first", "1 second"];

test("a revert restores the value and lease of exactly the keys that have not been written since", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const grant = async (): Promise<number> => (await client.lease.grant({ ttlMs: 600_000 })).id;
    const leases = { none: 0, first: await grant(), second: await grant() };
    const parse = (state: string) => ({ value: state[0], lease: leases[state.slice(2) || "none"] });
    const rows = states.flatMap((old) =>
      states.flatMap((changed) => [null, ...states].map((now) => [old, changed, now])),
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
    await write(2);
    const outcomes = new Map<string, string>();
    for await (const { key, outcome } of revert(client, differences(client, {}, span, { leases: true })))
      outcomes.set(Buffer.from(key).toString(), outcome);
    const stored = new Map((await client.range({})).items.map((item) => [item.keyText, item]));
    for (const [old, changed, now] of rows) {
      const key = JSON.stringify([old, changed, now]);
      const isUntouched = now === null || now + changed === "";
      const isBack = now === old || (parse(old).lease !== 0 && now?.[0] === old[0]);
      const outcome = isUntouched ? (old === "" ? "deleted" : "restored") : isBack ? "unchanged" : "conflict";
      expect([key, outcomes.get(key)]).toEqual([key, old === changed ? undefined : outcome]);
      const { text: value, lease = 0 } = stored.get(key) ?? {};
      expect({ key, value, lease }).toEqual({ key, ...parse(isUntouched ? old : now) });
    }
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
    for await (const { outcome } of revert(client, differences(client, {}, { from, until }))) outcomes.push(outcome);
    expect(outcomes).toEqual(["conflict", "conflict", ...keys.map(() => "restored")]);
  }));
