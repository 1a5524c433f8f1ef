/** Transaction requests and results as JSON (docs/reference/http.md). */
import { leaseField, requiredBytes, optionalBytes, rangeOf } from "../../../client/keys/batch_operations.ts";
import { assert } from "../../../lib/assert.ts";
import { ByteReader } from "../../../lib/byte_reader.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { invalidRequestTo } from "../../../lib/errors.ts";
import { isRecord } from "../../../lib/json.ts";
import {
  CommandCursor,
  compareRelations,
  type CompareTarget,
  compareTargets,
  type Comparison,
  decodeQuery,
  readGetResponse,
  readRangeResponse,
  readTxnResult,
  type Txn,
  type TxnOperationResult,
  writeDelete,
  writeDeleteRange,
  writeGet,
  writePut,
  writeRange,
  writeTxnQuery,
} from "../../../wire/mod.ts";
import { rangePage } from "./kv_json.ts";
import { fieldsOfComparison, fieldsOfTxnOp } from "../../../api/operation_fields.ts";
import { versionJson } from "../../../client/watch/event_json.ts";
import type { Json } from "../../../api/types.ts";

const invalid = invalidRequestTo(
  "run the transaction",
  'for example {"compare":[{"key":"a","is":"=","value":"1"}],"then":[{"op":"put","key":"a","value":"2"}],"else":[{"op":"get","key":"a"}]}',
);

type OperationJson = Json<"txnResult">["results"][number];
type Fields = Readonly<Record<string, unknown>>;

/** The transaction that the body of a request describes. Throws INVALID_REQUEST. */
export function txnOfJson(body: unknown): Txn {
  if (!isRecord(body)) throw invalid("the body is not a JSON object");
  const unknown = Object.keys(body).find((name) => !["compare", "then", "else"].includes(name));
  if (unknown !== undefined) throw invalid(`there is no field ${JSON.stringify(unknown)}`);
  const [compare, then, otherwise] = [listOf(body, "compare"), listOf(body, "then"), listOf(body, "else")];
  if (then.length + otherwise.length === 0) throw invalid("it holds no operation");
  return { compare: compare.map(comparisonOf), then: branchOf(then), else: branchOf(otherwise) };
}

function listOf(body: Fields, name: string): readonly Fields[] {
  const list = body[name] ?? [];
  if (Array.isArray(list) && list.every(isRecord)) return list;
  throw invalid(`${name} is not a list of objects`);
}

function comparisonOf(fields: Fields): Comparison {
  checkNames("a comparison", fields, fieldsOfComparison);
  const subject = comparedOf(fields);
  const { target = "value", is = "=", number, exists } = fields;
  if (exists !== undefined) {
    if (typeof exists !== "boolean") throw invalid("exists is neither true nor false");
    return { ...subject, target: "version", relation: exists ? ">" : "=", operand: 0 };
  }
  const relation = compareRelations.find((known) => known === is);
  if (relation === undefined)
    throw invalid(`the field "is" is ${JSON.stringify(is)}, not ${compareRelations.join(" or ")}`);
  const known: CompareTarget | undefined = compareTargets.find((name) => name === target);
  if (known === undefined) throw invalid(`target is ${JSON.stringify(target)}, not ${compareTargets.join(", ")}`);
  if (known === "value") return { ...subject, target: known, relation, operand: requiredBytes(fields, "value") };
  if (typeof number === "number" && Number.isSafeInteger(number) && number >= 0)
    return { ...subject, target: known, relation, operand: number };
  throw invalid(`number is ${JSON.stringify(number)}, but ${known} must be compared with an integer`);
}

/** One key, or each of a range. */
function comparedOf(fields: Fields): Pick<Comparison, "key" | "end"> {
  const [key, range] = [optionalBytes(fields, "key"), rangeOf(fields)];
  if (key !== null && range === null) return { key };
  if (key === null && range !== null) return { key: range.start, end: range.end };
  throw invalid("a comparison needs a key, or a prefix, or a start");
}

function branchOf(operations: readonly Fields[]): Uint8Array {
  const writer = new ByteWriter();
  for (const operation of operations) writeOperation(writer, operation);
  return writer.take();
}

function writeOperation(writer: ByteWriter, fields: Fields): void {
  const { op } = fields;
  const known = typeof op === "string" && Object.hasOwn(fieldsOfTxnOp, op) ? fieldsOfTxnOp[op] : undefined;
  if (known === undefined) throw invalid(`op is ${JSON.stringify(op)}, not put, get, del or range`);
  checkNames(String(op), fields, ["op", ...known]);
  if (op === "put") {
    const lease = leaseField(fields) ?? 0;
    writePut(writer, {
      key: requiredBytes(fields, "key"),
      value: requiredBytes(fields, "value"),
      ifRevision: null,
      lease,
    });
  } else if (op === "del") {
    const [key, range] = [optionalBytes(fields, "key"), rangeOf(fields)];
    if ((key === null) === (range === null)) throw invalid("del needs a key, or a prefix, or a start");
    if (key !== null) writeDelete(writer, { key, ifRevision: null });
    if (range !== null) writeDeleteRange(writer, range);
  } else {
    const query = new ByteWriter();
    if (op === "get") writeGet(query, requiredBytes(fields, "key"));
    else writeRange(query, rangeQueryOf(fields));
    writeTxnQuery(writer, query.peek());
  }
}

function rangeQueryOf(fields: Fields): Parameters<typeof writeRange>[1] {
  const { limit = null, keys_only: keysOnly = false } = fields;
  const range = rangeOf(fields);
  if (range === null) throw invalid("range needs a prefix or a start");
  if (typeof keysOnly !== "boolean") throw invalid("keys_only is neither true nor false");
  const isLimit = typeof limit === "number" && Number.isSafeInteger(limit) && limit > 0;
  if (limit !== null && !isLimit) throw invalid("limit is not a positive integer");
  return { ...range, limit: isLimit ? limit : null, keysOnly };
}

function checkNames(label: string, fields: Fields, known: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown !== undefined) throw invalid(`${label} has no field ${JSON.stringify(unknown)}`);
}

/** The result of `txn`: the branch that ran, and a result for each of its operations. `body` is the encoded result. */
export async function txnResultJson(
  txn: Txn,
  { revision, body }: { readonly revision: number; readonly body: Uint8Array },
): Promise<Json<"txnResult">> {
  const { succeeded, operations } = readTxnResult(body);
  const cursor = new CommandCursor(succeeded ? txn.then : txn.else);
  const results: OperationJson[] = [];
  for (const result of operations) {
    assert(cursor.next(), "results and operations differ in number");
    results.push(await operationJson(cursor, result));
  }
  return { succeeded, revision, results };
}

async function operationJson(operation: CommandCursor, result: TxnOperationResult): Promise<OperationJson> {
  switch (result.kind) {
    case "put":
      return { op: "put", mod_revision: result.modRevision };
    case "delete":
      return { op: "del", deleted: result.deleted };
    case "omitted":
      return { op: "omitted" };
    case "query": {
      const query = decodeQuery(operation.body());
      const reader = new ByteReader(result.answer);
      if (query.kind === "get") {
        const { state } = readGetResponse(reader);
        return state === null ? { op: "get", found: false } : { op: "get", found: true, ...versionJson(state) };
      }
      const keysOnly = query.kind === "range" && query.keysOnly;
      const { kvs, more, next } = await rangePage(readRangeResponse(reader), { applied: 0, keysOnly });
      return { op: "range", kvs, more, ...(next !== undefined && { next }) };
    }
  }
}
