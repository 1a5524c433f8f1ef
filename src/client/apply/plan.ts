/** Compares the keys under a prefix with the wanted keys. Reads at one revision, and writes nothing. */
import { assert } from "../../lib/assert.ts";
import { proa } from "../../lib/errors.ts";
import { compareBytes, isPrefixOf, prefixEnd } from "../../lib/bytes/key_order.ts";
import { pageKeysMax, pagesOf } from "../../lib/async/pages.ts";
import { pageSize } from "../../lib/simulation.ts";
import type { KeyType } from "../../lib/documents/value_types.ts";
import { type KeyRange, keyBytes, keyText, largeTxnLimits, typeChangesMax } from "../../wire/mod.ts";
import type { CallOptions, OperationRunner, RangeOptions } from "../calls.ts";
import type { KeyValue } from "../keys/key_value.ts";
import type { RangePage } from "../keys/operations.ts";
import type { Selection } from "../keys/selection.ts";
import { readDeployments, readTypes } from "../keys/types.ts";
import { lockPrefix } from "../leases/lock_entries.ts";
import { isProtected } from "../leases/protected_keys.ts";
import { NotAppliedError } from "../outcomes.ts";
import { type ForeignKey, InnerPrefixes } from "./owners.ts";
import { type KeyDecision, type KeyFate, Planner, type WantedPut, type WantedPuts } from "./planner.ts";
import { type NullChange, type PlannedRecord, RecordPlanner } from "./records.ts";

export type { KeyFate, WantedPut } from "./planner.ts";

/** What a prefix should hold. All keys begin with `prefix`, and no put has `ttlMs`. */
export interface WantedKeys extends WantedPuts {
  readonly prefix: Uint8Array;
}

export interface PlannedKey {
  readonly key: Uint8Array;
  readonly fate: KeyFate;
  /** Of the stored key; 0 if there is none. */
  readonly modRevision: number;
  readonly storedBytes: number;
  /** Null unless the key is wanted with a value or a type that it does not have. */
  readonly put: WantedPut | null;
  /** The stored type, if only the type of the key changes. */
  readonly retypedFrom?: KeyType;
}

export interface Plan {
  /** The revision that was read. */
  readonly revision: number;
  /** The prefix without the keys of locks, and without the deployed prefixes inside it. */
  readonly ranges: readonly KeyRange[];
  /** The stored and the added keys of these ranges, in order. */
  readonly keys: readonly PlannedKey[];
  /** Those of them that are added, changed or deleted. */
  readonly changes: readonly PlannedKey[];
  readonly skipped: readonly SkippedKey[];
  /** The other changes of the configuration, in order. */
  readonly nullChanges: readonly NullChange[];
  readonly records: readonly PlannedRecord[];
  /** Whether the prefix has any record. */
  readonly isRecorded: boolean;
  readonly prefix: Uint8Array;
  /** The deployed prefix that owns the stored keys until the first deployment of `prefix`. */
  readonly outer: Uint8Array | null;
  /** The wanted keys and nulls that belong to a deployed prefix inside `prefix`. They are not planned. */
  readonly intrusions: readonly ForeignKey[];
}

type RangesPlan = Omit<Plan, "prefix" | "outer" | "intrusions">;

interface PlanMoment {
  /** Null for the current revision. */
  readonly revision: number | null;
  readonly options: CallOptions;
}

/** A key that does not get its wanted value, or has it only until its lease ends. `if_absent` and `if_rev` are the conditions of its put. */
export interface SkippedKey {
  readonly key: Uint8Array;
  readonly reason: "lease" | "lock" | "if_absent" | "if_rev";
}

export interface RangeReader {
  range(selection: Selection, options?: RangeOptions): Promise<RangePage>;
}

const locks = keyBytes(lockPrefix);

const nullChangesMax = typeChangesMax - largeTxnLimits.keysMax;

