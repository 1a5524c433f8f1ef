/**
 * Turns a plan into one transaction that succeeds only if the plan is still right. Three kinds of comparisons say so:
 *
 *     no key was written    every key of a range has a mod revision up to that of the plan
 *     no key was deleted    each key of the plan is compared by itself, because a range cannot show that a key is missing
 *     leased keys only      where the plan found leased keys, they may come and go, but every key has a lease
 *
 * They compare states, so they miss a key that is created and deleted again after the plan. The plan is then still right.
 */
import { assert } from "../../lib/assert.ts";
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
  /** The unchanged keys that it writes again. */
  readonly adopted: readonly PlannedKey[];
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
/** An adoption must not push a revision, with its overhead, above the 4 MiB that end the watch of a gRPC client. */
const adoptingBytesMax = 3.5 * 1024 * 1024;
const noOperations = new Uint8Array(0);

/** Changes nothing, and fetches the stored result of its request id if there is one. */
export const emptyTxn: PlannedTxn = { compare: [], then: noOperations, adopted: [], isComplete: true };

/** Throws TOO_LARGE if the changes do not fit into one request. It also writes as many of `adoptable` as fit. */
export function transactionOf({ revision, ranges, keys, changes }: Plan, adoptable: readonly PlannedKey[]): PlannedTxn {
  const { bytesMax, partsMax, keysMax } = largeTxnLimits;
  const compare: Comparison[] = [];
  const then = new ByteWriter();
  const adopted: PlannedKey[] = [];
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
  const hasRoomFor = (parts: number, added: number): boolean =>
    compare.length + changes.length + adopted.length + parts <= partsMax &&
    comparedBytes + then.length + parts * overheadBytes + added <= bytesMax;
  for (const planned of adoptable) {
    const { key, put } = planned;
    assert(put !== null, "a key is adopted without its value");
    if (changes.length + adopted.length === keysMax || !hasRoomFor(2, 2 * key.length + put.value.length)) continue;
    if (then.length > 0 && then.length + key.length + put.value.length > adoptingBytesMax) continue;
    add(comparisonOf(planned));
    writePut(then, { key, value: put.value, ifRevision: null });
    adopted.push(planned);
  }
  const txn = { compare, then: then.peek(), adopted };
  const compared = new Set(adopted.map(({ key }) => key));
  for (const planned of keys) {
    if ((planned.fate !== "unchanged" && planned.fate !== "skipped") || compared.has(planned.key)) continue;
    if (!hasRoomFor(1, planned.key.length)) return { ...txn, isComplete: false };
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
  let start = range.start;
  let isLeased = false;
  let previous: Uint8Array | null = null;
  for (const { key, fate } of keys) {
    if (compareBytes(key, range.start) < 0 || (range.end !== null && compareBytes(key, range.end) >= 0)) continue;
    if ((fate === "leased" || fate === "skipped") !== isLeased) {
      const end: Uint8Array = isLeased ? key : previous === null ? start : successor(previous);
      if (end !== start) stretches.push({ start, end, isLeased });
      start = end;
      isLeased = !isLeased;
    }
    previous = key;
  }
  return [...stretches, { start, end: range.end, isLeased }];
}
