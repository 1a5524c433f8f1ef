/** Transactions of the client library: comparisons, and one of two lists of operations, in one revision. */
import { assert } from "../../lib/assert.ts";
import { ByteReader } from "../../lib/bytes/byte_reader.ts";
import { ByteWriter, written } from "../../lib/bytes/byte_writer.ts";
import { CorruptError, ProaError } from "../../lib/errors.ts";
import {
  commandHardLimits,
  defaultCommandLimits,
  encodeLargeTxn,
  isLargeValue,
  txnOperationsMax,
  leaseError,
  readResult,
  readTxnResult,
  validateOperation,
  validateTxn,
  writeTxn,
  writeTxnQuery,
} from "../../wire/mod.ts";
import type { CommandLimits, CompareRelation, Comparison } from "../../wire/mod.ts";
import type { Operation } from "../operation.ts";
import type { SizeOptions } from "../calls.ts";
import { invalidCall, outcomeError, requireValid } from "../outcomes.ts";
import { frameBytesMax } from "../rpc/frame.ts";
import { bytesOf, type Bytes, type KeyValue } from "./key_value.ts";
import { deleteOperation, deleteRangeOperation, getOperation, putOperation, rangeOperation } from "./operations.ts";
import type { RangePage } from "./operations.ts";
import { type PrefixOptions, rangeOf, rangeToDelete, type Selection } from "./selection.ts";
import { checkFields, noOtherFields, onlyField, type Shape } from "../arguments.ts";
import type { OptionCheck } from "../options.ts";

/** What a key is compared with. A key that does not exist has no value, and 0 for each number. */
export type TxnComparison =
  | { readonly exists: boolean }
  | { readonly value: Bytes; readonly is?: CompareRelation }
  | { readonly version: number; readonly is?: CompareRelation }
  | { readonly createRevision: number; readonly is?: CompareRelation }
  | { readonly modRevision: number; readonly is?: CompareRelation }
  | { readonly lease: number; readonly is?: CompareRelation };

/** A condition on a key, or on every key of a range. An empty range compares like a missing key. */
export type TxnCondition = ({ readonly key: Bytes } | { readonly every: Selection }) & TxnComparison;

/** One operation in a branch of a transaction. */
export type TxnStep =
  /** If `lease` does not exist, the whole transaction rejects with `LEASE_NOT_FOUND`, and changes nothing. */
  | { readonly put: Bytes; readonly value: Bytes; readonly lease?: number | undefined }
  | { readonly get: Bytes }
  | { readonly delete: Bytes }
  | { readonly deleteRange: Selection }
  | { readonly range: Selection };

/** A transaction: conditions, and a branch for each outcome. */
export interface Txn {
  /**
   * If any condition fails, the `else` branch runs. `is` compares the key's field (left) with the operand (right), and
   * defaults to `=`.
   */
  readonly if?: readonly TxnCondition[];
  /** The steps that run, in order, if all conditions hold. */
  readonly then?: readonly TxnStep[];
  /** The steps that run, in order, if a condition fails. */
  readonly else?: readonly TxnStep[];
}

/** A field of the transaction of a revert: the encoded records that end its `then` branch. Programs cannot set it. */
export const withRecords = Symbol("with records");
export type RecordingTxn = Txn & { readonly [withRecords]?: Uint8Array };

/** The result of one step. */
export type TxnStepResult =
  | { readonly kind: "put"; readonly modRevision: number }
  | { readonly kind: "delete"; readonly deleted: number }
  | { readonly kind: "get"; readonly item: KeyValue | null }
  | { readonly kind: "range"; readonly page: RangePage }
  /** The result exceeded the size limit of the response. The writes are applied, so read the keys separately. */
  | { readonly kind: "omitted" };

/** The result of a transaction. */
export interface TxnOutcome {
  /** Whether all conditions held, so that the `then` branch ran. */
  readonly succeeded: boolean;
  /** The store's revision after the transaction. */
  readonly revision: number;
  /** One result for each step of the branch that ran. */
  readonly results: readonly TxnStepResult[];
}

/** Throws a {@link NotAppliedError} if the transaction is invalid. */
export function txnOperation(txn: RecordingTxn, options: SizeOptions & PrefixOptions = {}): Operation<TxnOutcome> {
  const { large = false } = options;
  // Another list, such as etcd's `compare`, holds conditions or steps.
  checkFields(txn, txnShape, "transaction", { isRestriction: (_, value) => Array.isArray(value) });
  const stepsOf = (steps: readonly TxnStep[] = []): readonly Step[] => steps.map((step) => stepOf(step, options));
  const branches = { then: stepsOf(txn.then), else: stepsOf(txn.else) };
  const compare = (txn.if ?? []).map(comparisonOf);
  const parts = { compare, then: bytesOfSteps(branches.then), else: bytesOfSteps(branches.else) };
  const records = txn[withRecords];
  const sent = records === undefined ? parts : { ...parts, then: Buffer.concat([parts.then, records]) };
  const command = large ? encodeLarge(sent) : written(writeTxn, sent);
  const limits: CommandLimits = large ? commandHardLimits : defaultCommandLimits;
  requireValid(validateTxn(parts, (operation) => validateOperation(operation, limits), limits.txnOperationsMax));
  // A marked transaction takes a frame of its own, so only a transaction that may need the mark has it.
  const longest = Math.max(compare.length, branches.then.length, branches.else.length);
  const isLarge = large && (longest > txnOperationsMax || isLargeValue(command));
  return {
    kind: "write",
    consistency: "linearizable",
    operationName: "run the transaction",
    // The leader checks the puts of a frame against the types before it, so a change of types takes a frame of its own.
    bytes: isLarge || (records?.length ?? 0) > 0 ? Math.max(command.length, frameBytesMax) : command.length,
    hasLargeValue: isLarge,
    encode: (writer) => writer.bytes(command),
    decode: (reader) => {
      const result = readResult(reader);
      const missing = leaseError("run the transaction", result);
      if (missing !== null) throw missing;
      const { revision, body } = result;
      if (body === undefined) throw new CorruptError("the transaction response has no operation results");
      const { succeeded, operations } = readTxnResult(body);
      const steps = succeeded ? branches.then : branches.else;
      return { succeeded, revision, results: operations.map((result, at) => resultOf(steps[at], result)) };
    },
  };
}

