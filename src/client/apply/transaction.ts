/**
 * Turns a plan into one transaction that succeeds only if the plan is still right. Three kinds of comparisons say so:
 *
 *     no key was written    every key of a range has a mod revision up to that of the plan
 *     no key was deleted    each key of the plan is compared by itself, because a range cannot show that a key is missing
 *     leased keys only      where the plan found leased keys, they may come and go, but every key has a lease
 *
 * They cover the types too, because a change of a type or a null writes its key, or a key beside it (records.ts).
 * They compare states, so they miss a key that is created and deleted again after the plan. The plan is then still right.
 */
import { assert } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/bytes/byte_writer.ts";
import { CorruptError } from "../../lib/errors.ts";
import { compareBytes, successor } from "../../lib/bytes/key_order.ts";
import {
  type Comparison,
  type DeploymentOperation,
  encodeLargeTxn,
  hasSucceeded,
  type KeyRange,
  largeTxnLimits,
  readResult,
  typeChangesMax,
  writeDelete,
  writeDeployment,
  writePut,
  writeTypeChanges,
} from "../../wire/mod.ts";
import { revertBytesOf } from "../keys/revert.ts";
import { recordBytesOf } from "../keys/type_differences.ts";
import type { Operation, Repeatable } from "../operation.ts";
import { NotAppliedError } from "../outcomes.ts";
import { frameBytesMax } from "../rpc/frame.ts";
import { type Plan, type PlannedKey, tooLargeError } from "./plan.ts";
import type { PlannedRecord } from "./records.ts";

export interface PlannedTxn {
  readonly compare: readonly Comparison[];
  /** The encoded puts, deletes and records. */
  readonly then: Uint8Array;
  /** The unchanged keys that it writes again. */
  readonly adopted: readonly PlannedKey[];
  /** The number of stored keys and nulls whose first record does not fit. */
  readonly unrecordedCount: number;
  /** False if the transaction has no room to compare each unchanged key, so it can miss the delete of such a key. */
  readonly isComplete: boolean;
}

/** What a transaction writes beside the changes of its plan. */
export interface Additions {
  /** Unchanged keys. It writes as many of them as fit. */
  readonly adoptable: readonly PlannedKey[];
  /** Unchanged keys that it writes for the sake of the records, as far as they fit. The first always fits if nothing else is written. */
  readonly carriers: readonly PlannedKey[];
  /** Null below the feature level of records. */
  readonly records: readonly PlannedRecord[] | null;
  readonly deployment: DeploymentOperation | null;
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
export const emptyTxn: PlannedTxn = {
  compare: [],
  then: noOperations,
  adopted: [],
  unrecordedCount: 0,
  isComplete: true,
};

/** Throws TOO_LARGE if the changes and their records do not fit into one request. */
export function transactionOf({ revision, ranges, keys, changes }: Plan, additions: Additions): PlannedTxn {
  const { adoptable, carriers, deployment } = additions;
  if (changes.length + adoptable.length + carriers.length === 0) return emptyTxn;
  const { bytesMax, partsMax, keysMax, recordBytesMax } = largeTxnLimits;
  const compare: Comparison[] = [];
  const then = new ByteWriter();
  const rewritten = new Set<Uint8Array>();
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
  const wantedRecords = additions.records ?? [];
  const records = wantedRecords.filter(({ isRequired }) => isRequired);
  let recordBytes = records.reduce(
    (sum, one) => sum + recordBytesOf(one),
    overheadBytes + (deployment?.prefix.length ?? 0),
  );
  const usedBytes = (): number => comparedBytes + then.length + Math.max(0, recordBytes - recordBytesMax);
  if (recordBytes > recordBytesMax && usedBytes() > bytesMax)
    throw tooLargeError(`the changes and their types exceed the limit of ${bytesMax / 2 ** 20} MiB`);
  const hasRoomFor = (parts: number, added: number): boolean =>
    compare.length + changes.length + rewritten.size + parts <= partsMax &&
    usedBytes() + parts * overheadBytes + added <= bytesMax;
  for (const planned of [...carriers, ...adoptable]) {
    const { key, put } = planned;
    assert(put !== null, "a key is adopted without its value");
    if (rewritten.has(key)) continue;
    if (changes.length + rewritten.size === keysMax || !hasRoomFor(2, 2 * key.length + put.value.length)) continue;
    if (then.length > 0 && then.length + key.length + put.value.length > adoptingBytesMax) continue;
    add(comparisonOf(planned));
    writePut(then, { key, value: put.value, ifRevision: null });
    rewritten.add(key);
  }
  let unrecordedCount = 0;
  for (const record of wantedRecords) {
    if (record.isRequired) continue;
    const size = recordBytesOf(record);
    if (records.length < typeChangesMax && (recordBytes + size <= recordBytesMax || hasRoomFor(0, size))) {
      records.push(record);
      recordBytes += size;
    } else if (record.type !== null) unrecordedCount++;
  }
  let isComplete = true;
  for (const planned of keys) {
    if ((planned.fate !== "unchanged" && planned.fate !== "skipped") || rewritten.has(planned.key)) continue;
    isComplete &&= hasRoomFor(1, planned.key.length);
    if (isComplete) add(comparisonOf(planned));
  }
  if (then.length === 0) return emptyTxn;
  // A deployed prefix takes no apply without records (src/service/unrecorded_deployments.ts).
  if (records.length > 0 || (additions.records !== null && deployment === null)) writeTypeChanges(then, records);
  if (deployment !== null) writeDeployment(then, deployment);
  const adopted = adoptable.filter(({ key }) => rewritten.has(key));
  return { compare, then: then.peek(), adopted, unrecordedCount, isComplete };
}

/** Throws TOO_LARGE unless the old values and types of `plan` fit into one request. */
export function requireUndoable({ changes, records }: Plan): void {
  const { bytesMax, recordBytesMax } = largeTxnLimits;
  const recordBytes = records.reduce(
    (sum, { key, stored, isRequired }) =>
      sum + (isRequired || stored !== null ? recordBytesOf({ key, type: stored }) : 0),
    0,
  );
  const bytes = changes.reduce(
    (sum, { key, storedBytes }) => sum + revertBytesOf(key, storedBytes),
    overheadBytes + Math.max(0, recordBytes - recordBytesMax),
  );
  if (bytes <= bytesMax) return;
  const problem = `its undo would need a request of ${bytes} bytes, and the limit is ${bytesMax / 2 ** 20} MiB`;
  throw new NotAppliedError("TOO_LARGE", `Cannot apply with a check: ${problem}`, {
    hint: "nothing was changed; change fewer large values at a time, or apply without --check",
  });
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
