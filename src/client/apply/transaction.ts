/**
 * Turns a plan into one transaction that succeeds only if the plan is still right. Three kinds of comparisons say so:
 *
 *     no key was written    every key of a range has a mod revision up to that of the plan
 *     no key was deleted    each key of the plan is compared by itself, because a range cannot show that a key is missing
 *     leased keys only      where the plan found leased keys, they may come and go, but every key has a lease
 */
import { compareBytes, successor } from "../../lib/key_order.ts";
import { type KeyRange, largeTxnLimits } from "../../wire/mod.ts";
import type { Txn, TxnCondition, TxnStep } from "../keys/txn.ts";
import { type Plan, type PlannedKey, tooLargeError } from "./plan.ts";

export interface PlannedTxn {
  readonly txn: Txn;
  /** False if the transaction has no room to compare each unchanged key, so it can miss the delete of such a key. */
  readonly isComplete: boolean;
}

/** At least the encoded size of a comparison or an operation, without its keys and its value. */
const partBytes = 20;

/** Throws TOO_LARGE if the changes do not fit into one request. */
export function transactionOf(plan: Plan): PlannedTxn {
  const conditions: TxnCondition[] = [];
  const then: TxnStep[] = [];
  let bytes = 0;
  const compare = ({ key, fate, modRevision }: PlannedKey): void => {
    conditions.push(fate === "skipped" ? { key, lease: 0, is: ">" } : { key, modRevision });
    bytes += partBytes + key.length;
  };
  for (const { start, end, isLeased } of plan.ranges.flatMap((range) => stretchesOf(range, plan.keys))) {
    const every = { start, ...(end && { end }) };
    conditions.push(isLeased ? { every, lease: 0, is: ">" } : { every, modRevision: plan.revision + 1, is: "<" });
    bytes += partBytes + start.length + (end?.length ?? 0);
  }
  for (const change of plan.changes) {
    const [key, value] = [change.key, change.put?.value];
    if (change.fate !== "added") compare(change);
    then.push(value === undefined ? { delete: key } : { put: key, value });
    bytes += partBytes + key.length + (value?.length ?? 0);
    if (bytes > largeTxnLimits.bytesMax)
      throw tooLargeError(`the changed keys and values exceed ${largeTxnLimits.bytesMax / 2 ** 20} MiB`);
  }
  if (conditions.length + then.length > largeTxnLimits.partsMax)
    throw tooLargeError("keys with a lease divide the prefix into too many parts");
  const txn = { if: conditions, then };
  for (const planned of plan.keys) {
    if (planned.fate !== "unchanged" && planned.fate !== "skipped") continue;
    const hasRoom = bytes + partBytes + planned.key.length <= largeTxnLimits.bytesMax;
    if (!hasRoom || conditions.length + then.length === largeTxnLimits.partsMax) return { txn, isComplete: false };
    compare(planned);
  }
  return { txn, isComplete: true };
}

type Stretch = KeyRange & { readonly isLeased: boolean };

/** Divides `range`. A stretch of leased keys extends to the keys on both sides of it. */
function stretchesOf(range: KeyRange, keys: readonly PlannedKey[]): readonly Stretch[] {
  const stretches: Stretch[] = [];
  let [start, isLeased] = [range.start, false];
  let previous: Uint8Array | null = null;
  for (const { key, fate } of keys) {
    if (compareBytes(key, range.start) < 0 || (range.end !== null && compareBytes(key, range.end) >= 0)) continue;
    if ((fate === "leased" || fate === "skipped") !== isLeased) {
      const end = isLeased ? key : previous === null ? start : successor(previous);
      if (end !== start) stretches.push({ start, end, isLeased });
      [start, isLeased] = [end, !isLeased];
    }
    previous = key;
  }
  return [...stretches, { start, end: range.end, isLeased }];
}
