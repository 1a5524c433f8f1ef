/** Computes the expected responses to queries from the complete list of changes. */
import type { Turn } from "../../wire/mod.ts";
import type {
  RangeHistoryQuery,
  WatchQuery,
  ReadQuery,
  ReadResponse,
  KeyChange,
  LastWrite,
  CreatedQuery,
  TurnQuery,
} from "../workload/queries.ts";
import type { FoundKey } from "../workload/versions.ts";
import { type KeySpan, spanOf, isIn } from "../workload/operations.ts";

export interface Change extends KeyChange {
  /** `revoke` and `expiry`: the key was deleted with its lease. */
  readonly cause: "command" | "revoke" | "expiry";
  /** The preceding change, of any key. */
  readonly earlier: Change | null;
}

/** The revisions between these two were skipped. */
export interface Gap {
  readonly before: number;
  readonly after: number;
}

/** A store as it was after some command. */
export interface HistoricalView {
  readonly revision: number;
  readonly compactedRevision: number;
  readonly gaps: readonly Gap[];
  changesAfter(revision: number): readonly Change[];
  find(span: KeySpan, revision: number): readonly FoundKey[];
}

export function expectedResponse(
  query: Exclude<ReadQuery, RangeHistoryQuery>,
  view: HistoricalView,
  isRetained = false,
): ReadResponse {
  const { revision, compactedRevision } = view;
  if (query.kind === "changes") return expectedChanges(view, query, isRetained);
  if (query.kind === "created") return unreadable(view, query.revision ?? revision) ?? expectedCreated(view, query);
  if (query.kind === "turn") return { revision, turn: expectedTurn(view, query) };
  if (query.kind === "history") {
    const wanted = versionsOf(view, query.key, query.below ?? Infinity);
    const changes = wanted.slice(0, query.limit ?? Infinity).map((change) => reported(change, false));
    return { revision, compactedRevision, more: wanted.length > changes.length, changes };
  }
  if (query.kind === "lastWrite") {
    const at = query.revision ?? revision;
    return unreadable(view, at) ?? { lastWrite: lastWriteOf(view, query.key, at) };
  }
  return unreadable(view, query.revision) ?? { revision, found: view.find(spanOf(query), query.revision ?? revision) };
}

function expectedCreated(view: HistoricalView, query: CreatedQuery): ReadResponse {
  const { createdMin, createdMax, order, limit, keysOnly } = query;
  const all = view.find(query, query.revision ?? view.revision);
  const sign = order === "oldest" ? 1 : -1;
  // The sort is stable, so the keys of one revision stay in key order.
  const selected = all
    .filter(({ version }) => version.createRevision >= createdMin && version.createRevision <= createdMax)
    .sort((a, b) => sign * (a.version.createRevision - b.version.createRevision));
  const found = selected
    .slice(0, limit)
    .map(({ key, version }) => ({ key, version: keysOnly ? { ...version, value: 0, length: 0 } : version }));
  return { revision: view.revision, count: all.length, matches: selected.length, found };
}

function expectedTurn(view: HistoricalView, query: TurnQuery): Turn {
  const { token, lease, holders } = query;
  if (token > view.revision) return "waiting";
  const queue = view.find(query, view.revision);
  const own = queue.find(({ key }) => key === query.key)?.version;
  if (own?.createRevision !== token || own.lease !== (lease ?? own.lease)) return "lost";
  return queue.filter(({ version }) => version.createRevision < token).length < holders ? "held" : "waiting";
}

/** The error of a read at the revision `requested`, if any. */
export function unreadable(
  { revision, compactedRevision, gaps }: HistoricalView,
  requested = revision,
): { readonly error: "COMPACTED" | "FUTURE_REVISION"; readonly revision: number } | null {
  if (requested < compactedRevision) return { error: "COMPACTED", revision: compactedRevision };
  const gap = gaps.find(({ before, after }) => Math.max(before, compactedRevision) < requested && requested < after);
  if (gap !== undefined) return { error: "COMPACTED", revision: gap.after };
  return requested > revision ? { error: "FUTURE_REVISION", revision } : null;
}

