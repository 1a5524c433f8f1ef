/** The operations of `kv batch` and `POST /v1/batch`: one JSON object each, and one for the result of each. */
import { durationMs, type Warn } from "../../lib/duration.ts";
import { invalidRequestTo, ProaError, type Hint } from "../../lib/errors.ts";
import { isRecord } from "../../lib/json.ts";
import { prefixEnd } from "../../lib/key_order.ts";
import { leaseError, readGrantedLease, type CommandResult, type KeyRange, type PutCommand } from "../../wire/mod.ts";
import type { Operation } from "../operation.ts";
import { bytesOfJson, hasLoneSurrogate } from "../../lib/key_text.ts";
import type { KeyValue } from "./key_value.ts";
import { deleteOperation, deleteRangeOperation, getOperation, putOperation } from "./operations.ts";
import { fieldsOfBatchOp } from "../../api/operation_fields.ts";
import { versionJson } from "../watch/event_json.ts";

const invalid = invalidRequestTo(
  "read the operation",
  'for example {"op":"put","key":"a","value":"1"}, {"op":"get","key":"a"}, {"op":"del","key":"a"}',
);

/** The result of one operation: its fields, or the error that the same request would get outside a batch. */
export type BatchResult =
  | { readonly ok: true; readonly fields: Readonly<Record<string, unknown>> }
  | { readonly ok: false; readonly error: ProaError };

/** The result as JSON: `{"ok":true,…}`, or `{"ok":false,"error":{…}}`. */
export function resultJson(result: BatchResult): Readonly<Record<string, unknown>> {
  return result.ok ? { ok: true, ...result.fields } : { ok: false, ...result.error.toJSON() };
}

const latest = { consistency: "linearizable", revision: null } as const;

/** Parses one operation. Throws INVALID_REQUEST or TOO_LARGE if every node would reject it. */
export function batchOperation(value: unknown, warn?: Warn): Operation<BatchResult> {
  if (!isRecord(value)) throw invalid("an operation must be an object");
  const { op } = value;
  const known = typeof op === "string" && Object.hasOwn(fieldsOfBatchOp, op) ? fieldsOfBatchOp[op] : undefined;
  if (known === undefined) throw invalid(`op is ${JSON.stringify(op)}, not put, get or del`);
  const unknown = Object.keys(value).find((name) => name !== "op" && !known.includes(name));
  if (unknown !== undefined) throw invalid(`${String(op)} has no field ${JSON.stringify(unknown)}`);
  if (op === "put") return putOf(value, warn);
  if (op === "get") return mapResult(getOperation(requiredBytes(value, "key"), latest), foundResult);
  return deletionOf(value);
}

type Fields = Readonly<Record<string, unknown>>;

/** The put that `fields` describe, without `op`. Throws INVALID_REQUEST. */
export function putCommandOf(fields: Fields, warn?: Warn): PutCommand {
  const { if_absent: ifAbsent } = fields;
  if (ifAbsent !== undefined && typeof ifAbsent !== "boolean") throw invalid("if_absent is neither true nor false");
  const revision = revisionField(fields);
  if (ifAbsent === true && revision !== null) throw invalid("if_absent and if_rev are mutually exclusive");
  const [lease, ttlMs] = [leaseField(fields), ttlField(fields, warn)];
  if (lease !== null && ttlMs !== null) throw invalid("lease and ttl are mutually exclusive");
  return {
    key: requiredBytes(fields, "key"),
    value: requiredBytes(fields, "value"),
    ifRevision: ifAbsent === true ? 0 : revision,
    ...(lease !== null && { lease }),
    ...(ttlMs !== null && { ttlMs }),
  };
}

function putOf(fields: Fields, warn?: Warn): Operation<BatchResult> {
  const command = putCommandOf(fields, warn);
  return mapResult(
    putOperation(command),
    conditionalResult("put", (result) => {
      const granted = command.ttlMs === undefined ? {} : { lease: readGrantedLease(result).id };
      return { revision: result.revision, mod_revision: result.modRevision, ...granted };
    }),
  );
}

/** The lease that a put attaches its key to; null if none is given. Throws INVALID_REQUEST. */
export function leaseField({ lease }: Fields): number | null {
  if (lease === undefined) return null;
  if (typeof lease === "number" && Number.isSafeInteger(lease) && lease > 0) return lease;
  throw invalid(`lease is ${JSON.stringify(lease)}, not the id of a lease`);
}

