/** One watch. It receives changes from the change feed while it is synced, and reads the history while it is behind. */
import { nextTurn } from "../../lib/event_loop.ts";
import { asProaError, ProaError } from "../../lib/errors.ts";
import { mustConfirmChanges } from "../../service/access/startup_gate.ts";
import { type ChangeFeed, changesOrError, type Subscriber } from "../../service/watch/change_feed.ts";
import {
  type Change,
  type ChangesResponse,
  type ChangesPosition,
  type ChangesQuery,
  writeChanges,
} from "../../wire/mod.ts";
import type { EtcdContext } from "./context.ts";
import { rangeOf } from "./key_values.ts";
import { confirmCredentials } from "./permission.ts";
import type { WatchCreateRequest } from "./proto/kv_messages.ts";
import type { Id } from "./proto/schema.ts";
import { encodeEvent, type Recipient, type WatchOutbox } from "./watch_outbox.ts";
import { pause } from "../../lib/sleep.ts";
import { pageSize } from "../../lib/simulation.ts";

/** The most revisions in one response from the history, as in etcd. */
const batchRevisionsMax = 1000;
/** A response with the history that a new watch asked for ends at the first revision boundary after this size. Bytes. */
const replayBytesMax = 16 * 1024 * 1024;
/** The same for a watch that fell behind. Its client expects small responses, and may accept only 4 MiB. Bytes. */
const lagBytesMax = 1024 * 1024;

/** While more streams than this catch up, each gathers only as much as a watch that fell behind. */
const replaysMax = 4;
/** The pause before the history is read again after the node was overloaded. Milliseconds. */
const overloadPauseMs = 100;

const filters = { noPut: 0, noDelete: 1 } as const;

/** What a watch needs from its stream. */
export interface WatchOwner {
  readonly context: EtcdContext;
  readonly outbox: WatchOutbox;
  /** Shared by all streams of the port. */
  readonly counts: { catchingUp: number };
  /** Schedules a call of {@link RangeWatch.catchUp}. */
  onUnsynced(watch: RangeWatch): void;
}

export class RangeWatch implements Subscriber, Recipient {
  readonly range: ChangesQuery;
  readonly takesFragments: boolean;
  readonly wantsProgress: boolean;
  /** As requested; 0 means the next revision. */
  readonly startRevision: number;
  /** Whether events were sent in the current progress interval. */
  hasSent = false;
  /** Null while the watch is behind. */
  feed: ChangeFeed | null = null;
  private readonly wantsPuts: boolean;
  private readonly wantsDeletes: boolean;
  /** The revision from which the watch subscribed, or from which it must read the history. */
  private from = 0;
  private isReplaying = true;
  private isStopped = false;
  /** Whether the next response has waited for room in the node's output. */
  private hasWaited = false;

  constructor(
    private readonly owner: WatchOwner,
    readonly id: Id,
    request: WatchCreateRequest,
  ) {
    this.range = queryOf(request);
    this.takesFragments = request.fragment;
    this.wantsProgress = request.progress_notify;
    this.startRevision = request.start_revision;
    this.wantsPuts = !request.filters.includes(filters.noPut);
    this.wantsDeletes = !request.filters.includes(filters.noDelete);
  }

  /** The revision up to which the watch has every event, or null if the watch is behind or has not started. */
  get progressRevision(): number | null {
    const revision = this.feed?.revision ?? -1;
    return revision >= Math.max(this.startRevision, this.from - 1) ? revision : null;
  }

  /** Subscribes from revision `from`, or reports that the watch is behind. */
  resume(from: number): void {
    const { context } = this.owner;
    const { revision: storeRevision } = context.service.router.viewOf(context.service.group);
    const feed = context.feed();
    if (!feed.subscribe(this, { from, storeRevision })) return this.onDropped(from);
    this.feed = feed;
    this.from = from;
    this.isReplaying = false;
  }

  stop(): void {
    this.isStopped = true;
    this.feed?.unsubscribe(this);
    this.owner.outbox.discard(this);
  }

  onChanges(changes: readonly Change[]): void {
    const { outbox, context } = this.owner;
    const { access, space } = context.service;
    // Reading the history confirms the credentials, and reports and audits a denial.
    const mustConfirm = mustConfirmChanges(context.service, context.user.credentials);
    if (outbox.isFull || mustConfirm || access.authorizeQuery(context.user, this.range, space) !== null)
      return this.onDropped(this.feed?.unsubscribe(this) ?? this.from);
    const events: Uint8Array[] = [];
    for (const change of changes) if (this.wants(change)) events.push(encodeEvent(change, this.range.previous));
    // Events that join the queue of a busy stream are shared, and take no room.
    if (outbox.isIdle && !context.service.output.admit(bytesOf(events), { hasWaited: false }))
      return this.onDropped(this.feed?.unsubscribe(this) ?? this.from);
    this.deliver(events, changes.at(-1)?.state.modRevision ?? 0);
  }

