/** Converts between stored bytes and typed values: text, or JSON that a schema validates. */
import { typeName, wrongType } from "../arguments.ts";
import { displayKey } from "../../lib/text/key_text.ts";
import { isError } from "../../lib/system_errors.ts";
import type { KeyValue } from "../keys/key_value.ts";
import { NotAppliedError } from "../outcomes.ts";
import { distinctiveLengthMin, quotedValuesOf, withoutValues } from "./quoted_values.ts";
import { firstDifference, Unseen } from "./unseen.ts";

/** The part of the Standard Schema interface that proa uses. Schemas of zod, Valibot and ArkType implement it. */
export interface Schema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** What a {@link Schema} returns: the validated value, or the reasons why it is invalid. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

/** One reason why a schema rejects a value. */
export interface SchemaIssue {
  /** What is wrong. */
  readonly message: string;
  /** The fields that lead to the invalid part of the value. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** A value that was read or was to be written is not text, is not JSON, or does not match its schema. */
export class ValidationError extends NotAppliedError {
  /** @internal */
  constructor(
    /** The key whose value is invalid. */
    readonly key: Uint8Array,
    reason: string,
  ) {
    super("INVALID_REQUEST", `Invalid value of ${displayKey(key)}: ${reason}`);
  }
}

/** Both directions reject with a {@link ValidationError}. */
export interface Codec<Output, Input> {
  encode(key: Uint8Array, value: Input): Promise<Encoded<Output>>;
  decode(item: Pick<KeyValue, "key" | "text">): Promise<Output>;
  /** Decodes for an update. `encode` takes a result that was made from `value`, and keeps the parts that decoding has lost. */
  edit(item: Pick<KeyValue, "key" | "text">): Promise<{ value: Output; encode(next: Input): Promise<Encoded<Output>> }>;
}

/** The text to store, and the value that reading it will give. */
interface Encoded<Output> {
  readonly text: string;
  readonly value: Output;
}

export const textCodec: Codec<string, string> = {
  encode: (key, value: unknown) =>
    typeof value === "string"
      ? Promise.resolve({ text: value, value })
      : Promise.reject(
          new ValidationError(key, `expected a string, got ${typeName(value)}; json() stores other values`),
        ),
  decode: (item) => Promise.try(() => convert(item.key, () => item.text)),
  edit: async (item) => ({ value: await textCodec.decode(item), encode: (next) => textCodec.encode(item.key, next) }),
};

/** A write validates the value as it will be read back, so a field that JSON drops or changes is caught early. */
export function jsonCodec<Output, Input>(schema: Schema<Input, Output> | undefined): Codec<Output, Input> {
  if (schema !== undefined) checkSchema(schema);
  const parse = async (key: Uint8Array, text: string): Promise<Output> => {
    const value = parsedJson(key, text);
    if (schema === undefined) return value as Output;
    const result = await schema["~standard"].validate(value);
    if (result.issues === undefined) return result.value;
    throw new ValidationError(key, result.issues.map((issue) => issueText(issue, value)).join("; "));
  };
  const encode = async (key: Uint8Array, input: unknown): Promise<Encoded<Output>> => {
    const text = jsonText(key, input);
    return { text, value: await parse(key, text) };
  };
  const decode: Codec<Output, Input>["decode"] = async (item) => parse(item.key, await textCodec.decode(item));
  return {
    encode,
    decode,
    async edit(item) {
      const { key } = item;
      const seen = await decode(item);
      const unseen = new Unseen(item.text, seen);
      return {
        value: unseen.value as Output,
        async encode(next) {
          const { json, unchangedPaths } = convert(key, () => unseen.restore(next));
          const encoded = await encode(key, json);
          // A transform may read a dropped field, which would then override the change.
          const bare = jsonText(key, unseen.restore(next, { restoresDropped: false }).json);
          const path =
            bare === encoded.text ? null : firstDifference(await parse(key, bare), encoded.value, unchangedPaths);
          if (path === null) return encoded;
          throw new ValidationError(
            key,
            `${path || "the value"}: the schema derives it from stored fields that it does not return; replace the value with put`,
          );
        },
      };
    },
  };
}

/** Throws INVALID_REQUEST unless `schema` is a Standard Schema. */
export function checkSchema(schema: unknown): void {
  if (!("~standard" in Object(schema))) throw wrongType("schema", "a Standard Schema", schema);
}

/** Throws a {@link ValidationError} for a value that JSON cannot hold. */
export function jsonText(key: Uint8Array, value: unknown, { rejectsUndefined = false } = {}): string {
  return convert(key, () => JSON.stringify(value, rejectsUndefined ? rejectLossyOrUndefined : rejectLossy));
}

function rejectLossyOrUndefined(this: object, name: string, value: unknown): unknown {
  if (name !== "" && value === undefined) throw new TypeError(`${name}: it is undefined; write null for no value`);
  return rejectLossy.call(this, name, value);
}

/** `JSON.stringify` would silently turn these values into null, `{}` or nothing. */
function rejectLossy(this: object, name: string, value: unknown): unknown {
  const where = name === "" ? "" : `${name}: `;
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`${where}JSON cannot hold ${value}`);
  // `value` is the result of `toJSON`.
  if (value === null && typeName(Reflect.get(this, name)) === "Date")
    throw new TypeError(`${where}JSON cannot hold an invalid Date`);
  if (name === "" && value === undefined) throw new TypeError("JSON cannot hold undefined");
  const isLossy = [Map, Set, Promise, Function, Error, RegExp, ArrayBuffer].some((type) => value instanceof type);
  if (isLossy || ArrayBuffer.isView(value))
    throw new TypeError(`${where}JSON cannot hold a value of type ${typeName(value)}`);
  return value;
}

function parsedJson(key: Uint8Array, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new ValidationError(key, "it is not valid JSON"); // the parser's message quotes the value
  }
}

function convert<T>(key: Uint8Array, conversion: () => T): T {
  try {
    return conversion();
  } catch (error) {
    throw new ValidationError(key, isError(error) ? error.message : String(error));
  }
}

function issueText(issue: SchemaIssue, root: unknown): string {
  const names = namesOf(issue);
  const value = names.reduce((parent, name): unknown => Reflect.get(Object(parent), name), root);
  const own = typeof value === "string" && value.length >= distinctiveLengthMin ? [value] : [];
  const message = withoutValues(issue.message, [...quotedValuesOf(issue), ...own]);
  return names.length === 0 ? message : `${names.join(".")}: ${message}`;
}

/** The path of an issue, whose segments some libraries wrap in objects. */
export function namesOf({ path = [] }: SchemaIssue): readonly string[] {
  return Array.from(path, (part) => String(typeof part === "object" ? part.key : part));
}