/** Rejects with TOO_LARGE as soon as too many keys differ. */
export async function planApply(
  store: RangeReader & OperationRunner,
  wanted: WantedKeys,
  { revision: asked, options }: PlanMoment,
): Promise<Plan> {
  assertPlannable(wanted);
  const { prefix, puts, kept = [], nulls = [] } = wanted;
  const innerAt = async (revision: number | null): Promise<InnerPrefixes> => {
    const prefixes = await readDeployments(store, { start: prefix, end: prefixEnd(prefix) }, options);
    return new InnerPrefixes(prefixes, prefix, revision ?? undefined);
  };
  const planAround = (inner: InnerPrefixes, revision: number | null): Promise<RangesPlan> => {
    const isOwn = ({ key }: { readonly key: Uint8Array }): boolean => !inner.has(key);
    const own = { prefix, puts: puts.filter(isOwn), kept, nulls: nulls.filter(isOwn) };
    return planRanges(store, own, rangesOf(prefix, inner.all), { revision, options });
  };
  const expected = await innerAt(asked);
  const first = await planAround(expected, asked);
  // A prefix may have been deployed between the two reads. One that is deployed later fails the comparisons of the plan.
  const inner = asked === null ? await innerAt(first.revision) : expected;
  const plan = inner.equals(expected) ? first : await planAround(inner, first.revision);
  return { ...plan, prefix, outer: inner.outer, intrusions: inner.intrusionsOf([...puts, ...nulls]) };
}

async function planRanges(
  store: RangeReader & OperationRunner,
  wanted: WantedKeys,
  ranges: readonly KeyRange[],
  { revision, options }: PlanMoment,
): Promise<RangesPlan> {
  const planner = new Planner("apply", wanted);
  let recorder: RecordPlanner | undefined;
  const keys: PlannedKey[] = [];
  const skipped: SkippedKey[] = [];
  let changeCount = 0;
  const add = (decision: KeyDecision): void => {
    const { key, fate, stored, put, failedCondition } = decision;
    if (failedCondition !== null) skipped.push({ key, reason: failedCondition });
    if (fate === "skipped" && put !== null) skipped.push({ key, reason: stored === null ? "lock" : "lease" });
    const retypedFrom = recorder?.decide(decision) ?? null;
    const planned = plannedKeyOf(decision, retypedFrom);
    if (stored !== null || fate === "added") keys.push(planned);
    if (isChange(planned) && ++changeCount > largeTxnLimits.keysMax)
      throw tooLargeError(`more than ${largeTxnLimits.keysMax} keys differ`);
  };
  // An empty range still gives the revision.
  for (const { start, end } of ranges.length > 0 ? ranges : [{ start: locks, end: locks }]) {
    const pages = pagesOf({ start, revision }, (page) => {
      const read = { ...options, limit: pageSize(pageKeysMax), revision: page.revision ?? undefined };
      return store.range({ start: page.start, ...(end && { end }) }, read);
    });
    for await (const page of pages) {
      revision ??= page.revision;
      recorder ??= new RecordPlanner(await typesOf(store, ranges, { revision, options }), wanted);
      for (const item of page.items) add(planner.decideStored(item));
    }
  }
  assert(revision !== null && recorder !== undefined, "no page has given the revision of the plan");
  for (const decision of planner.decideMissing()) add(decision);
  keys.sort((a, b) => compareBytes(a.key, b.key));
  // Only the write of a key can record a null.
  const hasKey = keys.some(isChange) || rewritableIn({ keys }, wanted).length > 0;
  const { records, nullChanges } = hasKey ? recorder.finish() : { records: [], nullChanges: [] };
  if (nullChanges.length > nullChangesMax) throw tooLargeError(`more than ${nullChangesMax} nulls differ`);
  const changes = keys.filter(isChange);
  const plan = { revision, ranges, keys, changes, skipped, nullChanges, records, isRecorded: recorder.isRecorded };
  assertConsistent(plan);
  return plan;
}

/** The names of the keys and nulls that `plan` changes, in the order of the keys. Without a plan, the lists are empty. */
export function changedNames(
  plan: Plan | null,
  nameOf: (key: Uint8Array) => string,
): Readonly<Record<"added" | "changed" | "deleted", readonly string[]>> {
  const changes = plan === null ? [] : [...plan.changes, ...plan.nullChanges];
  changes.sort((a, b) => compareBytes(a.key, b.key));
  const names = (fate: KeyFate): string[] => changes.flatMap((one) => (one.fate === fate ? nameOf(one.key) : []));
  return { added: names("added"), changed: names("changed"), deleted: names("deleted") };
}

