/** Computes the expected responses to queries from the complete list of changes. */
import { isDeepStrictEqual } from "node:util";
import type { KeyType } from "../../lib/documents/value_types.ts";
import {
  around,
  deployedUpTo,
  inEffectAt,
  showsAny,
  floorOf,
  overlapping,
  ownsAt,
  type Past,
} from "./reference_past.ts";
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
  TypesQuery,
} from "../workload/queries.ts";
import type { FoundKey } from "../workload/versions.ts";
import { type KeySpan, spanOf, spanOfPrefix, isIn } from "../workload/operations.ts";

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
  readonly pasts: readonly Past[];
  typesAt(span: KeySpan, revision: number): ReadonlyMap<string, KeyType>;
  readonly typeChanges: readonly { readonly revision: number }[];
  changesAfter(revision: number): readonly Change[];
  find(span: KeySpan, revision: number): readonly FoundKey[];
}

export function expectedResponse(
  query: Exclude<ReadQuery, RangeHistoryQuery | TypesQuery>,
  view: HistoricalView,
  isRetained = false,
): ReadResponse {
  const { revision } = view;
  if (query.kind === "changes") return expectedChanges(view, query, isRetained);
  if (query.kind === "created") return unreadable(view, query.revision ?? revision) ?? expectedCreated(view, query);
  if (query.kind === "turn") return { revision, turn: expectedTurn(view, query) };
  if (query.kind === "deployments") {
    const listed = overlapping(view.pasts, query).map((past) => {
      const { prefix } = past;
      const isWhole = query.start <= prefix && spanOfPrefix(prefix).end <= query.end;
      const deployments = past.deployments.map((one) => (isWhole ? one : { ...one, author: "", message: "" }));
      return { prefix, ownership: past.ownership, deployments };
    });
    return { revision, prefixes: listed };
  }
  if (query.kind === "history") {
    const wanted = versionsOf(view, query.key, query.below ?? Infinity);
    const changes = wanted.slice(0, query.limit ?? Infinity).map((change) => reported(change, false));
    return {
      revision,
      compactedRevision: oldestOf(view, spanOf(query)),
      more: wanted.length > changes.length,
      changes,
    };
  }
  if (query.kind === "lastWrite") {
    const at = query.revision ?? revision;
    return unreadable(view, at, spanOf(query)) ?? { lastWrite: lastWriteOf(view, query.key, at) };
  }
  const span = spanOf(query);
  return unreadable(view, query.revision, span) ?? { revision, found: keptKeys(view, span, query.revision) };
}

/** The keys that a read finds. Below the compacted revision, a version with a lease is gone once it is replaced. */
export function keptKeys(view: HistoricalView, span: KeySpan, revision = view.revision): readonly FoundKey[] {
  const found = view.find(span, revision);
  if (revision >= view.compactedRevision) return found;
  const remaining = view.find(span, view.compactedRevision);
  return found.filter(({ version }) => version.lease === 0 || remaining.some((one) => one.version === version));
}

/** The node chooses where a page ends, and may claim less than it could about other revisions. */
export function expectedTypes(view: HistoricalView, query: TypesQuery, actual: ReadResponse["types"]): ReadResponse {
  const revision = query.revision ?? view.revision;
  const { next: end = null, validUntil: claimed = 0, isUnchanged: isClaimed = false } = actual ?? {};
  const next = end !== null && isIn(end, query) && end > query.start ? end : null;
  const typesAt = (at: number) => view.typesAt({ start: query.start, end: next ?? query.end }, at);
  const types = typesAt(revision);
  const isUnchanged = isClaimed && query.since !== null && isDeepStrictEqual(types, typesAt(query.since));
  const differing = view.typeChanges.find(
    (one) => one.revision > revision && !isDeepStrictEqual(types, typesAt(one.revision)),
  );
  const validUntil = Math.max(revision, Math.min(claimed, (differing?.revision ?? Infinity) - 1, view.revision));
  const entries = isUnchanged ? [] : Array.from(types, ([key, type]) => ({ key, type }));
  return (
    unreadable(view, revision, query) ?? { revision: view.revision, types: { entries, next, validUntil, isUnchanged } }
  );
}

