/**
 * The fields of the operations in batches and transactions. Each field has its name, its schema and its parser. The
 * parsers do not use the schemas, so that they are fast and clients do not load zod.
 */
import type { z } from "zod";
import { ambiguityOf, durationMs } from "../lib/time/duration.ts";
import { invalidRequestTo } from "../lib/errors.ts";
import { prefixEnd } from "../lib/bytes/key_order.ts";
import { bytesOfJson } from "../lib/text/key_text.ts";
import { compareRelations, compareTargets, type KeyRange } from "../wire/mod.ts";
import type * as schemaParts from "./schema_parts.ts";
import { rejectWidePrefix } from "./wide_prefix.ts";

export type JsonObject = Readonly<Record<string, unknown>>;

interface Field<Value = unknown> {
  /** Its properties in JSON. Bytes have two, and a range has six. */
  readonly names: readonly string[];
  readonly shape: (parts: typeof schemaParts) => z.ZodRawShape;
  /** Throws INVALID_REQUEST. */
  readonly read: (json: JsonObject) => Value;
}

export type Fields = Readonly<Record<string, Field>>;

export const invalidOperation = invalidRequestTo(
  "read the operation",
  'for example {"op":"put","key":"a","value":"1"}, {"op":"get","key":"a"}, {"op":"del","key":"a"}',
);

export const invalidTxn = invalidRequestTo(
  "run the transaction",
  'for example {"compare":[{"key":"a","is":"=","value":"1"}],"then":[{"op":"put","key":"a","value":"2"}],"else":[{"op":"get","key":"a"}]}',
);

const key = bytes("key");
const value = bytes("value");
const range = keyRange();
const deletedRange = rangeToDelete();
const lease = positive("lease", "the id of a lease");
const ifRev = positive("if_rev", "a revision");

/** The fields that each operation of a batch accepts besides `op`. */
export const batchFields = {
  put: { key, value, ifRev, ifAbsent: flag("if_absent", invalidOperation), lease, ttl: duration("ttl") },
  get: { key },
  del: { key, ifRev, range: deletedRange },
};

/** The fields that each operation of a transaction accepts besides `op`. */
export const txnFields = {
  put: { key, value, lease },
  get: { key },
  del: { key, range: deletedRange },
  range: { range, limit: limit("limit"), keysOnly: flag("keys_only", invalidTxn) },
};

const target = choice("target", compareTargets, (given) => `target is ${given}, not ${compareTargets.join(", ")}`);

export const comparisonFields = {
  key,
  range,
  value,
  target,
  is: choice("is", compareRelations, (given) => `the field "is" is ${given}, not ${compareRelations.join(" or ")}`),
  number: operand("number"),
  exists: flag("exists", invalidTxn),
};

/** Returns a function that reads `op`, and rejects the fields that this operation does not have. */
export function opReader<Op extends string>(
  table: Readonly<Record<Op, Fields>>,
  invalid: typeof invalidTxn,
): (json: JsonObject) => Op {
  const ops = Object.keys(table) as Op[];
  const expected = ops.join(", ").replace(/, (?=\w+$)/, " or ");
  const rows = new Map(ops.map((op) => [op as unknown, { op, names: new Set(["op", ...namesOf(table[op])]) }]));
  return (json) => {
    const row = rows.get(json["op"]);
    if (row === undefined) throw invalid(`op is not ${expected}`);
    for (const name of Object.keys(json))
      if (!row.names.has(name)) throw invalid(`${row.op} has no field ${JSON.stringify(name)}`);
    return row.op;
  };
}

/** The JSON properties of `fields`. */
export function namesOf(fields: Fields): readonly string[] {
  return Object.values(fields).flatMap(({ names }) => names);
}

/** The schemas of those properties, all optional. */
export function shapeOf(fields: Fields, parts: typeof schemaParts): z.ZodRawShape {
  return Object.fromEntries(Object.values(fields).flatMap(({ shape }) => Object.entries(shape(parts))));
}

