/** One watch of a stream: reads the history of its range as fast as the client takes it, and never splits a revision unless asked to. */
import { ProaError } from "../../lib/errors.ts";
import { type Change, type ChangesAnswer, type ChangesQuery, readChangesAnswer } from "../../wire/mod.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { keyValueOf, noBytes, rangeOf } from "./key_values.ts";
import {
  type Event,
  eventTypes,
  type KeyValue,
  type WatchCreateRequest,
  type WatchResponse,
} from "./proto/kv_messages.ts";
import { RangeReader } from "./ranges.ts";
import type { Sink } from "./rpc.ts";
import { statusOfError } from "./errors.ts";

/** While the client has so much unread, nothing more is read for it. Bytes. */
const unreadBytesMax = 1024 * 1024;
/** How often a silent watch that wants it is told that nothing is missing, as with etcd. Milliseconds. */
const progressMs = 600_000;
/** The oldest revision that a change can have. */
const firstChange = 2;

export interface RangeWatchOptions {
  readonly id: number;
  readonly from: number;
  readonly sink: Sink<Partial<WatchResponse>>;
  /** The watch ends itself: its changes are compacted. */
  readonly ended: () => void;
}

export class RangeWatch {
  private query: ChangesQuery;
  private readonly wantsProgress: boolean;
  /** Whether its filters let nothing pass. */
  private readonly seesNothing: boolean;
  private readonly takesFragments: boolean;
  private cancelPoll: (() => void) | null = null;
  private isStopped = false;
  /** The events of a revision of which the rest is to come. */
  private held: Event[] = [];
  /** What waits until this watch has seen everything up to a revision. */
  private readonly waiting = new Set<{ readonly revision: number; readonly reached: () => void }>();

  constructor(
    private readonly context: EtcdContext,
    request: WatchCreateRequest,
    private readonly options: RangeWatchOptions,
  ) {
    this.query = queryOf(request, options);
    this.wantsProgress = request.progress_notify;
    this.takesFragments = request.fragment;
    this.seesNothing = request.filters.includes(0) && request.filters.includes(1);
  }

  /** Goes on where the watch waits for nothing but room. */
  resume(): void {
    if (this.isStopped || this.cancelPoll !== null || this.options.sink.unreadBytes > unreadBytesMax) return;
    this.poll(progressMs);
  }

  stop(): void {
    this.isStopped = true;
    this.cancelPoll?.();
    for (const { reached } of this.waiting) reached();
    this.waiting.clear();
  }

  /** Resolves once everything up to `revision` was sent, or the watch has ended. */
  reach(revision: number): Promise<void> {
    if (this.isStopped || this.query.from.revision > revision) return Promise.resolve();
    return new Promise((reached) => {
      this.waiting.add({ revision, reached });
      if (this.cancelPoll === null) return; // it reads already, or waits for the client
      this.cancelPoll();
      this.poll(1); // shows how far it is, also where nothing has changed
    });
  }

  private poll(timeoutMs: number): void {
    const { poll, user: caller } = this.context;
    const answered = { yet: false };
    const cancel = poll({ query: this.query, timeoutMs, caller }, (outcome) => {
      answered.yet = true;
      this.cancelPoll = null;
      if (outcome.kind === "failed") this.fail(outcome.error);
      else this.take(outcome.body);
    });
    if (!answered.yet) this.cancelPoll = cancel;
  }

  private take(body: Uint8Array): void {
    let answer: ChangesAnswer;
    try {
      answer = readChangesAnswer(body);
    } catch (error) {
      if (!(error instanceof ProaError)) throw error;
      return this.fail(error);
    }
    const { changes, next } = answer;
    this.query = { ...this.query, from: next };
    const events = this.seesNothing ? [] : changes.map(eventOf);
    if (next.skip > 0) this.hold(events, next.revision);
    else if (this.held.length + events.length > 0) this.send([...this.held.splice(0), ...events], next.revision - 1);
    else if (this.wantsProgress && this.waiting.size === 0) this.send([], next.revision - 1);
    for (const waiting of this.waiting) {
      if (next.revision <= waiting.revision) continue;
      this.waiting.delete(waiting);
      waiting.reached();
    }
    if (this.isStopped) return;
    if (this.waiting.size > 0) this.poll(1);
    else this.resume();
  }

