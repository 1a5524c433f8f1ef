/** The bulk calls of the HTTP API. */
import { leaseCount, leasedKeys, pick, type Span } from "./data.ts";
import {
  type Call,
  type Changes,
  CompactedError,
  expectDeletes,
  expectReplay,
  expectSnapshotBytes,
  keysToGet,
  type Kind,
  largePut,
  manyPuts,
  replayOf,
  someRange,
  txnRanges,
  wholeSet,
} from "./kind.ts";
import { linesOf } from "./lines.ts";
import { bytesOf, type Link } from "./link.ts";
import { expectEqual, expectValues } from "./outcomes.ts";

interface Item {
  readonly value?: string;
  readonly value_b64?: string;
}

interface Page {
  readonly kvs: readonly Item[];
  readonly more: boolean;
  readonly next?: string;
}

interface Batch {
  readonly results: readonly (Item & { readonly error?: { readonly message: string } })[];
}

interface WatchedRevision {
  readonly revision: number;
  readonly more?: true;
  readonly events: readonly (Item & { readonly type: string; readonly previous?: Item | null })[];
}

export const restKinds: readonly Kind[] = [
  { name: "rest-list-small", run: (call) => list(call.link, someRange(call, "small")) },
  { name: "rest-list-large", run: (call) => list(call.link, someRange(call, "large")) },
  { name: "rest-list-keys", run: (call) => list(call.link, wholeSet(call), { keysOnly: true }) },
  { name: "rest-history", run: history },
  { name: "rest-batch-get", run: batchGet },
  { name: "rest-batch-put", isAlwaysFast: true, run: batchPut },
  { name: "rest-txn", run: txn },
  { name: "rest-put", isAlwaysFast: true, run: async (call) => void (await put(call)) },
  { name: "rest-get", run: get },
  {
    name: "rest-delete",
    pool: "deletes",
    isAlwaysFast: true,
    async run({ link, span }) {
      const response = await bytesOf(await link.request("DELETE", `${link.root}/kv?${queryOf(span)}`));
      expectEqual(
        "the number of deleted keys",
        (JSON.parse(String(response)) as { deleted: number }).deleted,
        span.count,
      );
    },
  },
  { name: "rest-leases", isDefaultSpaceOnly: true, run: leases },
  { name: "rest-watch-initial", run: watchInitial },
  {
    name: "rest-watch-previous",
    pool: "watches",
    async run(call) {
      const { link, span } = call;
      const body = await link.request("GET", `${link.root}/watch?${queryOf(span)}&previous=true`);
      call.onWatching();
      await expectDeletes(call, changesOf(body));
    },
  },
  { name: "rest-watch-replay", isDefaultSpaceOnly: true, run: replay },
  { name: "rest-snapshot", isDownload: true, run: snapshot },
  { name: "rest-metrics", run: metrics },
];

async function list(link: Link, span: Span, { keysOnly = false } = {}): Promise<void> {
  const lengths: number[] = [];
  for (let start: string | undefined = span.range.start; start !== undefined;) {
    const page: Page = await link.json(`${link.root}/kv?start=${start}&end=${span.range.end}&keys_only=${keysOnly}`);
    for (const item of page.kvs) lengths.push(lengthOf(item));
    start = page.next;
  }
  expectValues(lengths, { count: span.count, valueBytes: keysOnly ? 0 : span.valueBytes });
}

async function history(call: Call): Promise<void> {
  const { key, value } = await put(call);
  const { versions } = await call.link.json<{ versions: readonly Item[] }>(`${call.link.root}/history?key=${key}`);
  expectValues(versions.map(lengthOf), { count: Math.max(1, versions.length), valueBytes: value.length });
}

async function batchGet(call: Call): Promise<void> {
  const span = keysToGet(call);
  // A final write makes the node hold all results before it responds.
  const write = pick(call.random, [[], [{ op: "put", key: "scratch/batch", value: "written" }]]);
  const results = await batch(call.link, [...span.keys.map((key) => ({ op: "get", key })), ...write]);
  expectValues(results.slice(0, span.count).map(lengthOf), span);
}

async function batchPut(call: Call): Promise<void> {
  const ops = manyPuts(call).map(({ key, value }) => ({ op: "put", key, value_b64: value.toString("base64") }));
  expectEqual("the number of results", (await batch(call.link, ops)).length, ops.length);
}