/** The error of a watch from `revision`, or null. A watcher that has seen a skipped revision has seen a change that is lost. */
export function lostBefore(view: HistoricalView, revision: number): ReturnType<typeof unreadable> {
  const lost = revision - 1 > view.compactedRevision ? unreadable(view, revision - 1) : null;
  return lost?.error === "COMPACTED" && revision < lost.revision ? lost : null;
}

/** The versions of a key before `below`, newest first, down to the version visible at the oldest readable revision. */
export function versionsOf(view: HistoricalView, key: string, below = Infinity): readonly Change[] {
  const readable: Change[] = [];
  for (const change of view
    .changesAfter(0)
    .filter((one) => one.key === key)
    .reverse()) {
    const isOldest = change.revision <= view.compactedRevision;
    if (!isOldest || change.version !== null) readable.push(change);
    if (isOldest) break;
  }
  return readable.filter((change) => change.revision < below);
}

/** The last change of a key up to `revision`. A put outlasts a compaction, but a delete does not. */
export function lastWriteOf(view: HistoricalView, key: string, revision: number): LastWrite {
  const [change] = versionsOf(view, key, revision + 1);
  if (change === undefined) return { modRevision: 0, isDelete: false, lease: 0, author: "", annotation: null };
  const { version, previous, author, annotation } = change;
  const lease = (version ?? previous)?.lease ?? 0;
  return { modRevision: change.revision, isDelete: version === null, lease, author, annotation };
}

/** The retained changes of a range by revision, newest first. */
export function revisionsOf(
  view: HistoricalView,
  query: KeySpan & Pick<RangeHistoryQuery, "below" | "after" | "author">,
): readonly (readonly Change[])[] {
  const { below, after, author } = query;
  const changes = view
    .changesAfter(Math.max(after, view.compactedRevision))
    .filter((change) => isIn(change.key, query) && change.revision < below && ["", change.author].includes(author));
  const revisions = [...new Set(changes.map(({ revision }) => revision))].reverse();
  return revisions.map((revision) => changes.filter((change) => change.revision === revision));
}

/** The node chooses `end`, the position at which its page ends. It must be past the start of the page. */
export function expectedRevisions(
  view: HistoricalView,
  query: RangeHistoryQuery,
  end: WatchQuery["from"],
): ReadResponse {
  const { revision, compactedRevision } = view;
  const scanned = view.changesAfter(end.revision - 1).slice(0, end.skip);
  const page = revisionsOf(view, query).slice(0, query.limit).flat();
  const changes = page.filter((change) => change.revision > end.revision || scanned.includes(change));
  const hasAdvanced = end.revision === 0 || end.skip > 0 || end.revision < query.below - 1;
  const next = hasAdvanced ? end : { revision: 0, skip: 0 };
  return { revision, compactedRevision, next, changes: changes.map((change) => reported(change, true)) };
}

function expectedChanges(view: HistoricalView, query: WatchQuery, isRetained: boolean): ReadResponse {
  const { revision, compactedRevision } = view;
  const { from } = query;
  if (from.revision <= compactedRevision && !isRetained) return { error: "COMPACTED", revision: compactedRevision };
  const lost = lostBefore(view, from.revision);
  if (lost !== null) return lost;
  const changes = view.changesAfter(from.revision - 1);
  const first = changes.filter((change) => change.revision === from.revision).slice(from.skip);
  const later = changes.filter((change) => change.revision > from.revision);
  const wanted = [...first, ...later].filter((change) => isWatched(change, query, query.only));
  const next = from.revision > revision ? from : { revision: revision + 1, skip: 0 };
  return { revision, next, changes: wanted.map((change) => reported(change, query.previous)) };
}

/** Whether a watch of `span` receives the change. */
export function isWatched({ key, version }: Change, span: KeySpan, only?: "put" | "delete" | null): boolean {
  return isIn(key, span) && only !== (version === null ? "put" : "delete");
}

function reported({ key, revision, version, previous, author, annotation }: Change, hasPrevious: boolean): KeyChange {
  return { key, revision, version, previous: hasPrevious ? previous : null, author, annotation };
}
