/** Serves the queries of one request in order. Stops at the end of a slice, and can resume on the same state. */
import { assert, unreachable } from "../lib/assert.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import {
  type Query,
  QueryCursor,
  type RangeQuery,
  writeAliasesAnswer,
  writeGetAnswer,
  writeSettingsAnswer,
} from "../wire/mod.ts";
import { answerChanges } from "./changes.ts";
import type { KeySpace } from "./key_space.ts";
import { answerLease, answerLeases, type LeaseClock } from "./lease_queries.ts";
import { batchKeysMax, KeyBatch, noRow } from "./memory/mod.ts";
import { answerCount, answerGet, answerHistory, isReadable } from "./queries.ts";
import { RangePage } from "./range_page.ts";
import type { ReadableKeys } from "./readable_keys.ts";
import type { StoreBefore } from "./store_before.ts";
import type { StoreState } from "./store_state.ts";
import { costOfCoding, Pace } from "./work.ts";

export interface ReadOptions {
  /** Reports the remaining time of leases; null if this node is not the leader. */
  readonly clock: LeaseClock | null;
  /** Limits the total response size, because a few small queries can request gigabytes. Bytes. */
  readonly answersBytesMax: number;
  /**
   * Called with the revision at which a listing will continue, either with its next page or with the rest of a page
   * that takes several calls.
   */
  readonly onPage?: (revision: number) => void;
  /** The budget of the call, which several requests may share; unlimited by default. */
  readonly pace?: Pace;
}

/**
 * The outcome of a read. Except with `answered`, any responses already written must be discarded.
 *
 * - `needsClock`: a query needs a lease's remaining time, and no clock was given.
 * - `tooLarge`: the responses exceed their limit.
 * - `unsettled`: a query reads data that the entry being applied is changing. Retry after that entry.
 * - `unfinished`: the budget ran out.
 */
export type ReadEnd = "answered" | "needsClock" | "tooLarge" | "unsettled" | "unfinished";

/** What a read sees. */
export interface ReadSource {
  readonly state: StoreState;
  /** The earlier state to show; null for the current state. */
  readonly before: StoreBefore | null;
  /** Whether an entry is partly applied. Leases cannot be read then, because the entry changes them in place. */
  readonly isApplying: boolean;
}

/** Shared by all reads: a batch is filled and served in one step. */
const gets = new KeyBatch();
const unlimited = new Pace(Infinity);

export class Reading {
  private readonly query: QueryCursor;
  private hasQuery: boolean;
  /** The incomplete page of the current query. */
  private page: RangePage | null = null;

  constructor(
    queries: Uint8Array,
    private readonly answers: ByteWriter,
  ) {
    this.query = new QueryCursor(queries);
    this.hasQuery = this.query.next();
  }

  /** Whether the query that comes next reads leases. */
  get isAtLeases(): boolean {
    return this.hasQuery && this.query.asksForTime;
  }

  run(source: ReadSource, options: ReadOptions): ReadEnd {
    const { query, answers } = this;
    while (this.hasQuery) {
      if (options.clock === null && query.asksForTime) return "needsClock";
      if (source.before === null && query.isGet) this.answerGets(source.state.keys);
      else {
        const end = this.answer(query.decode(), source, options);
        if (end !== "answered") return end;
        this.hasQuery = query.next();
      }
      if (answers.length > options.answersBytesMax) return "tooLarge";
    }
    return "answered";
  }

  /** Serves a batch of consecutive gets. */
  private answerGets(keys: KeySpace): void {
    const { query, answers } = this;
    gets.count = 0;
    for (; this.hasQuery && query.isGet && gets.count < batchKeysMax; this.hasQuery = query.next()) gets.add(query);
    keys.findAll(query.queries, gets);
    const { found, count } = gets;
    for (let i = 0; i < count; i++) writeGetAnswer(answers, keys.revision, keys.show(found[i] ?? noRow));
  }

  private answer(query: Query, source: ReadSource, options: ReadOptions): ReadEnd {
    const { answers } = this;
    const { state, before } = source;
    const { clock, onPage, pace = unlimited } = options;
    const isOfLeases = query.kind === "lease" || query.kind === "leases";
    if (isOfLeases ? source.isApplying : before?.canAnswer(query) === false) return "unsettled";
    const keys = before?.keys ?? state.keys;
    if (query.kind === "range") return this.answerRange(query, keys, options);
    if (pace.isSpent && !isCheap(query)) return "unfinished";
    const start = answers.length;
    switch (query.kind) {
      case "get":
        answerGet(keys, query, answers);
        break;
      case "history":
        answerHistory(keys, query, answers);
        break;
      case "settings":
        writeSettingsAnswer(answers, { revision: keys.revision, settings: (before?.mark ?? state).settings });
        break;
      case "lease":
        assert(clock !== null, "lease query without a clock");
        answerLease(state.keys, query, clock, answers);
        break;
      case "leases":
        assert(clock !== null, "lease query without a clock");
        answerLeases(state.keys, query, clock, answers);
        break;
      case "aliases":
        writeAliasesAnswer(
          answers,
          query.ids.map((id) => keys.aliasOf(id)),
        );
        break;
      case "changes":
        answerChanges(keys, query, answers, pace);
        break;
      case "count":
        if (answerCount(keys, query, answers, pace)) onPage?.(query.revision ?? keys.revision);
        break;
      default:
        unreachable(query);
    }
    if (!this.query.isGet) pace.spend(1 + costOfCoding(answers.length - start) + keys.versions.takeSkipped());
    return "answered";
  }

  private answerRange(query: RangeQuery, keys: ReadableKeys, { onPage, pace = unlimited }: ReadOptions): ReadEnd {
    const revision = query.revision ?? keys.revision;
    if (!isReadable(keys, revision, this.answers)) return "answered";
    const page = this.page ?? new RangePage(query, this.answers, keys.revision);
    const isComplete = page.fill(keys, pace);
    this.page = isComplete ? null : page;
    if (isComplete ? page.hasMore : query.revision !== null) onPage?.(revision); // the listing continues there
    return isComplete ? "answered" : "unfinished";
  }
}

/** Whether the query reads a single record. Such a query never waits for another slice. */
function isCheap(query: Query): boolean {
  if (query.kind === "history") return query.below === null && query.limit === 1;
  return query.kind === "settings" || (query.kind === "get" && query.revision === null);
}
