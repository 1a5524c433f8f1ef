/** Computes the expected responses to historical queries from the complete list of changes. */
import { unreachable } from "../../lib/assert.ts";
import {
  compactedText,
  deletedText,
  foundText,
  futureText,
  type HistoricalQuery,
  type WatchQuery,
} from "../workload/historical_queries.ts";
import { describeVersion, type FoundKey, type KeyVersion } from "../workload/versions.ts";
import { type KeySpan, spanOf } from "../workload/operations.ts";

/** A key that was put or deleted. */
export interface Change {
  readonly key: string;
  readonly revision: number;
  /** Null: the key was deleted. */
  readonly version: KeyVersion | null;
  /** The previous version; null if the key did not exist. */
  readonly previous: KeyVersion | null;
  /** `revoke` and `expiry`: the key was deleted with its lease. */
  readonly cause: "command" | "revoke" | "expiry";
  /** The preceding change, of any key. */
  readonly earlier: Change | null;
}

/** A store as it was after some command. */
export interface HistoricalView {
  readonly revision: number;
  readonly compactedRevision: number;
  changesAfter(revision: number): readonly Change[];
  find(span: KeySpan, revision: number): readonly FoundKey[];
}

/** The expected response to `query`, as text (historical_queries.ts). */
export function historicalText(query: HistoricalQuery, view: HistoricalView): string {
  switch (query.kind) {
    case "getAt":
    case "rangeAt":
      return textAt(view, query.revision, spanOf(query));
    case "history":
      return historyText(view, query);
    case "changes":
      return changesText(view, query);
    default:
      return unreachable(query);
  }
}

function textAt(view: HistoricalView, requestedRevision: number, span: KeySpan): string {
  const { revision, compactedRevision } = view;
  if (requestedRevision > revision) return futureText(revision);
  if (requestedRevision < compactedRevision) return compactedText(compactedRevision);
  const found = view.find(span, requestedRevision).map(({ key, version }) => `${key}=${describeVersion(version)}`);
  return foundText(revision, found);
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

function historyText(
  view: HistoricalView,
  { key, below, limit }: HistoricalQuery & { readonly kind: "history" },
): string {
  const wanted = versionsOf(view, key, below ?? Infinity);
  const shown = wanted.slice(0, limit ?? Infinity).map(changeText);
  return `${foundText(view.revision, shown)} above ${view.compactedRevision}, ${wanted.length > shown.length}`;
}

function changesText(view: HistoricalView, query: WatchQuery): string {
  const { revision, compactedRevision } = view;
  const { start, end, only, from } = query;
  if (from.revision <= compactedRevision) return compactedText(compactedRevision);
  const changes = view.changesAfter(from.revision - 1);
  const first = changes.filter((change) => change.revision === from.revision).slice(from.skip);
  const later = changes.filter((change) => change.revision > from.revision);
  const wanted = [...first, ...later].filter(({ key, version }) => {
    return key >= start && key < end && (only === null || (version === null) === (only === "delete"));
  });
  const shown = wanted.map((change) => {
    const before =
      query.previous && change.previous !== null ? ` was ${change.key}=${describeVersion(change.previous)}` : "";
    return `${changeText(change)}${before}`;
  });
  return `${foundText(revision, shown)} then ${from.revision > revision ? `${from.revision}+${from.skip}` : `${revision + 1}+0`}`;
}

function changeText({ key, revision, version }: Change): string {
  return version === null ? deletedText(key, revision) : `${key}=${describeVersion(version)}`;
}
