/** The bulk calls of the client library, which are frames on `/rpc`. */
import { ProaError, type WatchedRevision } from "../../src/connect.ts";
import { leaseCount, leasedKeys, pick, type Span } from "./data.ts";
import {
  type Call,
  type Changes,
  CompactedError,
  expectDeletes,
  expectReplay,
  keysToGet,
  type Kind,
  largePut,
  manyPuts,
  replayOf,
  someRange,
  txnRanges,
} from "./kind.ts";
import { expectEqual, expectValues } from "./outcomes.ts";

export const libraryKinds: readonly Kind[] = [
  { name: "rpc-list-small", run: (call) => list(call, someRange(call, "small")) },
  { name: "rpc-list-large", run: (call) => list(call, someRange(call, "large")) },
  { name: "rpc-history", run: history },
  { name: "rpc-gets", run: gets },
  {
    name: "rpc-puts",
    isAlwaysFast: true,
    async run(call) {
      await Promise.all(manyPuts(call).map(({ key, value }) => call.link.library.put(key, value)));
    },
  },
  {
    name: "rpc-put",
    isAlwaysFast: true,
    async run(call) {
      const { key, value } = largePut(call, pick(call.random, [1e6, 7e6]));
      await call.link.library.put(key, value, { large: true });
    },
  },
  { name: "rpc-txn", run: txn },
  {
    name: "rpc-delete",
    pool: "deletes",
    isAlwaysFast: true,
    async run({ link, span }) {
      expectEqual("the number of deleted keys", (await link.library.deleteRange(span.range)).deleted, span.count);
    },
  },
  { name: "rpc-leases", isDefaultSpaceOnly: true, run: leases },
  { name: "rpc-watch-initial", run: watchInitial },
  {
    name: "rpc-watch-previous",
    pool: "watches",
    async run(call) {
      const { library } = call.link;
      const watch = library.watch(call.span.range, { previous: true, progress: true });
      // The put causes a progress notification, which shows that the watch is up to date.
      await Promise.all([expectDeletes(call, changesOf(watch, call.onWatching)), library.put("scratch/tick", "")]);
    },
  },
  { name: "rpc-watch-replay", isDefaultSpaceOnly: true, run: replay },
];

async function list({ link }: Call, span: Span): Promise<void> {
  const lengths: number[] = [];
  for await (const { value } of link.library.scan(span.range, { limit: span.count })) lengths.push(value.length);
  expectValues(lengths, span);
}

async function history(call: Call): Promise<void> {
  const { key, value } = largePut(call);
  await call.link.library.put(key, value);
  const { versions } = await call.link.library.history(key);
  expectValues(
    versions.map(({ item }) => item?.value.length),
    { count: Math.max(1, versions.length), valueBytes: value.length },
  );
}

async function gets(call: Call): Promise<void> {
  const span = keysToGet(call);
  expectValues(await Promise.all(span.keys.map(async (key) => (await call.link.library.get(key))?.value.length)), span);
}

async function txn(call: Call): Promise<void> {
  const spans = txnRanges(call);
  const write = pick(call.random, [[], [{ put: "scratch/txn", value: "written" }]]);
  const then = [...spans.map(({ range }) => ({ range })), ...write];
  const { results } = await call.link.library.txn({ then });
  expectEqual("the number of results", results.length, then.length);
  for (const [index, span] of spans.entries()) {
    const result = results[index];
    // Results beyond the size limit of a transaction are cut or omitted.
    if (result?.kind === "range" && result.page.next === null)
      expectValues(
        result.page.items.map(({ value }) => value.length),
        span,
      );
  }
}

async function leases({ link }: Call): Promise<void> {
  expectEqual("the number of leases", (await link.library.lease.list()).leases.length, leaseCount);
  expectEqual("the number of keys", (await link.library.lease.timeToLive(1))?.keys.length, leasedKeys.count);
}

async function watchInitial(call: Call): Promise<void> {
  const span = someRange(call);
  const lengths: (number | undefined)[] = [];
  for await (const { events, initial } of call.link.library.watch(span.range, { initial: true })) {
    if (initial !== true || events.length === 0) return expectValues(lengths, span);
    for (const { now } of events) lengths.push(now?.value.length);
  }
  throw new Error("the watch ended during the initial state");
}

async function replay(call: Call): Promise<void> {
  const { library } = call.link;
  const { revision, compactedRevision } = await library.history("none");
  const revisions = replayOf(call, { compacted: compactedRevision, revision });
  await expectReplay(revisions, changesOf(library.watch({ prefix: "" }, { from: revisions.from, previous: true })));
}

async function* changesOf(watch: AsyncIterable<WatchedRevision>, onResponse?: () => void): AsyncGenerator<Changes> {
  try {
    for await (const { revision, events } of watch) {
      onResponse?.();
      yield {
        more: false,
        events: events.map(({ kind, previous }) => ({
          revision,
          isDelete: kind === "delete",
          previousBytes: previous?.value.length,
        })),
      };
    }
  } catch (error) {
    throw error instanceof ProaError && error.code === "COMPACTED" ? new CompactedError(error.message) : error;
  }
}