async function batch(link: Link, ops: readonly object[]): Promise<readonly Item[]> {
  const { results } = await link.json<Batch>(`${link.root}/batch`, { ops });
  for (const { error } of results) if (error !== undefined) throw new Error(error.message);
  return results;
}

async function txn(call: Call): Promise<void> {
  const { link, random } = call;
  const spans = txnRanges(call);
  const write = pick(random, [[], [{ op: "put", key: "scratch/txn", value: "written" }]]);
  const then = [...spans.map((span) => ({ op: "range", ...span.range })), ...write];
  const { results } = await link.json<{ results: readonly Partial<Page>[] }>(`${link.root}/txn`, { then });
  expectEqual("the number of results", results.length, then.length);
  for (const [index, span] of spans.entries()) {
    const { kvs, more } = results[index] ?? {};
    // Results beyond the size limit of a transaction are cut or omitted.
    if (kvs !== undefined && more === false) expectValues(kvs.map(lengthOf), span);
  }
}

async function put(call: Call): Promise<ReturnType<typeof largePut>> {
  const { key, value } = largePut(call);
  await bytesOf(await call.link.request("PUT", `${call.link.root}/kv/${key}`, value));
  return { key, value };
}

async function get(call: Call): Promise<void> {
  const span = wholeSet(call, "large").draw(call.random, { countMax: 8 });
  const read = async (key: string) =>
    (await bytesOf(await call.link.request("GET", `${call.link.root}/kv/${key}`))).length;
  expectValues(await Promise.all(span.keys.map(read)), span);
}

async function leases({ link }: Call): Promise<void> {
  expectEqual("the number of leases", (await link.json<{ leases: unknown[] }>("/v1/leases")).leases.length, leaseCount);
  expectEqual(
    "the number of keys",
    (await link.json<{ keys: unknown[] }>("/v1/leases/1")).keys.length,
    leasedKeys.count,
  );
}

async function watchInitial(call: Call): Promise<void> {
  const span = someRange(call);
  const body = await call.link.request("GET", `${call.link.root}/watch?${queryOf(span)}&initial=true`);
  const lengths: number[] = [];
  for await (const { events, more } of revisionsOf(body)) {
    for (const event of events) lengths.push(lengthOf(event));
    if (more !== true) return expectValues(lengths, span);
  }
  throw new Error("the watch ended during the initial state");
}

async function replay(call: Call): Promise<void> {
  const { revision, compacted_revision } = await call.link.json<{ revision: number; compacted_revision: number }>(
    "/v1/history?key=none",
  );
  const revisions = replayOf(call, { compacted: compacted_revision, revision });
  await expectReplay(
    revisions,
    changesOf(await call.link.request("GET", `/v1/watch?from=${revisions.from}&previous=true`)),
  );
}

async function snapshot({ link, data }: Call): Promise<void> {
  let bytes = 0;
  for await (const chunk of await link.request("GET", `${link.root}/snapshot`)) bytes += chunk.length;
  expectSnapshotBytes(bytes, data);
}

async function metrics({ link }: Call): Promise<void> {
  for (const path of ["/metrics", "/v1/nodes", "/v1/events?follow=false", "/v1/openapi.json"])
    expectEqual(`whether ${path} is empty`, (await bytesOf(await link.request("GET", path))).length === 0, false);
}

async function* changesOf(body: AsyncIterable<Buffer>): AsyncGenerator<Changes> {
  for await (const { revision, events, more = false } of revisionsOf(body))
    yield {
      more,
      events: events.map(({ type, previous }) => ({
        revision,
        isDelete: type === "delete",
        previousBytes: previous ? lengthOf(previous) : undefined,
      })),
    };
}

async function* revisionsOf(body: AsyncIterable<Buffer>): AsyncGenerator<WatchedRevision> {
  for await (const line of linesOf(body)) {
    if (!line.startsWith("data: ")) continue;
    const data = JSON.parse(line.slice(6)) as WatchedRevision | { error: { code: string; message: string } };
    if ("error" in data) throw new (data.error.code === "COMPACTED" ? CompactedError : Error)(data.error.message);
    yield data;
  }
}

function queryOf({ range }: Span): string {
  return `start=${range.start}&end=${range.end}`;
}

function lengthOf({ value = "", value_b64 }: Item): number {
  return value_b64 === undefined ? Buffer.byteLength(value) : Buffer.byteLength(value_b64, "base64");
}