/** The stored keys that an input can change or delete. */
export function managedKeysOf({ keys }: Pick<Plan, "keys">): readonly PlannedKey[] {
  return keys.filter(({ fate }) => fate === "changed" || fate === "unchanged" || fate === "deleted");
}

/** The unchanged keys, each with the put that writes its value again. */
export function rewritableIn({ keys }: Pick<Plan, "keys">, wanted: WantedKeys): readonly PlannedKey[] {
  // Under a condition, a key can be unchanged although it has another value.
  const puts = new Map(wanted.puts.flatMap((put) => (put.ifRevision === null ? [[keyText(put.key), put]] : [])));
  return keys.flatMap((planned) => {
    const put = planned.fate === "unchanged" ? puts.get(keyText(planned.key)) : undefined;
    return put === undefined ? [] : { ...planned, put };
  });
}

/** Whether an apply writes or deletes such a key. */
export function isManaged(item: Pick<KeyValue, "key" | "lease">): boolean {
  return !isProtected("apply", item);
}

export function tooLargeError(problem: string): NotAppliedError {
  return new NotAppliedError("TOO_LARGE", `Cannot apply in one revision: ${problem}`, {
    hint: ["nothing was changed; use smaller prefixes, or ", proa`kv import --delete`, ", which is not atomic"],
  });
}

/** A key outside the prefix would be planned as added, and overwritten without a comparison. */
function assertPlannable({ prefix, puts }: WantedKeys): void {
  for (const { key, ttlMs } of puts) {
    assert(isPrefixOf(prefix, key), "a put is outside the prefix");
    assert(ttlMs === undefined, "a put of an apply has a time to live");
  }
}

function rangesOf(prefix: Uint8Array, inner: readonly Uint8Array[]): readonly KeyRange[] {
  if (!isManaged({ key: prefix, lease: 0 })) return [];
  const holes = [...inner, ...(isPrefixOf(prefix, locks) ? [locks] : [])];
  const ranges: KeyRange[] = [];
  let start = prefix;
  for (const hole of holes.sort((a, b) => compareBytes(a, b))) {
    if (compareBytes(hole, start) < 0) continue; // inside the previous hole
    if (compareBytes(start, hole) < 0) ranges.push({ start, end: hole });
    const after = prefixEnd(hole);
    if (after === null || !isPrefixOf(prefix, after)) return ranges;
    start = after;
  }
  return [...ranges, { start, end: prefixEnd(prefix) }];
}

async function typesOf(
  store: OperationRunner,
  ranges: readonly KeyRange[],
  { revision, options }: { readonly revision: number; readonly options: CallOptions },
): Promise<ReadonlyMap<string, KeyType>> {
  const parts = await Promise.all(ranges.map((range) => readTypes(store, range, { revision }, options)));
  return new Map(parts.flatMap(({ types }) => [...(types ?? [])]));
}

/** Drops the stored value, so that a plan does not hold the whole prefix in memory. */
function plannedKeyOf({ key, fate, stored, put, differs }: KeyDecision, retypedFrom: KeyType | null): PlannedKey {
  const planned = {
    key,
    fate,
    modRevision: stored?.modRevision ?? 0,
    storedBytes: stored?.value.length ?? 0,
    put: differs ? put : null,
  };
  return retypedFrom === null ? planned : { ...planned, fate: "changed", put, retypedFrom };
}

function isChange({ fate }: Pick<PlannedKey, "fate">): boolean {
  return fate === "added" || fate === "changed" || fate === "deleted";
}

/** The transaction of a plan relies on these conditions. */
function assertConsistent({ revision, keys, changes }: RangesPlan): void {
  let previous: Uint8Array | null = null;
  for (const { key, modRevision } of keys) {
    assert(previous === null || compareBytes(previous, key) < 0, "a key was planned twice");
    assert(modRevision <= revision, "a planned key is newer than the plan");
    previous = key;
  }
  for (const { fate, put } of changes)
    assert((put === null) === (fate === "deleted"), "the put of a change contradicts its fate");
}
