/** The largest etcd requests for keys, leases, locks and elections. They run on the state of `loadKeys`. */
import { compareResults, compareTargets, sortOrders, sortTargets } from "../../src/protocols/etcd/proto/kv_messages.ts";
import type { Case, EtcdRequest, Table } from "./cases.ts";
import { doomedKeys, longestKey } from "./key_cases.ts";
import type { MeteredNode } from "./metered_node.ts";
import { bytes, crowdedLease, keyAt, KiB, leaseWithKeys, MiB, sizes, times } from "./states.ts";

export const one = (message: object): EtcdRequest => ({ messages: [message] });

const prefix = (text: string): object => ({ key: bytes(text), range_end: bytes(`${text.slice(0, -1)}0`) });
const smallKeys = { key: bytes("k/"), range_end: bytes(keyAt("k/", sizes.keys / 4)) };
const largestValue = Buffer.alloc(1.5 * MiB - 9 * KiB, "v");
const [descend, byMod, byValue] = [
  sortOrders.indexOf("DESCEND"),
  sortTargets.indexOf("MOD"),
  sortTargets.indexOf("VALUE"),
];
/** Holds for every key. */
const differs = {
  result: compareResults.indexOf("NOT_EQUAL"),
  target: compareTargets.indexOf("VALUE"),
  value: bytes("x"),
};

/** 64 times the operations of a flat transaction. */
function nested(
  share: number,
  operation: (index: number) => object,
  compare: (index: number) => object[] = () => [],
): EtcdRequest {
  const inner = (outer: number): object => ({
    request_txn: {
      compare: compare(outer),
      success: times(63, (at) => operation(126 * outer + at)),
      failure: times(63, (at) => operation(126 * outer + 63 + at)),
    },
  });
  return one({ success: times(64 * share, inner) });
}

const range = (what: string, options: object): Case => ({ what, request: () => one({ ...smallKeys, ...options }) });

/** Makes a new lease the only candidate of an election. */
async function leader(node: MeteredNode): Promise<object> {
  const name = `ke${node.nextNumber()}`;
  const lease = await leaseWithKeys(node, `${name}/`, 1);
  const { kvs } = (await node.admin(`GET /v1/kv?prefix=${name}/`)) as { kvs: { create_revision: number }[] };
  return { name: bytes(name), key: bytes(keyAt(`${name}/`, 0)), rev: kvs[0]?.create_revision, lease };
}

/** Contends in the long queue with the key of its holder, so that the call returns. */
const holder = { name: bytes("kq"), lease: crowdedLease };

