/**
 * Size limits for keys, values and range bounds. Checked when a request is built and when it is received; apply trusts
 * the log.
 */
import { ProaError, type ErrorReason } from "../lib/errors.ts";
import type { KeyRange } from "./common_fields.ts";
import type { RulesChange } from "./rules_codec.ts";

/** The longest key, in bytes. Must be equal on all nodes, or one could accept a key that another cannot serve. */
export const keyBytesMax = 8192;

/** A bound may be one byte longer than a key, because the next page starts at the last key plus a zero byte. */
export const rangeBoundBytesMax = keyBytesMax + 1;

/** The longest message of a revision: room for the hash and the subject of a commit in any script. Bytes. */
export const messageBytesMax = 512;

/** The most keys that the transactions of one request may visit in the log. */
export const scanCostMax = 500_000;

/** Format (0.7.0): the revisions that a restore or a recovery has skipped, instead of beginning an epoch. */
export const defaultRevisionBump = 1_000_000_000;

export interface CommandLimits {
  /** The longest value, in bytes. */
  readonly valueBytesMax: number;
  /** The feature level that the cluster has agreed on; default 0. */
  readonly level?: number;
  /** Set in every space but `default`. Such a space rejects the commands that change the whole cluster. */
  readonly isOtherSpace?: boolean;
  /** Checks changes to users and roles. */
  readonly checkRules?: (changes: Iterable<RulesChange>) => ValidationFailure | null;
  /** Overrides the default limit on the comparisons of a transaction and on the operations of each branch. */
  readonly txnOperationsMax?: number;
}

export const defaultCommandLimits: CommandLimits = { valueBytesMax: 1024 * 1024 };

/**
 * The upper bounds for requests that are marked as large, and for commands from the etcd API, which checks requests against
 * its own settings first. A log entry must fit into one frame between nodes, which has at most 8 MiB.
 */
export const commandHardLimits = { valueBytesMax: 7.5 * 1024 * 1024, txnOperationsMax: 0xffff } as const;

/** The limits of a transaction that is marked as large. Its log entry needs the feature level `etcd`. */
export const largeTxnLimits = {
  /** Comparisons and operations together. A node checks them in one turn, which takes up to 32,768. */
  partsMax: 32_000,
  /** The encoded transaction. */
  bytesMax: commandHardLimits.valueBytesMax,
  /** The types and the deployment of a transaction may take this much more. */
  recordBytesMax: 384 * 1024,
  /** The keys that an apply or a revert writes in one revision. The other parts are left for comparisons. */
  keysMax: 10_000,
} as const;

/** Whether only the etcd API, or a put that is marked as large, can write `value`. */
export function isLargeValue(value: Uint8Array): boolean {
  return value.length > defaultCommandLimits.valueBytesMax;
}

/** Why a batch was rejected before it had any effect, with the error code to report. */
export interface ValidationFailure {
  readonly ok: false;
  readonly code: "TOO_LARGE" | "INVALID_REQUEST" | "UPGRADE_NEEDED";
  /** "Cannot <do>: <reason>", naming the limit where one is exceeded. */
  readonly message: string;
  readonly reason?: ErrorReason;
}

/** The result of validating a batch: its number of commands or queries, or the reason for rejection. */
export type BatchCheck = { readonly ok: true; readonly count: number } | ValidationFailure;

export function validationFailure(code: ValidationFailure["code"], message: string): ValidationFailure {
  return { ok: false, code, message };
}

export function validationError({ code, message, reason }: ValidationFailure): ProaError {
  return new ProaError(code, message, { reason });
}

/** Validates that the cluster has agreed on `level`, which `action` requires. Returns null if it has. */
export function validateLevel(
  action: string,
  level: number,
  limits: Pick<CommandLimits, "level">,
): ValidationFailure | null {
  if ((limits.level ?? 0) >= level) return null;
  return validationFailure("UPGRADE_NEEDED", `Cannot ${action}: the cluster has not agreed on feature level ${level}`);
}

/** Validates a key of `length` bytes for `action` ("put", "get"). Returns null if it is valid. */
export function validateKeyLength(action: string, length: number): ValidationFailure | null {
  if (length === 0) return validationFailure("INVALID_REQUEST", `Cannot ${action}: the key is empty`);
  return length <= keyBytesMax ? null : tooLarge(`Cannot ${action}: the key`, length, { bytesMax: keyBytesMax });
}

/** Validates the length of a range's `bound` ("start" or "end"). Returns null if it is valid. Empty means unbounded. */
export function validateBoundLength(action: string, bound: "start" | "end", length: number): ValidationFailure | null {
  if (length <= rangeBoundBytesMax) return null;
  return tooLarge(`Cannot ${action}: the ${bound} of the range`, length, { bytesMax: rangeBoundBytesMax });
}

/** Validates the lengths of both bounds of a range. Returns null if they are valid. */
export function validateRange(action: string, { start, end }: KeyRange): ValidationFailure | null {
  return validateBoundLength(action, "start", start.length) ?? validateBoundLength(action, "end", end?.length ?? 0);
}

/** Validates a value of `length` bytes. Returns null if it is valid. */
export function validateValueLength(action: string, length: number, limits: CommandLimits): ValidationFailure | null {
  if (length <= limits.valueBytesMax) return null;
  return tooLarge(`Cannot ${action}: the value`, length, { bytesMax: limits.valueBytesMax });
}

/** Throws a validation failure as a {@link ProaError}. For encoders, which must not write what decoders reject. */
export function throwIfInvalid(failure: ValidationFailure | null): void {
  if (failure !== null) throw validationError(failure);
}

function tooLarge(subject: string, length: number, limit: { readonly bytesMax: number }): ValidationFailure {
  return validationFailure("TOO_LARGE", `${subject} has ${length} bytes, the limit is ${limit.bytesMax}`);
}

/** A frame between nodes has at most 8 MiB, including its headers. */
const entryBytesMax = 8 * 1024 * 1024 - 64 * 1024;

/** Throws TOO_LARGE if commands of this length could not be replicated. */
export function checkEntrySize(length: number): void {
  if (length > entryBytesMax)
    throwIfInvalid(tooLarge("Cannot write: the log entry", length, { bytesMax: entryBytesMax }));
}