/** Rejects `if: undefined`, and an option such as `dryRun`, inside a transaction that {@link txnOperation} has accepted. */
export function checkMisplacedOptions(txn: Txn, check: OptionCheck): void {
  const { if: conditions, ...others } = txn;
  check("transaction", conditions === undefined ? txn : others);
  for (const step of [...(txn.then ?? []), ...(txn.else ?? [])]) check("argument", step, "transaction step");
}

/** A step and its command or query, which also decodes the result. */
type Step =
  | { readonly kind: "get"; readonly operation: Operation<KeyValue | null> }
  | { readonly kind: "range"; readonly operation: Operation<RangePage> }
  | { readonly kind: "write"; readonly operation: Operation<unknown> };

const latest = { consistency: "linearizable", revision: null } as const;

const txnShape: Shape = { if: "array", then: "array", else: "array" };
const stepKinds = ["put", "get", "delete", "deleteRange", "range"] as const;
const putShape: Shape = { put: "checked", value: "checked", lease: "number" };
const stepShape: Shape = { ...putShape, get: "checked", delete: "checked", deleteRange: "checked", range: "checked" };
const targets: Shape = {
  exists: "boolean",
  value: "checked",
  version: "number",
  createRevision: "number",
  modRevision: "number",
  lease: "number",
};
const conditionShape: Shape = { ...targets, key: "checked", every: "checked", is: ["=", "!=", "<", ">"] };

function encodeLarge(txn: Parameters<typeof encodeLargeTxn>[0]): Uint8Array {
  try {
    return encodeLargeTxn(txn);
  } catch (error) {
    throw error instanceof ProaError ? outcomeError(error) : error;
  }
}

function stepOf(step: TxnStep, options: SizeOptions & PrefixOptions): Step {
  checkFields(step, stepShape, "transaction step", { isRestriction: (name) => name === "ttlMs" });
  onlyField(step, stepKinds, "transaction step");
  if ("put" in step) {
    const { lease = 0 } = step;
    if (!Number.isSafeInteger(lease) || lease < 0)
      throw invalidCall(`Cannot put: lease is ${lease}, not the id of a lease`);
    const command = { key: bytesOf(step.put), value: bytesOf(step.value, "value"), ifRevision: null, lease };
    return { kind: "write", operation: putOperation(command, { large: options.large }) };
  }
  if ("get" in step) return { kind: "get", operation: getOperation(bytesOf(step.get), latest) };
  if ("delete" in step) {
    return { kind: "write", operation: deleteOperation({ key: bytesOf(step.delete), ifRevision: null }) };
  }
  if ("deleteRange" in step)
    return { kind: "write", operation: deleteRangeOperation(rangeToDelete(step.deleteRange, options)) };
  const query = { ...rangeOf(step.range), limit: null, keysOnly: false, revision: null };
  return { kind: "range", operation: rangeOperation(query, "linearizable") };
}

function bytesOfSteps(steps: readonly Step[]): Uint8Array {
  const writer = new ByteWriter();
  for (const { kind, operation } of steps) {
    if (kind === "write") operation.encode(writer);
    else {
      const query = new ByteWriter();
      operation.encode(query);
      writeTxnQuery(writer, query.peek());
    }
  }
  return writer.take();
}

function comparisonOf(condition: TxnCondition): Comparison {
  checkFields(condition, conditionShape, "condition", noOtherFields);
  onlyField(condition, ["key", "every"], "condition");
  onlyField(condition, Object.keys(targets), "condition");
  if ("exists" in condition && (typeof condition.exists !== "boolean" || "is" in condition))
    throw invalidCall("Invalid condition: exists must be true or false, and cannot be combined with is");
  const range = comparedRangeOf(condition);
  if ("exists" in condition) return { ...range, target: "version", relation: condition.exists ? ">" : "=", operand: 0 };
  const relation = condition.is ?? "=";
  if ("value" in condition) return { ...range, target: "value", relation, operand: bytesOf(condition.value, "value") };
  const [target, operand] =
    "version" in condition
      ? (["version", condition.version] as const)
      : "createRevision" in condition
        ? (["create_revision", condition.createRevision] as const)
        : "lease" in condition
          ? (["lease", condition.lease] as const)
          : (["mod_revision", condition.modRevision] as const);
  if (Number.isSafeInteger(operand) && operand >= 0) return { ...range, target, relation, operand };
  throw invalidCall(`Cannot compare: ${target} is ${operand}, not a non-negative integer`);
}

function comparedRangeOf(condition: TxnCondition): Pick<Comparison, "key" | "end"> {
  if ("key" in condition) return { key: bytesOf(condition.key) };
  const { start, end } = rangeOf(condition.every);
  return { key: start, end };
}

function resultOf(
  step: Step | undefined,
  result: ReturnType<typeof readTxnResult>["operations"][number],
): TxnStepResult {
  if (result.kind !== "query") return result;
  const reader = new ByteReader(result.answer);
  if (step?.kind === "get") return { kind: "get", item: step.operation.decode(reader) };
  assert(step?.kind === "range", "answer to a step that asked nothing");
  return { kind: "range", page: step.operation.decode(reader) };
}
