/** The bulk calls of etcd's API, over gRPC and over the JSON gateway. */
import {
  eventTypes,
  type KeyValue,
  type RangeRequest,
  sortOrders,
  sortTargets,
  type WatchCreateRequest,
} from "../../src/protocols/etcd/proto/kv_messages.ts";
import { leaseCount, leasedKeys, pick, type Span } from "./data.ts";
import { call as unary, keysOf, methods, stream, type Transport } from "./etcd_calls.ts";
import {
  type Call,
  type Changes,
  CompactedError,
  expectDeletes,
  expectReplay,
  expectSnapshotBytes,
  type Kind,
  largePut,
  type PoolCall,
  replayOf,
  someRange,
  txnRanges,
  wholeSet,
} from "./kind.ts";
import type { Link } from "./link.ts";
import { expectEqual, expectValues } from "./outcomes.ts";

/** etcd serves this call only from version 3.7 on. */
export const rangeStreamKind: Kind = { name: "grpc-range-stream", run: rangeStream };

export const etcdKinds: readonly Kind[] = (["grpc", "gateway"] as const).flatMap((via): Kind[] => [
  { name: `${via}-range`, run: (call) => range(call, via, someRange(call), {}) },
  {
    name: `${via}-range-sorted-limit`,
    run: (call) => range(call, via, wholeSet(call), { ...someOrder(call), limit: pick(call.random, [1, 5]) }),
  },
  { name: `${via}-range-sorted`, run: (call) => range(call, via, someRange(call), someOrder(call)) },
  { name: `${via}-range-filtered`, run: (call) => filteredRange(call, via) },
  { name: `${via}-range-keys`, run: (call) => range(call, via, wholeSet(call), { keys_only: true }) },
  { name: `${via}-txn`, run: (call) => txn(call, via) },
  { name: `${via}-put`, run: (call) => put(call, via) },
  { name: `${via}-delete`, pool: "deletes", run: (call) => deleteRange(call, via) },
  { name: `${via}-watch-previous`, pool: "watches", run: (call) => watchDeletes(call, via, { fragment: false }) },
  { name: `${via}-watch-fragments`, pool: "watches", run: (call) => watchDeletes(call, via, { fragment: true }) },
  { name: `${via}-watch-replay`, isDefaultSpaceOnly: true, run: (call) => replay(call, via) },
  {
    name: `${via}-leases`,
    isDefaultSpaceOnly: true,
    async run({ link }) {
      expectEqual("the number of leases", (await unary(link, methods.leases, {}, via)).leases.length, leaseCount);
    },
  },
  {
    name: `${via}-lease-keys`,
    isDefaultSpaceOnly: true,
    async run({ link }) {
      const { keys } = await unary(link, methods.timeToLive, { ID: 1, keys: true }, via);
      expectEqual("the number of keys", keys.length, leasedKeys.count);
    },
  },
  {
    name: `${via}-snapshot`,
    isDefaultSpaceOnly: true,
    isDownload: true,
    run: async ({ link, data }) => expectSnapshotBytes(await downloadSnapshot(link, via), data),
  },
]);

/** Returns the size of the snapshot. */
export async function downloadSnapshot(link: Link, via: Transport): Promise<number> {
  let bytes = 0;
  for await (const { blob } of stream(link, methods.snapshot, {}, via)) bytes += blob.length;
  return bytes;
}

async function range({ link }: Call, via: Transport, span: Span, options: Partial<RangeRequest>): Promise<void> {
  const { kvs, count } = await unary(link, methods.range, { ...keysOf(span.range), ...options }, via);
  expectEqual("the count", count, span.count);
  expectValues(lengthsOf(kvs), {
    count: Math.min(span.count, options.limit ?? Infinity),
    valueBytes: options.keys_only === true ? 0 : span.valueBytes,
  });
}

function someOrder({ random }: Call): Partial<RangeRequest> {
  return { sort_order: sortOrders.indexOf("DESCEND"), sort_target: random.integer(0, sortTargets.length - 1) };
}