/** Text or base64. If both are absent, `read` returns null and `required` throws. */
function bytes(name: string): Field<Uint8Array | null> & { readonly required: (json: JsonObject) => Uint8Array } {
  const base64Name = `${name}_b64`;
  const read = (json: JsonObject): Uint8Array | null => {
    const text = json[name];
    const base64 = json[base64Name];
    if (text === undefined && base64 === undefined) return null;
    if (text !== undefined && base64 !== undefined)
      throw invalidOperation(`${name} is given twice, as text and in base64`);
    if (text !== undefined && typeof text !== "string") throw invalidOperation(`${name} is not text`);
    const decoded = bytesOfJson(name, json);
    if (decoded !== null) return decoded;
    if (text === undefined) throw invalidOperation(`${base64Name} is not base64`);
    throw invalidOperation(`${name} has an unpaired surrogate: give its bytes as ${base64Name}`);
  };
  const required = (json: JsonObject): Uint8Array => {
    const decoded = read(json);
    if (decoded === null) throw invalidOperation(`${name} is missing`);
    return decoded;
  };
  return { names: [name, base64Name], shape: (parts) => parts.bytes(name), read, required };
}

/** Null if none of prefix, start and end is given. */
function keyRange(): Field<KeyRange | null> {
  const fields = { prefix: bytes("prefix"), start: bytes("start"), end: bytes("end") };
  const read = (json: JsonObject): KeyRange | null => {
    const prefix = fields.prefix.read(json);
    const start = fields.start.read(json);
    const end = fields.end.read(json);
    if (prefix !== null) {
      if (start !== null || end !== null) throw invalidOperation("a prefix cannot be combined with start and end");
      return { start: prefix, end: prefixEnd(prefix) };
    }
    if (end?.length === 0) throw invalidOperation("the end is empty: omit it for a range without an upper end");
    return start === null && end === null ? null : { start: start ?? new Uint8Array(), end };
  };
  return { names: namesOf(fields), shape: (parts) => shapeOf(fields, parts), read };
}

function rangeToDelete(): Field<KeyRange | null> {
  const prefix = bytes("prefix");
  const read = (json: JsonObject): KeyRange | null => {
    const keys = range.read(json);
    rejectWidePrefix("delete", prefix.read(json));
    return keys;
  };
  return { ...range, read };
}

function positive(name: string, expected: string): Field<number | null> {
  return field(name, "positive", ({ [name]: given }) => {
    if (given === undefined || isIntegerFrom(1, given)) return given ?? null;
    throw invalidOperation(`${name} is not ${expected}`);
  });
}

function flag(name: string, invalid: typeof invalidTxn): Field<boolean | null> {
  return field(name, "boolean", ({ [name]: given }) => {
    if (given === undefined || typeof given === "boolean") return given ?? null;
    throw invalid(`${name} is neither true nor false`);
  });
}

/** Milliseconds. */
function duration(name: string): Field<number | null> {
  return field(name, "duration", ({ [name]: given }) => {
    if (given === undefined) return null;
    const ms = typeof given === "string" ? durationMs(given) : null;
    if (ms !== null) return ms;
    const ambiguity = typeof given === "string" ? ambiguityOf(given) : null;
    throw invalidOperation(ambiguity ?? `${name} is not a duration such as 30s or 5m`);
  });
}

/** Also accepts null, for no limit. */
function limit(name: string): Field<number | null> {
  return field(name, "positive", ({ [name]: given = null }) => {
    if (given === null || isIntegerFrom(1, given)) return given;
    throw invalidTxn(`${name} is not a positive integer`);
  });
}

/** The first word is the default. */
function choice<Word extends string>(
  name: string,
  words: readonly Word[],
  reasonOf: (given: string) => string,
): Field<Word> {
  const read = ({ [name]: given = words[0] }: JsonObject): Word => {
    const word = words.find((each) => each === given);
    if (word !== undefined) return word;
    throw invalidTxn(reasonOf(JSON.stringify(given)));
  };
  return { names: [name], shape: (parts) => ({ [name]: parts.oneOf(words).optional() }), read };
}

/** The integer that a comparison needs for every target but `value`. */
function operand(name: string): Field<number> {
  return field(name, "number", (json) => {
    const given = json[name];
    if (isIntegerFrom(0, given)) return given;
    throw invalidTxn(`${name} is invalid: ${target.read(json)} must be compared with an integer`);
  });
}

function field<Value>(
  name: string,
  schema: "number" | "positive" | "boolean" | "duration",
  read: Field<Value>["read"],
): Field<Value> {
  return { names: [name], shape: (parts) => ({ [name]: parts[schema].optional() }), read };
}

function isIntegerFrom(min: number, given: unknown): given is number {
  return typeof given === "number" && Number.isSafeInteger(given) && given >= min;
}