  onDropped(from: number): void {
    this.feed = null;
    this.from = from;
    this.owner.onUnsynced(this);
  }

  /**
   * Delivers one response from the history and resumes after it. If the history is compacted, returns the oldest revision
   * from which a watch can start. Throws a {@link ProaError} if the history cannot be read.
   */
  async catchUp(): Promise<number | null> {
    const { counts, context } = this.owner;
    counts.catchingUp++;
    const outcome = await this.readBatch().finally(() => counts.catchingUp--);
    if (typeof outcome !== "string") return outcome;
    // The wait is part of the call, so that the stream reports no progress meanwhile.
    if (outcome === "overloaded") await pause(context.service.clock, overloadPauseMs);
    else await new Promise<void>((resolve) => context.service.output.whenRoom(resolve));
    this.hasWaited = true;
    if (!this.isStopped) this.owner.onUnsynced(this);
    return null;
  }

  private async readBatch(): Promise<number | "overloaded" | "noRoom" | null> {
    const batch = { events: [] as Uint8Array[], bytes: 0, revisions: 0, revision: 0 };
    for (let position = { revision: this.from, skip: 0 }; ;) {
      const page = await this.read(position);
      if (this.isStopped) return null;
      if (page instanceof ProaError) {
        if (page.code === "OVERLOADED") return "overloaded"; // clients would not resume a watch after this error
        if (page.code !== "COMPACTED" || page.revision === undefined) throw page;
        // Revision 1 has no changes, and counts as compacted in a store that was never compacted.
        return page.revision === 1 ? this.finish([], 2) : Math.max(page.revision, position.revision + 1);
      }
      const bytesMax = this.isReplaying && this.owner.counts.catchingUp <= replaysMax ? replayBytesMax : lagBytesMax;
      for (const change of page.changes) {
        const { modRevision } = change.state;
        if (!this.wants(change)) continue;
        if (
          modRevision !== batch.revision &&
          (batch.bytes >= bytesMax || batch.revisions++ === pageSize(batchRevisionsMax))
        )
          return this.finish(batch.events, modRevision);
        const event = encodeEvent(change, this.range.previous);
        batch.events.push(event);
        batch.bytes += event.length;
        batch.revision = modRevision;
      }
      position = page.next;
      if (position.revision > page.revision && position.skip === 0) return this.finish(batch.events, position.revision);
      await nextTurn(this.owner.context.service.clock);
    }
  }

  private async read(from: ChangesPosition): Promise<ChangesResponse | ProaError> {
    const {
      store,
      level,
      service: { node, spaces, space, group },
    } = this.owner.context;
    if (!spaces.has(group)) throw spaces.unknown(space);
    const query = { ...this.range, from, extended: node.hosts(group) || level.isAgreed };
    const reader = await store.read((writer) => writeChanges(writer, query), 1, "stale").catch(asProaError);
    if (reader instanceof ProaError) return reader;
    const { service, user } = this.owner.context;
    if (mustConfirmChanges(service, user.credentials)) await confirmCredentials(this.owner.context);
    // A read in flight may outlast the removal of its node, but a watch may not.
    return service.access.trust?.checkRemoval(user.credentials) ?? changesOrError(reader.bytes(reader.remaining));
  }

  private finish(events: Uint8Array[], next: number): "noRoom" | null {
    const { router, group, output } = this.owner.context.service;
    if (!output.admit(bytesOf(events), { hasWaited: this.hasWaited })) return "noRoom";
    this.hasWaited = false;
    this.deliver(events, Math.max(next - 1, router.viewOf(group).revision)); // as in etcd, the header has the current revision
    this.resume(next);
    return null;
  }

  private wants({ state }: Change): boolean {
    return state.version === 0 ? this.wantsDeletes : this.wantsPuts;
  }

  private deliver(events: Uint8Array[], revision: number): void {
    if (events.length === 0) return;
    this.hasSent = true;
    this.owner.outbox.add(this, { events, revision });
  }
}

function bytesOf(events: readonly Uint8Array[]): number {
  return events.reduce((bytes, { length }) => bytes + length, 0);
}

/** The query of a watch, without its position. */
export function queryOf({ key, range_end, prev_kv: previous }: WatchCreateRequest): ChangesQuery {
  const { start, end } = rangeOf(key.length === 0 ? Uint8Array.of(0) : key, range_end);
  // Copied, so that a small key does not keep the whole message alive.
  const range = { start: new Uint8Array(start), end: end === null ? null : new Uint8Array(end) };
  return { kind: "changes", from: { revision: 0, skip: 0 }, only: null, previous, ...range };
}
