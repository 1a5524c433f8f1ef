/** Many etcd calls take several requests to the store. Another client writes before each of those requests in turn. */
import { expect, test } from "bun:test";
import { simulation } from "../../../src/lib/simulation.ts";
import { keyText } from "../../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../../cluster/virtual_cluster.ts";
import { compact, del, delRange, encodeCommands, put, range, type TestCommand } from "../../store/driver.ts";
import { bytes } from "./etcd_cluster.ts";
import { is, opDelete, opGet, opPut, opTxn, type Txn } from "./kv_calls.ts";

type Call = readonly [method: string, request: object];

const lease = 7;
const initial = [delRange("a", "z"), put("a", "1"), put("b", "1"), { ...put("c", "1"), lease }];
const rivals: Readonly<Record<string, readonly TestCommand[]>> = {
  overwrite: [put("a", "2"), put("b", "2"), put("c", "2")],
  delete: [del("a"), del("c")],
  create: [put("a0", "2"), put("d", "2")],
};

const all = { key: bytes("a"), range_end: bytes("e") };
const txn = (request: Txn): Call => ["KV/Txn", opTxn(request).request_txn];
const nested = (...compare: NonNullable<Txn["if"]>): Call =>
  txn({ then: [opTxn({ if: compare, then: [opPut("x", "then")], else: [opPut("x", "else")] })] });

/** Each call with rivals that change its result. */
const calls: Readonly<Record<string, readonly [Call, ...rivals: string[]]>> = {
  "sorted range": [["KV/Range", { ...all, sort_order: 2, limit: 3 }], "overwrite", "delete"],
  "limited range": [["KV/Range", { ...all, limit: 2 }], "delete", "create"],
  "put that keeps the value": [
    ["KV/Put", { key: bytes("c"), ignore_value: true, prev_kv: true }],
    "overwrite",
    "delete",
  ],
  "put that keeps the lease": [
    ["KV/Put", { key: bytes("c"), value: bytes("3"), ignore_lease: true }],
    "overwrite",
    "delete",
  ],
  "transaction that keeps a value": [txn({ then: [opPut("c", "", { ignore_value: true })] }), "overwrite"],
  "else branch that keeps a lease": [
    txn({ if: [is("x", 1)], else: [opPut("c", "3", { ignore_lease: true })] }),
    "overwrite",
  ],
  "create or get": [txn({ if: [is("a", 0)], then: [opPut("a", "3")], else: [opGet("a")] }), "delete"],
  "read-only transaction": [
    txn({ if: [is("a", "1"), is("b", "1"), is("c", "1")], then: [opGet("a"), opGet("c")] }),
    "overwrite",
  ],
  "read-only range comparison": [
    txn({ if: [is("x", 0), is("a", "1", "e")], then: [opGet("a")], else: [opGet("c")] }),
    "overwrite",
  ],
  "range before a write": [txn({ then: [opGet("a", "e", { limit: 1 }), opPut("a", "3")] }), "create"],
  "range between writes": [txn({ then: [opPut("a", "3"), opGet("a", "e"), opDelete("c")] }), "overwrite"],
  "range without a change": [txn({ then: [opDelete("x"), opGet("a", "e")] }), "overwrite"],
  "delete of a range": [txn({ then: [opDelete("a", "e", true)] }), "create"],
  "comparison of a key": [nested(is("a", "1")), "overwrite"],
  "comparison of a missing key": [nested(is("d", 0)), "create"],
  "range comparison that holds": [nested(is("a", "1", "e")), "overwrite", "create"],
  "range comparison that fails": [nested(is("a", "2", "e")), "overwrite"],
  "comparison of an empty range": [nested(is("c0", "2", "e")), "create"],
};

