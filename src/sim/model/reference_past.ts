/** The recorded types and the kept deployments: an independent model of src/store/key_types.ts and src/store/past. */
import { isDeepStrictEqual } from "node:util";
import type { KeyType } from "../../lib/documents/value_types.ts";
import { type CheckState, type Ownership, restoresNone } from "../../wire/mod.ts";
import { isIn, type KeySpan, spanOfPrefix } from "../workload/operations.ts";
import type { Deployment } from "../workload/queries.ts";
import type { DeploymentRecord, TypeEntry } from "../workload/records.ts";

/** Only an erasure removes one from the model. */
export interface TypeChange extends TypeEntry {
  readonly revision: number;
}

/** A deployed prefix. */
export interface Past {
  readonly prefix: string;
  /** The oldest revision that stays readable after a compaction. */
  readonly floor: number;
  /** The number of the newest deployment, which an erasure may have removed. */
  readonly lastNumber: number;
  /** The revision of the newest deployment or rollback up to the floor. */
  readonly deployedAt: number;
  readonly ownership: Ownership;
  /** The deletes by hand that an erasure has spared. */
  readonly spared: readonly { readonly key: string; readonly revision: number }[];
  /** With the rollbacks, newest first. */
  readonly deployments: readonly Deployment[];
  /** The other revisions that have changed a key without a lease, oldest first. */
  readonly edits: readonly number[];
  /** The revisions from `from` up to, but not including, `to` belong to a merged edit or a dropped deployment, and are not readable. */
  readonly merged: readonly { readonly from: number; readonly to: number }[];
}