export const etcdCases: Table = {
  "/etcdserverpb.KV/Range": [
    range("all keys", {}),
    range("a count", { count_only: true }),
    { ...range("an old revision", { revision: 1000 }), onePass: "count" },
    range("sorted by value", { sort_order: descend, sort_target: byValue }),
    range("the newest key", { sort_order: descend, sort_target: byMod, limit: 1 }),
    range("filtered", { min_mod_revision: sizes.keys, keys_only: true }),
    { what: "large values", request: () => one(prefix("kv/")) },
  ],
  "/etcdserverpb.KV/RangeStream": [range("all keys", {}), { what: "large values", request: () => one(prefix("kv/")) }],
  "/etcdserverpb.KV/Put": [{ request: () => one({ key: bytes(longestKey), value: largestValue, prev_kv: true }) }],
  "/etcdserverpb.KV/DeleteRange": [
    { request: async (node) => one({ ...prefix(await doomedKeys(node)), prev_kv: true }) },
  ],
  "/etcdserverpb.KV/Txn": [
    {
      what: "the most nested puts",
      onePass: "nestedTxn",
      request: (_, share) =>
        nested(share, (at) => ({
          request_put: { key: bytes(keyAt("kt/", at)), value: Buffer.alloc(150), prev_kv: true },
        })),
    },
    {
      what: "the most nested deletes and puts",
      onePass: "nestedTxn",
      request: (_, share) =>
        nested(share, (at) =>
          at % 2 === 0
            ? { request_put: { key: bytes(keyAt("kt/", at)) } }
            : { request_delete_range: { ...prefix(`${keyAt("ku/", at)}/`), prev_kv: true } },
        ),
    },
    {
      what: "the most nested comparisons and gets",
      onePass: "nestedTxn",
      request: (_, share) =>
        nested(
          share,
          (at) => ({ request_range: { key: bytes(keyAt("k/", at)) } }),
          (outer) => times(64, (at) => ({ key: bytes(keyAt("k/", 64 * outer + at)), ...differs })),
        ),
    },
    {
      what: "the most range comparisons before a write",
      request: () =>
        one({
          compare: times(128, () => ({ ...smallKeys, range_end: bytes(keyAt("k/", 3000)), ...differs })),
          success: [{ request_put: { key: bytes("kx") } }],
        }),
    },
    {
      what: "range comparisons without a write",
      request: () => one({ compare: times(2, () => ({ ...smallKeys, ...differs })) }),
    },
    { what: "large values", request: () => one({ success: times(8, () => ({ request_range: prefix("kv/") })) }) },
    { what: "a large range", request: () => one({ success: [{ request_range: smallKeys }] }) },
    {
      what: "a large sorted range after the most puts",
      request: () =>
        one({
          success: [
            ...times(127, (at) => ({ request_put: { key: bytes(keyAt("k/", at)) } })),
            { request_range: { ...smallKeys, sort_order: descend, sort_target: byMod, limit: 1 } },
          ],
        }),
    },
  ],
  "/etcdserverpb.Watch/Watch": [
    {
      what: "the history",
      request: () => ({
        ...one({ create_request: { ...smallKeys, start_revision: 2, prev_kv: true } }),
        responses: 20,
      }),
    },
    {
      what: "many watches",
      request: () => ({
        messages: times(5000, (at) => ({ create_request: { key: bytes(keyAt("k/", at)) } })),
        responses: 5000,
      }),
    },
  ],
  "/etcdserverpb.Lease/LeaseGrant": [
    { request: (node) => one({ TTL: 3600, ID: 2n ** 62n + BigInt(node.nextNumber()) }) },
  ],
  "/etcdserverpb.Lease/LeaseRevoke": [
    { request: async (node) => one({ ID: await leaseWithKeys(node, "kd/", 50_000) }) },
  ],
  "/etcdserverpb.Lease/LeaseTimeToLive": [{ request: () => one({ ID: crowdedLease, keys: true }) }],
  "/etcdserverpb.Lease/LeaseLeases": [{}],
  "/etcdserverpb.Lease/LeaseKeepAlive": [
    { request: () => ({ messages: times(10_000, (at) => ({ ID: 1 + (at % sizes.leases) })), responses: 10_000 }) },
  ],
  "/v3lockpb.Lock/Lock": [{ request: () => one(holder) }],
  "/v3lockpb.Lock/Unlock": [{ request: () => one({ key: bytes(longestKey) }) }],
  "/v3electionpb.Election/Campaign": [{ request: () => one({ ...holder, value: largestValue }) }],
  "/v3electionpb.Election/Leader": [{ request: () => one({ name: holder.name }) }],
  "/v3electionpb.Election/Observe": [{ request: () => ({ ...one({ name: holder.name }), responses: 1 }) }],
  "/v3electionpb.Election/Proclaim": [
    { request: async (node) => one({ leader: await leader(node), value: largestValue }) },
  ],
  "/v3electionpb.Election/Resign": [{ request: async (node) => one({ leader: await leader(node) }) }],
  // These come last, because other cases read the history. Each compaction discards half of it.
  "/etcdserverpb.KV/Compact": [
    { user: "root", request: async (node) => one({ revision: await nextCompaction(node) }) },
  ],
  "POST /v1/compact": [{ user: "root", request: async (node) => ({ body: { revision: await nextCompaction(node) } }) }],
  "GET /v1/snapshot": [{ user: "root" }],
  "/etcdserverpb.Maintenance/Hash": [{ user: "root" }],
  "/etcdserverpb.Maintenance/HashKV": [{ user: "root" }],
  "/etcdserverpb.Maintenance/Snapshot": [{ user: "root" }],
  "/etcdserverpb.Maintenance/Defragment": [{ user: "root" }],
};

async function nextCompaction(node: MeteredNode): Promise<number> {
  const history = await node.admin("GET /v1/history?key=kx&limit=1");
  return Math.floor((Number(history["revision"]) + Number(history["compacted_revision"])) / 2);
}