/** Returns a function that runs a call on the initial keys, and `rival` before the call's request number `step`. */
async function newRace({ leader, newSession }: Scene) {
  const [session, store, { router }] = [newSession(), leader.node.storeOf(0), leader.service.context];
  const route = router.route.bind(router);
  const write = (commands: readonly TestCommand[]) =>
    new Promise((done) => leader.node.write(0, { commands: encodeCommands(commands), count: commands.length }, done));
  await session.etcd(leader, "Lease/LeaseGrant", { ID: lease, TTL: 3600 });
  return async (call: (revision: number) => Call, rival: readonly TestCommand[] = [], step = Infinity) => {
    await write([...initial, compact(store.revision)]);
    const { revision } = store;
    let steps = 0;
    router.route = (...args) => (steps++ === step ? void write(rival).then(() => route(...args)) : route(...args));
    const response = await session.etcd(leader, ...call(revision)).catch(String);
    expect(steps).toBeGreaterThan(0);
    if (steps <= step && rival.length > 0) await write(rival);
    const outcome = JSON.stringify({ response, keys: range(store).items }, function (name, value) {
      if (this[name] instanceof Uint8Array) return keyText(this[name]);
      return /revision/i.test(name) && value > 0 ? value - revision : name === "cluster_id" ? undefined : value;
    });
    return { steps, outcome: JSON.parse(outcome) };
  };
}

test("a call of several steps takes effect either before or after a concurrent write", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const race = await newRace(scene);
    for (const [name, [call, ...rivalNames]] of Object.entries(calls)) {
      for (const rivalName of rivalNames) {
        const rival = rivals[rivalName];
        simulation.pageSizeMax = Infinity;
        const serial = [(await race(() => call, rival, 0)).outcome, (await race(() => call, rival)).outcome];
        simulation.pageSizeMax = 2;
        for (let step = 1, isLast = false; !isLast; step++) {
          const { steps, outcome } = await race(() => call, rival, step);
          expect(serial, `${name}, ${rivalName} before step ${step}`).toContainEqual(outcome);
          isLast = steps <= step + 1;
        }
      }
    }
  }).finally(() => (simulation.pageSizeMax = Infinity)));

test("a transaction that differs from a compare-and-swap in one field has the result of its nested form", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const race = await newRace(scene);
    const variantsAt = (revision: number): readonly Txn[] => {
      const [holds, fails] = [{ ...is("c", 0), target: 2, mod_revision: revision }, is("c", 0)];
      const comparisons = [
        ...[1, 2, 3].map((result) => ({ ...holds, result })),
        ...[0, -1].map((mod_revision) => ({ ...holds, mod_revision })),
        { ...holds, key: bytes("a") },
        { ...fails, target: 1, create_revision: revision },
        is("c", 1),
      ];
      const puts = [{}, { lease }, { lease: 8 }, { prev_kv: true }, { ignore_value: true }, { ignore_lease: true }];
      const gets = [{}, { keys_only: true }, { count_only: true }, { revision: revision - 1 }, { key: bytes("a") }];
      const then = [opPut("c", "")];
      return [
        ...comparisons.map((one) => ({ if: [one], then })),
        ...puts.map((fields) => ({ if: [holds], then: [opPut("c", "", fields)] })),
        ...gets.map((fields) => ({ if: [fails], then, else: [opGet("c", "", fields)] })),
        { if: [holds, fails], then },
        { if: [holds], then: [...then, opPut("x", "")] },
        { if: [fails], then, else: [opGet("c"), opPut("x", "")] },
        { if: [fails], then, else: [opDelete("c")] },
        { if: [is("a0", 0, "e")], then: [opPut("a0", "")] },
        { if: [is("a", 0)], then: [opPut("a", "")], else: [opGet("a", "e")] },
        ...[3, 4].map((target) => ({ if: [{ ...is("a", 0), target }], then: [opPut("a", "")] })),
      ];
    };
    for (const at of variantsAt(0).keys()) {
      const { outcome } = await race((revision) => txn(variantsAt(revision)[at]));
      const { response, keys } = (await race((revision) => txn({ then: [opTxn(variantsAt(revision)[at])] }))).outcome;
      const inner = response.responses ? { ...response.responses[0].response_txn, header: response.header } : response;
      expect(outcome, `variant ${at}`).toEqual({ response: inner, keys });
    }
  }));
