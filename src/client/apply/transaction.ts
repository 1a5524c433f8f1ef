/**
 * Turns a plan into one transaction that succeeds only if the plan is still right. Three kinds of comparisons say so:
 *
 *     no key was written    every key of a range has a mod revision up to that of the plan
 *     no key was deleted    each key of the plan is compared by itself, because a range cannot show that a key is missing
 *     leased keys only      where the plan found leased keys, they may come and go, but every key has a lease
 *
 * They compare states, so they miss a key that is created and deleted again after the plan. The plan is then still right.
 */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { CorruptError } from "../../lib/errors.ts";
import { compareBytes, successor } from "../../lib/key_order.ts";
import {
  type Comparison,
  encodeLargeTxn,
  hasSucceeded,
  type KeyRange,
  largeTxnLimits,
  readResult,
  writeDelete,
  writePut,
} from "../../wire/mod.ts";
import { revertBytesOf } from "../keys/revert.ts";
import type { Operation, Repeatable } from "../operation.ts";
import { frameBytesMax } from "../rpc/frame.ts";
import { type Plan, type PlannedKey, tooLargeError } from "./plan.ts";

export interface PlannedTxn {
  readonly compare: readonly Comparison[];
  /** The encoded puts and deletes. */
  readonly then: Uint8Array;
  /** False if the transaction has no room to compare each unchanged key, so it can miss the delete of such a key. */
  readonly isComplete: boolean;
}

export interface TxnSummary {
  readonly succeeded: boolean;
  readonly revision: number;
  /** The number of keys that it has written or deleted. */
  readonly changed: number;
}

/** At least the encoded size of a comparison without its keys, or of the head of a transaction. */
const overheadBytes = 20;
const noOperations = new Uint8Array(0);

/** Changes nothing, and fetches the stored result of its request id if there is one. */
export const emptyTxn: PlannedTxn = { compare: [], then: noOperations, isComplete: true };

/** Throws TOO_LARGE if the changes do not fit into one request. */
export function transactionOf({ revision, ranges, keys, changes }: Plan): PlannedTxn {
  const { bytesMax, partsMax } = largeTxnLimits;
  const compare: Comparison[] = [];
  const then = new ByteWriter();
  let comparedBytes = overheadBytes;
  const add = (comparison: Comparison): void => {
    compare.push(comparison);
    comparedBytes += overheadBytes + comparison.key.length + (comparison.end?.length ?? 0);
  };
  for (const { start: key, end, isLeased } of ranges.flatMap((range) => stretchesOf(range, keys)))
    add({ key, end, ...(isLeased ? hasLease : { target: "mod_revision", relation: "<", operand: revision + 1 }) });
  // Each change counts as its revert would, so keys that could be added can also be changed and restored.
  const bytes = changes.reduce((sum, { key, put }) => sum + revertBytesOf(key, put?.value.length ?? 0), comparedBytes);
  if (bytes > bytesMax)
    throw tooLargeError(`the changes need a request of ${bytes} bytes, and the limit is ${bytesMax / 2 ** 20} MiB`);
  for (const change of changes) {
    const { key, fate, put } = change;
    if (fate !== "added") add(comparisonOf(change));
    if (put === null) writeDelete(then, { key, ifRevision: null });
    else writePut(then, { key, value: put.value, ifRevision: null });
  }
  if (compare.length + changes.length > partsMax)
    throw tooLargeError("keys with a lease divide the prefix into too many parts");
  const txn = { compare, then: then.peek() };
  for (const planned of keys) {
    if (planned.fate !== "unchanged" && planned.fate !== "skipped") continue;
    const hasRoom = comparedBytes + overheadBytes + planned.key.length + then.length <= bytesMax;
    if (!hasRoom || compare.length + changes.length === partsMax) return { ...txn, isComplete: false };
    add(comparisonOf(planned));
  }
  return { ...txn, isComplete: true };
}

/** The result may be that of another transaction under the same id, so its operations are not read. */
export function applyOperation({ compare, then }: PlannedTxn, once: Repeatable): Operation<TxnSummary> {
  const command = encodeLargeTxn({ compare, then, else: noOperations });
  return {
    kind: "write",
    consistency: "linearizable",
    operationName: "apply",
    bytes: Math.max(command.length, frameBytesMax),
    hasLargeValue: true,
    once,
    encode: (writer) => writer.bytes(command),
    decode(reader) {
      const { revision, changed, body } = readResult(reader);
      if (body === undefined) throw new CorruptError("the transaction response has no operation results");
      return { succeeded: hasSucceeded(body), revision, changed };
    },
  };
}

const hasLease = { target: "lease", relation: ">", operand: 0 } as const;

function comparisonOf({ key, fate, modRevision }: PlannedKey): Comparison {
  return fate === "skipped"
    ? { key, ...hasLease }
    : { key, target: "mod_revision", relation: "=", operand: modRevision };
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
