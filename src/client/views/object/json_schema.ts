/** Describes the input of a schema as JSON Schema. The description may be cyclic, and has no constraints other than types. */
import type { Schema } from "../codec.ts";

export type JsonSchema = Readonly<Record<string, unknown>>;

/** Overrides `type` with a type that JSON lacks. */
export const inputKeyword = "x-proa-input";
/** Set if the schema converts a value of any other type, instead of rejecting it. */
export const coercesKeyword = "x-proa-coerces";
/** Set if the schema replaces an invalid value, instead of rejecting it. */
export const fallbackKeyword = "x-proa-fallback";
const nonJsonTypes = ["bigint", "date", "undefined"];
const scalarTypes = ["string", "number", "boolean", "null", ...nonJsonTypes];

const libraryOptions = {
  unrepresentable: "any",
  errorMode: "ignore",
  /** ArkType calls this for each type or constraint that JSON lacks. */
  fallback: ({ base, code, domain = code }: { base: JsonSchema; code: string; domain?: string }): JsonSchema =>
    nonJsonTypes.includes(domain) ? { ...base, [inputKeyword]: domain } : base,
};

/** `{}` if the library declares no types. Throws what the library's converter throws. */
export function inputSchemaOf(schema: Schema<unknown, unknown>): unknown {
  const { vendor, jsonSchema } = schema["~standard"] as { vendor?: string; jsonSchema?: { input(_: object): unknown } };
  if (vendor === "zod" && "_zod" in schema) return fromZod(schema);
  if (vendor === "valibot" && jsonSchema === undefined) return fromValibot(schema);
  return jsonSchema?.input({ target: "draft-2020-12", libraryOptions }) ?? {};
}

interface ZodSchema {
  readonly _zod: {
    readonly def: JsonSchema;
    /** Undefined if a member with this schema is required. */
    readonly optin?: string;
    readonly values?: ReadonlySet<unknown>;
  };
}

const internalsOf = (schema: unknown): ZodSchema["_zod"] => (schema as ZodSchema)._zod;

/**
 * zod 4 documents its definitions for library authors. Its converter is missing before 4.2 and in zod Mini, calls the
 * functions of defaults, and fails the whole schema for the metadata of one member.
 */
const fromZod = memoized((schema): JsonSchema => {
  const { def, values = [] } = internalsOf(schema);
  const { type, innerType, element, items, rest, valueType, options, left, right, getter } = def;
  if (scalarTypes.includes(String(type))) return { type, [coercesKeyword]: def["coerce"] };
  if (type === "template_literal") return { type: "string" };
  if (type === "literal" || type === "enum") return { enum: [...values] };
  if (type === "nullable") return { anyOf: [fromZod(innerType), { type: "null" }] };
  if (type === "lazy") return deferred(() => fromZod((getter as () => unknown)()));
  if (type === "pipe") return fromZod(def["in"]);
  if (type === "catch") return withFallback(fromZod(innerType));
  if (innerType !== undefined) return fromZod(innerType);
  if (type === "union") return { anyOf: listOf(options).map(fromZod) };
  if (type === "array") return { type, items: fromZod(element) };
  if (type === "tuple")
    return { type: "array", prefixItems: listOf(items).map(fromZod), items: rest ? fromZod(rest) : undefined };
  if (type === "record") return { type: "object", additionalProperties: fromZod(valueType) };
  if (type === "object") return fromZodObjects([def]);
  if (type !== "intersection") return {};
  const branches = zodObjectsIn(schema);
  return branches === null ? { allOf: [left, right].map(fromZod) } : { anyOf: branches.map(fromZodObjects) };
});

/** For each branch of a union, the definitions of the objects that it intersects. Null if a part is no object. */
function zodObjectsIn(schema: unknown): readonly (readonly JsonSchema[])[] | null {
  const { def } = internalsOf(schema);
  if (def["type"] === "union") {
    const branches = listOf(def["options"]).map(zodObjectsIn);
    return branches.every((branch) => branch !== null) ? branches.flat() : null;
  }
  if (def["type"] !== "intersection") return def["type"] === "object" ? [[def]] : null;
  const [left, right] = [zodObjectsIn(def["left"]), zodObjectsIn(def["right"])];
  return left && right && left.flatMap((first) => right.map((second) => [...first, ...second]));
}