/** The types of a span at `revision`, in key order. */
export function typesAt(changes: readonly TypeChange[], span: KeySpan, revision: number): ReadonlyMap<string, KeyType> {
  const newest = new Map(changes.filter((one) => one.revision <= revision).map(({ key, type }) => [key, type]));
  const entries = [...newest].flatMap(([key, type]) =>
    type !== null && isIn(key, span) ? [[key, type] as const] : [],
  );
  return new Map(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** `changes` with those entries that differ from the current types. A revision has at most one change of a key. */
export function withTypes(
  changes: readonly TypeChange[],
  entries: readonly TypeEntry[],
  revision: number,
): readonly TypeChange[] {
  let after = changes;
  for (const { key, type } of entries) {
    const typeIn = (list: readonly TypeChange[]): KeyType | null =>
      list.findLast((one) => one.key === key)?.type ?? null;
    if (isDeepStrictEqual(typeIn(after), type)) continue;
    after = after.filter((one) => one.key !== key || one.revision !== revision);
    if (!isDeepStrictEqual(typeIn(after), type)) after = [...after, { key, type, revision }];
  }
  return after === changes ? after : after.toSorted((a, b) => a.revision - b.revision || (a.key < b.key ? -1 : 1));
}

/** `pasts` after a revision that has deployed `prefix`, or has restored one of its deployments. */
export function withDeployment(
  pasts: readonly Past[],
  { prefix, restores, undoneTo = 0, check }: DeploymentRecord,
  origin: Pick<Deployment, "revision" | "author" | "message">,
): readonly Past[] {
  const old = pasts.find((one) => one.prefix === prefix) ?? {
    prefix,
    floor: origin.revision - 1,
    lastNumber: 0,
    deployedAt: 0,
    ownership: [],
    spared: [],
    deployments: [],
    edits: [],
    merged: [],
  };
  const isRollback = restores > 0;
  const restored = restores === restoresNone ? 0 : restores;
  if (isRollback && (restored > old.lastNumber || old.lastNumber === 0)) return pasts;
  const lastNumber = old.lastNumber + (isRollback ? 0 : 1);
  const deployments = [
    isRollback
      ? { number: restored, isRollback, undoneTo, ...origin }
      : { number: lastNumber, isRollback, ...(check && { check }), undoneTo: 0, ...origin },
    ...old.deployments.map((one) => (one.number === restored && undoneTo === 0 ? checked(one, "accepted") : one)),
  ];
  const isOwner = !isRollback || ownsAt(old) || (undoneTo > 0 ? ownsAt(old, undoneTo) : restored > 0);
  const changed = withOwnership({ ...old, lastNumber, deployments }, isOwner, origin.revision);
  const deletedAt = isRollback && restores === old.deployments[0]?.number ? old.ownership.at(-1)?.to : null;
  const revived = (one: Past): Past =>
    deletedAt && one.prefix.startsWith(prefix) && one.ownership.at(-1)?.to === deletedAt
      ? withOwnership(one, true, origin.revision)
      : one;
  return [...pasts.filter((one) => one !== old).map(revived), changed].sort((a, b) => (a.prefix < b.prefix ? -1 : 1));
}

/** `pasts` after the delete of a span, which leaves the store at `revision`. */
export function withRangeDelete(pasts: readonly Past[], { start, end }: KeySpan, revision: number): readonly Past[] {
  const isCovered = ({ prefix }: Past): boolean => start <= prefix && spanOfPrefix(prefix).end <= end;
  return pasts.some((past) => isCovered(past) && ownsAt(past))
    ? pasts.map((past) => (isCovered(past) ? withOwnership(past, false, revision) : past))
    : pasts;
}

/** Whether the prefix is an owner at `revision`, or else now. */
export function ownsAt({ ownership }: Pick<Past, "ownership">, revision = Infinity): boolean {
  return ownership.some(({ from, to }) => from <= revision && (to === null || revision < to));
}

function withOwnership(past: Past, isOwner: boolean, revision: number): Past {
  if (isOwner === ownsAt(past)) return past;
  const closed = past.ownership.map(({ from, to }) => ({ from, to: to ?? revision }));
  const spans = isOwner ? [...closed, { from: revision, to: null }] : closed;
  const [first, ...later] = spans.slice(-100);
  return { ...past, ownership: first === undefined ? [] : [{ from: spans[0]?.from ?? 0, to: first.to }, ...later] };
}

/** `pasts` after the result of a check. */
export function withCheck(pasts: readonly Past[], { prefix, subject, check }: DeploymentRecord): readonly Past[] {
  const change = (one: Deployment): Deployment => (one.revision === subject && check ? checked(one, check) : one);
  return pasts.map((past) => (past.prefix === prefix ? { ...past, deployments: past.deployments.map(change) } : past));
}

function checked(deployment: Deployment, check: CheckState): Deployment {
  return (deployment.check ?? "accepted") === "accepted" ? deployment : { ...deployment, check };
}

/** Whether `record` is a rollback of a certain deployment, which is not in effect. */
export function missesSubject(pasts: readonly Past[], record: DeploymentRecord | undefined): boolean {
  if (record?.subject === undefined || record.restores === 0) return false;
  return pasts.some(
    (past) => past.prefix === record.prefix && (inEffectAt(past, Infinity)?.revision ?? 0) !== record.subject,
  );
}

/** Keeps the newest `count` deployments of each prefix, and the newest `count` that going back reaches. */
export function evicted(pasts: readonly Past[], count: number): readonly Past[] {
  if (pasts.every((past) => numbered(past).length <= count)) return pasts;
  return pasts.map((whole) => {
    const reached = reachedFrom(whole, Infinity);
    const past = numbered(whole)
      .filter((one, at) => at >= count && !reached.includes(one))
      .reduceRight(without, whole);
    return reached.length <= count ? past : withFloor(past, (reached[count - 1]?.revision ?? 0) - 1);
  });
}

/** The kept deployment that is in effect at `revision`. */
export function inEffectAt(past: Pick<Past, "deployments">, revision: number): Deployment | undefined {
  const number = past.deployments.find((one) => one.revision <= revision)?.number;
  return numbered(past).find((one) => one.number === number);
}

/** The revision of the newest deployment or rollback up to `revision`. */
export function deployedUpTo(past: Past, revision: number): number {
  return past.deployments.find((one) => one.revision <= revision)?.revision ?? past.deployedAt;
}

function reachedFrom(past: Past, revision: number): readonly Deployment[] {
  const inEffect = inEffectAt(past, revision);
  return inEffect === undefined ? [] : [inEffect, ...reachedFrom(past, inEffect.revision - 1)];
}

/** The revisions of a dropped deployment become unreadable, and so does the state that was kept only for its undo. */
function without(past: Past, dropped: Deployment): Past {
  const deployments = past.deployments.filter((one) => one !== dropped);
  const needed = [...past.edits, ...numbered({ deployments }).flatMap(({ revision }) => [revision - 1, revision])];
  const earlier = Math.max(0, ...needed.filter((one) => one < dropped.revision));
  const later = needed.filter((one) => one >= dropped.revision);
  const from = Math.min(dropped.revision, ...past.merged.flatMap(({ to }) => (to > earlier ? to : [])));
  const to = later.length > 0 ? Math.min(...later) : (deployments[0]?.revision ?? from);
  return { ...past, deployments, merged: [...past.merged, { from, to }] };
}

export function withFloor(past: Past, floor: number): Past {
  if (floor <= past.floor) return past;
  return {
    ...past,
    floor,
    deployedAt: deployedUpTo(past, floor),
    deployments: past.deployments.filter(({ revision }) => revision > floor),
    edits: past.edits.filter((revision) => revision > floor),
    merged: past.merged.filter(({ to }) => to > floor),
  };
}

/** `past` after an edit. Beyond `countMax` edits, the oldest is merged, but the state before a deployment stays. */
export function withEdit(past: Past, revision: number, countMax: number): Past {
  const edits = [...past.edits, revision];
  if (edits.length <= countMax) return { ...past, edits };
  const [from = 0, next = 0] = edits;
  const later = numbered(past).flatMap((one) => (one.revision > from ? one.revision - 1 : []));
  return { ...past, edits: edits.slice(1), merged: [...past.merged, { from, to: Math.min(next, ...later) }] };
}

/** Whether a compaction leaves any of the revisions from `from` up to, but not including, `to` readable. */
export function showsAny({ floor, merged }: Past, from: number, to = from + 1): boolean {
  const candidates = [Math.max(from, floor), ...merged.map((one) => one.to)];
  const isMerged = (revision: number): boolean => merged.some((one) => one.from <= revision && revision < one.to);
  return candidates.some((revision) => revision >= Math.max(from, floor) && revision < to && !isMerged(revision));
}

/** With the rollbacks, newest first. */
export function deploymentsOf({ pasts }: { readonly pasts: readonly Past[] }, prefix: string): readonly Deployment[] {
  return pasts.find((past) => past.prefix === prefix)?.deployments ?? [];
}

/** Without the rollbacks. */
export function numbered({ deployments }: Pick<Past, "deployments">): readonly Deployment[] {
  return deployments.filter(({ isRollback }) => !isRollback);
}

/** The oldest revision that a deployed prefix keeps of the whole span; Infinity if no prefix contains the span. */
export function floorOf(pasts: readonly Past[], span: KeySpan): number {
  return Math.min(...around(pasts, span).map(({ floor }) => floor));
}

/** The prefixes that contain the whole span. */
export function around(pasts: readonly Past[], { start, end }: KeySpan): readonly Past[] {
  return pasts.filter(({ prefix }) => start < end && prefix <= start && end <= spanOfPrefix(prefix).end);
}

export function overlapping(pasts: readonly Past[], { start, end }: KeySpan): readonly Past[] {
  return pasts.filter(({ prefix }) => start < end && prefix < end && start < spanOfPrefix(prefix).end);
}
