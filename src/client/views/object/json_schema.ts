/** Asks a schema for the JSON Schema of its input, and corrects what the known libraries misstate or omit. */
import type { Schema } from "../codec.ts";

export type JsonSchema = Readonly<Record<string, unknown>>;

/** Overrides `type` with `any`, or with a type that JSON lacks. */
export const inputKeyword = "x-proa-input";
const nonJsonTypes = ["bigint", "date", "undefined"];

interface ZodSchema {
  readonly _zod: { readonly def: { readonly type: string; readonly in?: ZodSchema } };
}

const libraryOptions = {
  unrepresentable: "any",
  /** zod 4 declares the output of a `preprocess` as its input. */
  override({ zodSchema, jsonSchema }: { zodSchema?: ZodSchema; jsonSchema: Record<string, unknown> }): void {
    const { type = "", in: first } = zodSchema?._zod.def ?? {};
    if (first?._zod.def.type === "transform") jsonSchema[inputKeyword] = "any";
    else if (nonJsonTypes.includes(type)) jsonSchema[inputKeyword] = type;
  },
  /** ArkType calls this for each type or constraint that JSON lacks. */
  fallback: ({ base, code, domain = code }: { base: JsonSchema; code: string; domain?: string }): JsonSchema =>
    nonJsonTypes.includes(domain) ? { ...base, [inputKeyword]: domain } : base,
};

/** `{}` if the library has no converter, or cannot convert this schema. */
export function inputSchemaOf(schema: Schema<unknown, unknown>): unknown {
  const { vendor, jsonSchema } = schema["~standard"] as { vendor?: string; jsonSchema?: { input(_: object): unknown } };
  if (vendor === "valibot" && jsonSchema === undefined) return fromValibot(schema);
  try {
    return (
      jsonSchema?.input({ target: "draft-2020-12", libraryOptions: { ...libraryOptions, errorMode: "ignore" } }) ?? {}
    );
  } catch {
    return {}; // the standard names no type for this error
  }
}

/** Valibot has its converter in another package, but its schemas are public data. A pipe has the fields of its first step. */
function fromValibot(schema: unknown): JsonSchema {
  const { type, wrapped, entries, key, value, item, items, rest, options, literal } = Object(schema) as JsonSchema;
  const all = (list: unknown): unknown[] => (Array.isArray(list) ? list.map(fromValibot) : []);
  if (["string", "number", "boolean", "null", ...nonJsonTypes].includes(String(type))) return { type };
  if (type === "literal") return { const: literal };
  if (type === "picklist" || type === "enum") return { enum: options };
  if (type === "nullable" || type === "nullish") return { anyOf: [fromValibot(wrapped), { type: "null" }] };
  if (wrapped !== undefined) return fromValibot(wrapped);
  if (options !== undefined) return { anyOf: all(options) };
  if ((item ?? items) !== undefined)
    return { type: "array", prefixItems: all(items), items: fromValibot(item ?? rest) };
  if (type === "record")
    return { type: "object", propertyNames: fromValibot(key), additionalProperties: fromValibot(value) };
  if (entries === undefined) return {};
  const members = Object.entries(entries as Record<string, JsonSchema>);
  return {
    type: "object",
    properties: Object.fromEntries(members.map(([name, member]) => [name, fromValibot(member)])),
    required: members.flatMap(([name, member]) => (/optional|nullish/.test(String(member["type"])) ? [] : name)),
    additionalProperties: rest === undefined ? type !== "strict_object" && undefined : fromValibot(rest),
  };
}