function ttlField({ ttl }: Fields, warn?: Warn): number | null {
  if (ttl === undefined) return null;
  const ttlMs = typeof ttl === "string" ? durationMs(ttl, warn) : null;
  if (ttlMs !== null) return ttlMs;
  throw invalid(`ttl is ${JSON.stringify(ttl)}, not a duration such as 30s or 5m`);
}

function deletionOf(fields: Fields): Operation<BatchResult> {
  const range = rangeOf(fields);
  const key = optionalBytes(fields, "key");
  const result = conditionalResult("delete", ({ revision, changed }) => ({ revision, deleted: changed }));
  if (range === null) {
    if (key === null) throw invalid("del needs a key, a prefix, or a start");
    return mapResult(deleteOperation({ key, ifRevision: revisionField(fields) }), result);
  }
  if (key !== null) throw invalid("a key and a range are mutually exclusive");
  if (revisionField(fields) !== null) throw invalid("if_rev is for one key, not for a range");
  return mapResult(deleteRangeOperation(range), result);
}

/** The range that `fields` specify; null if none of prefix, start and end is given. */
export function rangeOf(fields: Fields): KeyRange | null {
  const prefix = optionalBytes(fields, "prefix");
  const start = optionalBytes(fields, "start");
  const end = optionalBytes(fields, "end");
  if (prefix !== null) {
    if (start !== null || end !== null) throw invalid("a prefix cannot be combined with start and end");
    return { start: prefix, end: prefixEnd(prefix) };
  }
  if (end?.length === 0) throw invalid("the end is empty: omit it for a range without an upper end");
  return start === null && end === null ? null : { start: start ?? new Uint8Array(), end };
}

function revisionField({ if_rev: revision }: Fields): number | null {
  if (revision === undefined) return null;
  if (typeof revision === "number" && Number.isSafeInteger(revision) && revision > 0) return revision;
  throw invalid(`if_rev is ${JSON.stringify(revision)}, not a revision`);
}

/** The required bytes field `name`. Throws INVALID_REQUEST. */
export function requiredBytes(fields: Fields, name: string): Uint8Array {
  const bytes = optionalBytes(fields, name);
  if (bytes === null) throw invalid(`${name} is missing`);
  return bytes;
}

/** The bytes field `name`, given as text or in base64; null if it is absent. Throws INVALID_REQUEST. */
export function optionalBytes(fields: Fields, name: string): Uint8Array | null {
  const [text, base64] = [fields[name], fields[`${name}_b64`]];
  if (text === undefined && base64 === undefined) return null;
  if (text !== undefined && base64 !== undefined) throw invalid(`${name} is given twice, as text and in base64`);
  if (text !== undefined && typeof text !== "string") throw invalid(`${name} is not text`);
  if (text !== undefined && hasLoneSurrogate(text)) {
    throw invalid(`${name} has an unpaired surrogate: give its bytes as ${name}_b64`);
  }
  const bytes = bytesOfJson(name, fields);
  if (bytes === null) throw invalid(`${name}_b64 is not base64`);
  return bytes;
}

function foundResult(found: KeyValue | null): BatchResult {
  if (found === null) return { ok: false, error: new ProaError("NOT_FOUND", "Cannot get: there is no such key") };
  return { ok: true, fields: versionJson(found) };
}

function conditionalResult(
  action: string,
  fieldsOf: (result: CommandResult) => Readonly<Record<string, unknown>>,
): (result: CommandResult) => BatchResult {
  return (result) =>
    result.status === "ok" ? { ok: true, fields: fieldsOf(result) } : { ok: false, error: writeError(action, result) };
}

/** The error of a put or delete that was not applied. `hint` is for a condition that did not hold. */
export function writeError(action: string, result: CommandResult, hint?: Hint): ProaError {
  return leaseError(action, result) ?? conditionError(action, result.modRevision, hint);
}

/** `revision` is the mod revision of the key; 0 if the key does not exist. */
export function conditionError(action: string, revision: number, hint?: Hint): ProaError {
  const reason = revision === 0 ? "the key does not exist" : `the mod revision of the key is ${revision}`;
  return new ProaError("PRECONDITION_FAILED", `Cannot ${action}: ${reason}`, { revision, ...(hint && { hint }) });
}

function mapResult<T>(operation: Operation<T>, resultOf: (value: T) => BatchResult): Operation<BatchResult> {
  return {
    kind: operation.kind,
    consistency: operation.consistency,
    bytes: operation.bytes,
    get operationName() {
      return operation.operationName;
    },
    encode: (writer) => operation.encode(writer),
    decode: (reader) => resultOf(operation.decode(reader)),
  };
}
