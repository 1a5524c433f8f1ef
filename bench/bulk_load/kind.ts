/** What a kind of bulk call is, and the draws and checks that the kinds of all protocols share. */
import type { Random } from "../../src/lib/random.ts";
import { type Dataset, pick, Span, valueOf } from "./data.ts";
import type { Link } from "./link.ts";
import { expectEqual, expectValues, WrongResponse } from "./outcomes.ts";

export interface Call {
  readonly link: Link;
  readonly random: Random;
  readonly data: Dataset;
  /** Whether the client reads as fast as it can. */
  readonly isFast: boolean;
  /** Whether the call is one of thirty. */
  readonly isBurst: boolean;
}

export interface PoolCall extends Call {
  /** The keys that are deleted. */
  readonly span: Span;
  /** A watcher calls this once its watch exists. The keys are deleted when every watcher of the burst has done so. */
  onWatching(): void;
}

interface Traits {
  readonly name: string;
  /** The response is small, so there is no slow variant. */
  readonly isAlwaysFast?: true;
  readonly isDefaultSpaceOnly?: true;
  /** The response contains all data, and gets a longer deadline. */
  readonly isDownload?: true;
}

export type Kind = Traits &
  (
    | { readonly pool?: undefined; run(call: Call): Promise<void> }
    | { readonly pool: "deletes" | "watches"; run(call: PoolCall): Promise<void> }
  );

/** One of the sets of keys, in full. */
export function wholeSet({ random, data }: Call, values?: keyof Dataset): Span {
  return pick(random, values === undefined ? [...data.small, ...data.large] : data[values]);
}

/** A range of up to 300 MB, which is more than a node's memory. Up to 32 MB in a burst, to bound this process. */
export function someRange(call: Call, values?: keyof Dataset): Span {
  const sizes = [1e6, 1e6, 4e6, 4e6, 16e6, 32e6, ...(call.isBurst ? [] : [64e6, 300e6])];
  return wholeSet(call, values).draw(call.random, { bytesMax: pick(call.random, sizes) });
}

/** Ranges for the reads of one transaction. */
export function txnRanges(call: Call): readonly Span[] {
  const bytesMax = pick(call.random, [1e5, 1e6, 4e6]);
  return Array.from({ length: 4 }, () => wholeSet(call).draw(call.random, { bytesMax }));
}

/** Keys to get at once. */
export function keysToGet(call: Call): Span {
  return wholeSet(call).draw(call.random, { bytesMax: pick(call.random, [4e6, 30e6]), countMax: 1000 });
}

/** Puts of about 4 MB in total. They overwrite a fixed set of keys, so that the data does not grow. */
export function manyPuts({ random }: Call): readonly { readonly key: string; readonly value: Buffer }[] {
  const bytes = pick(random, [400, 4096, 65_536, 1e6]);
  const { keys } = new Span(`scratch/${bytes}/`, { count: Math.min(1000, Math.floor(4e6 / bytes)), valueBytes: bytes });
  return keys.map((key, variant) => ({ key, value: valueOf({ variant, bytes }) }));
}

/** A put that overwrites one of two keys with values of this size, which therefore have a long history. */
export function largePut({ random }: Call, bytes = 1e6): { readonly key: string; readonly value: Buffer } {
  return { key: `hot/${bytes}/${random.integer(0, 1)}`, value: valueOf({ variant: random.integer(0, 999), bytes }) };
}

/** A part of a watch, in any protocol. */
export interface Changes {
  /** The revision of each event, and for a delete the length of the previous value, if that was sent. */
  readonly events: readonly {
    readonly revision: number;
    readonly isDelete: boolean;
    readonly previousBytes?: number | undefined;
  }[];
  /** Whether the last revision continues in the next part. */
  readonly more: boolean;
}

/** The history that a watch needs is gone. */
export class CompactedError extends Error {}

/** Checks that the first revision with deletes has all keys of the pool. Only a slow watcher may lose history. */
export async function expectDeletes({ span, isFast }: PoolCall, watch: AsyncIterable<Changes>): Promise<void> {
  const lengths: (number | undefined)[] = [];
  try {
    for await (const { events, more } of watch) {
      for (const event of events) if (event.isDelete) lengths.push(event.previousBytes);
      if (more || lengths.length === 0) continue;
      expectEqual("the number of deletes", lengths.length, span.count);
      if (lengths.includes(undefined)) throw new CompactedError("previous values are missing");
      return expectValues(lengths, span);
    }
  } catch (error) {
    throw isFast && error instanceof CompactedError
      ? new WrongResponse(`an up-to-date watcher lost history: ${error.message}`)
      : error;
  }
  throw new Error("the watch ended before the delete");
}

/** The revisions to replay: up to 2,000 of the retained ones. */
export function replayOf({ random }: Call, history: { readonly compacted: number; readonly revision: number }) {
  const { compacted, revision } = history;
  return {
    from: Math.min(revision, Math.max(2, compacted + 1, revision - pick(random, [20, 200, 2000]))),
    to: revision,
  };
}

/** Checks that a watch of all keys skips no revision. */
export async function expectReplay(
  { from, to }: ReturnType<typeof replayOf>,
  watch: AsyncIterable<Changes>,
): Promise<void> {
  let last = from - 1;
  for await (const { events, more } of watch) {
    for (const { revision } of events) if (revision !== last) expectEqual("the next revision", revision, ++last);
    if (last > to || (last === to && !more)) return;
  }
  throw new Error("the watch ended during the replay");
}

/** A snapshot is not compressed, so it is at least as large as the values. */
export function expectSnapshotBytes(bytes: number, { large }: Dataset): void {
  const bytesMin = large.reduce((sum, span) => sum + span.count * span.valueBytes, 0);
  if (bytes < bytesMin) throw new WrongResponse(`the snapshot has ${bytes} bytes, but the values have ${bytesMin}`);
}