/** The filter passes either every key of a range, or no key of a whole set. */
async function filteredRange(call: Call, via: Transport): Promise<void> {
  if (call.random.next() < 0.5) return range(call, via, someRange(call), { min_mod_revision: 2 });
  const { kvs } = await unary(
    call.link,
    methods.range,
    { ...keysOf(wholeSet(call).range), max_create_revision: 1 },
    via,
  );
  expectEqual("the number of values", kvs.length, 0);
}

async function rangeStream(call: Call): Promise<void> {
  const span = someRange(call);
  const lengths: number[] = [];
  for await (const { range_response } of stream(call.link, methods.rangeStream, keysOf(span.range)))
    for (const { value } of range_response?.kvs ?? []) lengths.push(value.length);
  expectValues(lengths, span);
}

async function txn(call: Call, via: Transport): Promise<void> {
  const spans = txnRanges(call);
  const write = pick(call.random, [
    [],
    [{ request_put: { key: Buffer.from("scratch/txn"), value: Buffer.from("written") } }],
  ]);
  const success = [...spans.map((span) => ({ request_range: keysOf(span.range) })), ...write];
  const { responses } = await unary(call.link, methods.txn, { success }, via);
  for (const [index, span] of spans.entries())
    expectValues(lengthsOf(responses[index]?.response_range?.kvs ?? []), span);
}

async function put(call: Call, via: Transport): Promise<void> {
  const { key, value } = largePut(call, 1.5e6);
  const { prev_kv } = await unary(call.link, methods.put, { key: Buffer.from(key), value, prev_kv: true }, via);
  if (prev_kv !== null) expectEqual("the length of the previous value", prev_kv.value.length, value.length);
}

async function deleteRange({ link, span }: PoolCall, via: Transport): Promise<void> {
  const { deleted, prev_kvs } = await unary(link, methods.deleteRange, { ...keysOf(span.range), prev_kv: true }, via);
  expectEqual("the number of deleted keys", deleted, span.count);
  expectValues(lengthsOf(prev_kvs), span);
}

function watchDeletes(call: PoolCall, via: Transport, options: Partial<WatchCreateRequest>): Promise<void> {
  return expectDeletes(call, watch(call.link, via, { ...keysOf(call.span.range), ...options }, call.onWatching));
}

async function replay(call: Call, via: Transport): Promise<void> {
  const { header } = await unary(call.link, methods.range, { key: Buffer.from("none") }, via);
  const run = (compacted: number): Promise<void> => {
    const revisions = replayOf(call, { compacted, revision: header?.revision ?? 0 });
    const request = {
      ...keysOf({ start: "\0", end: "\0" }),
      start_revision: revisions.from,
      fragment: call.random.next() < 0.5,
    };
    return expectReplay(revisions, watch(call.link, via, request));
  };
  // Only a cancelled watch reports the compacted revision.
  await run(0).catch((error: unknown) => {
    if (!(error instanceof CompactedError)) throw error;
    return run(Number(error.cause));
  });
}

/** Watches with previous values. The `cause` of a {@link CompactedError} is the compacted revision. */
async function* watch(
  link: Link,
  via: Transport,
  request: Partial<WatchCreateRequest>,
  onCreated?: () => void,
): AsyncGenerator<Changes> {
  for await (const response of stream(link, methods.watch, { create_request: { ...request, prev_kv: true } }, via)) {
    if (response.compact_revision > 0)
      throw new CompactedError("the watch was compacted", { cause: response.compact_revision });
    if (response.canceled) throw new Error(`the watch was cancelled: ${response.cancel_reason}`);
    if (response.created) onCreated?.();
    yield {
      more: response.fragment,
      events: response.events.map(({ type, kv, prev_kv }) => ({
        revision: kv?.mod_revision ?? 0,
        isDelete: eventTypes[type] === "DELETE",
        previousBytes: prev_kv?.value.length,
      })),
    };
  }
}

function lengthsOf(kvs: readonly KeyValue[]): readonly number[] {
  return kvs.map(({ value }) => value.length);
}