  /** Keeps the events of `revision`, of which more follow, and sends those before it. */
  private hold(events: readonly Event[], revision: number): void {
    const all = [...this.held.splice(0), ...events];
    const complete = all.filter(({ kv }) => kv !== null && kv.mod_revision < revision);
    if (complete.length > 0) this.send(complete, revision - 1);
    const rest = all.slice(complete.length);
    if (this.takesFragments) this.send(rest, revision, true);
    else this.held = rest.map(copied); // the answer is only lent, and these outlive it
  }

  private send(events: readonly Event[], revision: number, fragment = false): void {
    const { id, sink } = this.options;
    sink.send({ header: headerOf(this.context, revision), watch_id: id, events, fragment });
  }

  private fail(error: ProaError): void {
    const { id, sink, ended } = this.options;
    if (error.code === "COMPACTED" && error.revision !== undefined) {
      if (this.query.from.revision === error.revision && this.query.from.skip === 0)
        return void this.catchUp(error.revision);
      const header = headerOf(this.context);
      sink.send({ header, watch_id: id, canceled: true, compact_revision: error.revision });
      ended();
      return this.stop();
    }
    if (error.code === "OVERLOADED") {
      sink.send({
        header: headerOf(this.context),
        watch_id: id,
        canceled: true,
        cancel_reason: statusOfError(error, this.context.user)?.message ?? "",
      });
      ended();
      return this.stop();
    }
    this.stop();
    sink.end(statusOfError(error, this.context.user) ?? undefined);
  }

  /** The compacted revision itself can still be read: its puts are what the keys are that it changed last. */
  private async catchUp(revision: number): Promise<void> {
    const { start, end, only } = this.query;
    this.cancelPoll = (): void => undefined; // nothing else may read meanwhile
    try {
      const reader = new RangeReader(this.context.store, "stale", revision);
      const { kvs } = await reader.items({ start, end }, { limit: null, keysOnly: false });
      const changed = kvs.filter(({ mod_revision }) => mod_revision === revision);
      const events = only === "delete" || this.seesNothing ? [] : changed.map((kv) => ({ type: 0, kv, prev_kv: null }));
      this.cancelPoll = null;
      if (this.isStopped) return;
      this.query = { ...this.query, from: { revision: revision + 1, skip: 0 } };
      if (events.length > 0) this.send(events, revision);
      this.resume();
    } catch (error) {
      this.cancelPoll = null;
      if (!(error instanceof ProaError)) throw error;
      this.query = { ...this.query, from: { revision: revision - 1, skip: 0 } }; // compacted further by now
      this.fail(error);
    }
  }
}

/** What a watch asks for. */
export function queryOf(
  { key, range_end, filters, prev_kv: previous }: WatchCreateRequest,
  { from }: { readonly from: number },
): ChangesQuery {
  const range = rangeOf(key.length === 0 ? Uint8Array.of(0) : key, range_end);
  return {
    kind: "changes",
    from: { revision: Math.max(firstChange, from), skip: 0 },
    only: filters.includes(0) ? "delete" : filters.includes(1) ? "put" : null,
    previous,
    start: new Uint8Array(range.start), // a small key must not keep the whole message alive
    end: range.end === null ? null : new Uint8Array(range.end),
  };
}

function eventOf({ key, state, previous }: Change): Event {
  const isDelete = state.version === 0;
  const kv = isDelete ? { ...tombstone, key, mod_revision: state.modRevision } : keyValueOf(key, state);
  const type = eventTypes.indexOf(isDelete ? "DELETE" : "PUT");
  return { type, kv, prev_kv: previous === null ? null : keyValueOf(key, previous) };
}

const tombstone: KeyValue = { key: noBytes, create_revision: 0, mod_revision: 0, version: 0, value: noBytes, lease: 0 };

function copied({ type, kv, prev_kv }: Event): Event {
  const copy = (from: KeyValue | null): KeyValue | null =>
    from === null ? null : { ...from, key: new Uint8Array(from.key), value: new Uint8Array(from.value) };
  return { type, kv: copy(kv), prev_kv: copy(prev_kv) };
}