function fromZodObjects(objects: readonly JsonSchema[]): JsonSchema {
  const rests = objects.map(({ catchall }) => {
    if (catchall === undefined) return undefined;
    return internalsOf(catchall).def["type"] === "never" ? false : fromZod(catchall);
  });
  const members = () =>
    objects
      .flatMap(({ shape }) => Object.entries(shape as JsonSchema))
      .map(([name, one]) => ({ name, schema: fromZod(one), isRequired: isRequiredByZod(one) }));
  return objectWith(members, rests.every((rest) => rest === false) ? false : rests.find(Boolean));
}

/** A fallback accepts a missing member, but does not declare it optional. */
function isRequiredByZod(schema: unknown): boolean {
  const { def, optin } = internalsOf(schema);
  if (def["type"] === "catch") return isRequiredByZod(def["innerType"]);
  return optin === undefined;
}

/** Valibot has its converter in another package, but its schemas are public data. A pipe has the fields of its first step. */
const fromValibot = memoized((schema) =>
  "fallback" in schema ? withFallback(valibotTypes(schema)) : valibotTypes(schema),
);

function valibotTypes(schema: object): JsonSchema {
  const { type, wrapped, entries, value, item, items, rest, options, literal, getter } = schema as JsonSchema;
  if (scalarTypes.includes(String(type))) return { type };
  if (type === "unknown" || type === "any") {
    const target = /^to_(string|number|boolean|bigint|date)$/.exec(String(valibotStepsOf(schema)[1]?.["type"]));
    return target === null ? {} : { type: target[1], [coercesKeyword]: true };
  }
  if (type === "literal") return { const: literal };
  if (type === "picklist" || type === "enum") return { enum: options };
  if (type === "nullable" || type === "nullish") return { anyOf: [fromValibot(wrapped), { type: "null" }] };
  // A getter with a parameter chooses the schema by the input, so it declares no type.
  if (typeof getter === "function" && getter.length === 0)
    return deferred(() => fromValibot((getter as () => unknown)()));
  if (wrapped !== undefined) return fromValibot(wrapped);
  if (options !== undefined) return { anyOf: listOf(options).map(fromValibot) };
  if ((item ?? items) !== undefined)
    return { type: "array", prefixItems: listOf(items).map(fromValibot), items: fromValibot(item ?? rest) };
  if (type === "record") return { type: "object", additionalProperties: fromValibot(value) };
  if (entries === undefined) return {};
  const members = () =>
    Object.entries(entries as Record<string, JsonSchema>).map(([name, one]) => ({
      name,
      schema: fromValibot(one),
      isRequired: !/optional|nullish/.test(String(one["type"])),
    }));
  return objectWith(members, rest === undefined ? type !== "strict_object" && undefined : fromValibot(rest));
}

/** The steps of a pipe that see the value, with nested pipes flattened. */
function valibotStepsOf(schema: unknown): readonly JsonSchema[] {
  const step = schema as JsonSchema;
  if (step["kind"] === "metadata") return [];
  return "pipe" in step ? listOf(step["pipe"]).flatMap(valibotStepsOf) : [step];
}

interface Member {
  readonly name: string;
  readonly schema: JsonSchema;
  readonly isRequired: boolean;
}

/** The members are described on first use, because a schema may contain itself, or build its members without end. */
function objectWith(membersOf: () => readonly Member[], additionalProperties: unknown): JsonSchema {
  let members: readonly Member[] | undefined;
  let properties: JsonSchema | undefined;
  return {
    type: "object",
    additionalProperties,
    get properties() {
      return (properties ??= Object.fromEntries((members ??= membersOf()).map(({ name, schema }) => [name, schema])));
    },
    get required() {
      return (members ??= membersOf()).flatMap(({ name, isRequired }) => (isRequired ? name : []));
    },
  };
}

/** A spread would evaluate the deferred parts. */
function withFallback(schema: JsonSchema): JsonSchema {
  return Object.defineProperties({ [fallbackKeyword]: true }, Object.getOwnPropertyDescriptors(schema));
}

function deferred(describe: () => JsonSchema): JsonSchema {
  let branches: readonly JsonSchema[] | undefined;
  return {
    get anyOf() {
      return (branches ??= [describe()]);
    },
  };
}

/** A schema that contains itself gets a cyclic description. */
function memoized(describe: (schema: object) => JsonSchema): (schema: unknown) => JsonSchema {
  const described = new WeakMap<object, JsonSchema>();
  return (schema) => described.getOrInsertComputed(Object(schema) as object, describe);
}

export const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