/** Whether the change has written or replaced a version without a lease. */
export function isUnleased({ version, previous }: Change): boolean {
  return version?.lease === 0 || previous?.lease === 0;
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

/** The error of a read at the revision `requested`, if any. Only a read that names its `span` can use a kept past. */
export function unreadable(
  { revision, compactedRevision, gaps, pasts }: HistoricalView,
  requested = revision,
  span: KeySpan | null = null,
): { readonly error: "COMPACTED" | "FUTURE_REVISION"; readonly revision: number } | null {
  if (requested < compactedRevision) {
    const isSkipped = gaps.some(({ before, after }) => before < requested && requested < after);
    const isKept = span !== null && !isSkipped && around(pasts, span).some((past) => showsAny(past, requested));
    return isKept ? null : { error: "COMPACTED", revision: compactedRevision };
  }
  const gap = gaps.find(({ before, after }) => Math.max(before, compactedRevision) < requested && requested < after);
  if (gap !== undefined) return { error: "COMPACTED", revision: gap.after };
  return requested > revision ? { error: "FUTURE_REVISION", revision } : null;
}

/** The error of a watch from `revision`, or null. A watcher that has seen a skipped revision has seen a change that is lost. */
export function lostBefore(view: HistoricalView, revision: number): ReturnType<typeof unreadable> {
  const lost = revision - 1 > view.compactedRevision ? unreadable(view, revision - 1) : null;
  return lost?.error === "COMPACTED" && revision < lost.revision ? lost : null;
}

/** The revision at which the history of a span begins. */
export function oldestOf({ compactedRevision, pasts }: HistoricalView, span: KeySpan): number {
  return Math.min(compactedRevision, floorOf(pasts, span));
}

/**
 * The changes of a key that a deployed prefix keeps, oldest first: those of its readable revisions, and the values that these
 * revisions show. A put with a lease is among them only as the end of a value without one.
 */
export function keptChanges(view: HistoricalView, key: string): readonly Change[] {
  const pasts = around(view.pasts, spanOf({ key }));
  if (pasts.length === 0) return [];
  const changes = view.changesAfter(0).filter((change) => change.key === key && isUnleased(change));
  let hasOlder = false;
  return changes.filter(({ revision, version }, at) => {
    const end = changes[at + 1]?.revision ?? Infinity;
    const isKept = pasts.some(
      (past) =>
        ((hasOlder || version?.lease === 0) && showsAny(past, revision, end)) ||
        (revision > past.floor && showsAny(past, revision)) ||
        past.spared.some((one) => one.key === key && one.revision === revision),
    );
    hasOlder ||= isKept;
    return isKept;
  });
}

/** The deletes that an erasure up to `revision` spares: those of deployed keys, by hand, that no deployment has accepted. */
export function sparedDeletes(view: HistoricalView, revision: number): Past["spared"] {
  return [...new Set(view.changesAfter(0).map(({ key }) => key))].flatMap((key) => {
    const pasts = around(view.pasts, spanOf({ key }));
    const all = view.changesAfter(0).filter((change) => change.key === key);
    const erased = keptChanges(view, key).filter((change) => change.revision <= revision);
    const last = erased.at(-1);
    if (last?.version !== null || last.annotation?.isDeployment === true) return [];
    const accepts = (past: Past, at = inEffectAt(past, revision)?.revision ?? 0): boolean =>
      at >= last.revision && pasts.findLast((one) => ownsAt(one, at)) === past;
    if (pasts.some((past) => accepts(past))) return [];
    const wasDeployed = ({ version, revision: at }: Change, past: Past): boolean =>
      version?.lease === 0
        ? version.createRevision <= deployedUpTo(past, (all.find((one) => one.revision > at)?.revision ?? 0) - 1)
        : past.spared.some((one) => one.key === key && one.revision === at);
    return erased.some((change) => pasts.some((past) => wasDeployed(change, past)))
      ? { key, revision: last.revision }
      : [];
  });
}

function hasNoLease({ version }: Change): boolean {
  return (version?.lease ?? 0) === 0;
}

/** The versions of a key before `below` that a read can list, newest first. */
export function versionsOf(view: HistoricalView, key: string, below = Infinity): readonly Change[] {
  const all = new Set([...uncompactedVersions(view, key), ...keptChanges(view, key).filter(hasNoLease)]);
  return [...all].filter(({ revision }) => revision < below).sort((a, b) => b.revision - a.revision);
}

/** Newest first, down to the version visible at the compacted revision. */
function uncompactedVersions(view: HistoricalView, key: string): readonly Change[] {
  const readable: Change[] = [];
  for (const change of view
    .changesAfter(0)
    .filter((one) => one.key === key)
    .reverse()) {
    const isOldest = change.revision <= view.compactedRevision;
    if (!isOldest || change.version !== null) readable.push(change);
    if (isOldest) break;
  }
  return readable;
}

/** The last change of a key up to `revision`. A put outlasts a compaction, but a delete does so only in a deployed prefix. */
export function lastWriteOf(view: HistoricalView, key: string, revision: number): LastWrite {
  const isEarlier = (one: Change): boolean => one.revision <= revision;
  const last = view.changesAfter(0).findLast((one) => one.key === key && isEarlier(one) && isUnleased(one));
  const kept = keptChanges(view, key).find((one) => one === last);
  const change = uncompactedVersions(view, key).find(isEarlier) ?? (kept && hasNoLease(kept) ? kept : undefined);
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
  const asKept = (change: Change): readonly Change[] => {
    const kept = keptChanges(view, change.key).filter(hasNoLease);
    const position = kept.indexOf(change);
    return position < 0 ? [] : [{ ...change, previous: kept[position - 1]?.version ?? null }];
  };
  const changes = view
    .changesAfter(Math.max(after, oldestOf(view, query)))
    .filter((change) => isIn(change.key, query) && change.revision < below && ["", change.author].includes(author))
    .flatMap((change) => (change.revision > view.compactedRevision ? change : asKept(change)));
  const revisions = [...new Set(changes.map(({ revision }) => revision))].reverse();
  return revisions.map((revision) => changes.filter((change) => change.revision === revision));
}

/** The node chooses `end`, the position at which its page ends. It must be past the start of the page. */
export function expectedRevisions(
  view: HistoricalView,
  query: RangeHistoryQuery,
  end: WatchQuery["from"],
): ReadResponse {
  const [{ revision }, compactedRevision] = [view, oldestOf(view, query)];
  const scanned = view.changesAfter(end.revision - 1).slice(0, end.skip);
  const page = revisionsOf(view, query).slice(0, query.limit).flat();
  const changes = page.filter(
    (change) =>
      change.revision > end.revision ||
      scanned.some(({ key, revision: at }) => key === change.key && at === change.revision),
  );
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
