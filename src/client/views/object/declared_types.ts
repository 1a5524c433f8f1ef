/** Reads the types that a schema declares through Standard JSON Schema. It validates nothing. */
import { isRecord } from "../../../lib/json.ts";
import type { Schema } from "../codec.ts";

type JsonSchema = Readonly<Record<string, unknown>>;

interface Converter {
  readonly jsonSchema?: { input(options: object): JsonSchema };
}

/** Without these options, zod and ArkType refuse to convert a schema that has a date or a predicate anywhere. */
const libraryOptions = { unrepresentable: "any", fallback: ({ base }: JsonSchema) => base };

/** What a schema declares about one position of its input. */
export class Declared {
  static readonly nothing = new Declared({}, []);

  private constructor(
    private readonly root: JsonSchema,
    /** The branches of all unions and intersections at this position. */
    private readonly branches: readonly JsonSchema[],
  ) {}

  /** {@link nothing} if the library has no converter, or cannot convert this schema. */
  static by(schema: Schema<unknown, unknown>): Declared {
    const { jsonSchema } = schema["~standard"] as Converter;
    try {
      const root = jsonSchema?.input({ target: "draft-2020-12", libraryOptions });
      return isRecord(root) ? new Declared(root, branchesOf(root, root)) : Declared.nothing;
    } catch {
      return Declared.nothing; // the standard names no type for this error
    }
  }

  /** The names of the JSON types; null if any type may be valid. */
  types(): readonly string[] | null {
    const types = this.branches.map(typesOf);
    return types.length === 0 || types.includes(null) ? null : types.flatMap((names) => names ?? []);
  }

  /** The names of the declared members of an object. */
  names(): readonly string[] {
    return this.branches.flatMap((branch) => Object.keys(recordOf(branch["properties"])));
  }

  /** Whether an object declares a type for the members that it does not name. */
  isRecord(): boolean {
    return this.branches.some((branch) => "patternProperties" in branch || hasTypedEntries(branch));
  }

  /** Whether `name` is a declared member or a valid name in a record. A loose object does not know its other members. */
  knows(name: string): boolean {
    return this.branches.some((branch) => {
      const names = Object.keys(recordOf(branch["properties"]));
      if (names.includes(name) || patternMemberOf(branch, name) !== undefined) return true;
      const hasEntries = hasTypedEntries(branch) || (names.length === 0 && Boolean(branch["additionalProperties"]));
      return hasEntries && branchesOf(branch["propertyNames"] ?? true, this.root).some((one) => allowsName(one, name));
    });
  }

  /** Whether an object has a key or a folder for each member that needs one. A null needs none, nor does a folder of nulls. */
  isComplete(isStored: (name: string) => boolean, outer: readonly JsonSchema[] = []): boolean {
    const objects = this.branches.filter((branch) => !outer.includes(branch) && typesOf(branch)?.includes("object"));
    const hasRequired = (branch: JsonSchema): boolean =>
      listOf(branch["required"]).every((name) => {
        if (isStored(String(name))) return true;
        const member = new Declared(this.root, [branch]).member(String(name));
        if ((member.types()?.includes("null") ?? true) || member.branches.some((one) => "default" in one)) return true;
        return member.names().length > 0 && member.isComplete(() => false, [...outer, branch]);
      });
    return this.types() === null || objects.some(hasRequired);
  }

  equals({ branches }: Declared): boolean {
    return branches.length === this.branches.length && branches.every((branch, at) => branch === this.branches[at]);
  }

  /** A member of an object, or an element of a list. */
  member(name: string | number): Declared {
    const members = this.branches.flatMap((branch) => branchesOf(memberOf(branch, name), this.root));
    return new Declared(this.root, members);
  }

  /** Drops the branches of a union that have a constant member, such as a discriminator, for which `mayEqual` is false. */
  narrowed(mayEqual: (name: string, constant: unknown) => boolean): Declared {
    if (this.branches.length < 2) return this;
    const fitting = this.branches.filter((branch) =>
      Object.entries(recordOf(branch["properties"])).every(
        ([name, member]) => constantsOf(recordOf(member))?.some((constant) => mayEqual(name, constant)) ?? true,
      ),
    );
    return fitting.length === 0 ? this : new Declared(this.root, fitting);
  }
}

/** The name of a value's type in JSON Schema. */
export function jsonTypeOf(value: unknown): string {
  if (value === null) return "null";
  return Array.isArray(value) ? "array" : typeof value;
}

function branchesOf(schema: unknown, root: JsonSchema, seen = new Set<unknown>()): readonly JsonSchema[] {
  if (schema === true) return [{}];
  if (!isRecord(schema) || seen.has(schema)) return [];
  seen.add(schema);
  const { $ref, anyOf, oneOf, allOf } = schema;
  const inner = typeof $ref === "string" ? [targetOf($ref, root)] : [anyOf, oneOf, allOf].flatMap(listOf);
  const own = inner.length === 0 || "type" in schema ? [schema] : [];
  return [...own, ...inner.flatMap((branch) => branchesOf(branch, root, seen))];
}

function targetOf(reference: string, root: JsonSchema): unknown {
  const names = reference.split("/").slice(1);
  return names.reduce<unknown>((schema, name) => recordOf(schema)[name], root) ?? true;
}

function typesOf(branch: JsonSchema): readonly string[] | null {
  const { type } = branch;
  if (type === undefined) return constantsOf(branch)?.map(jsonTypeOf) ?? null;
  return [type]
    .flat()
    .filter((name) => typeof name === "string")
    .map((name) => (name === "integer" ? "number" : name));
}

function memberOf(branch: JsonSchema, name: string | number): unknown {
  if (typesOf(branch) === null) return true;
  if (typeof name === "number") return listOf(branch["prefixItems"])[name] ?? branch["items"];
  const properties = recordOf(branch["properties"]);
  if (Object.hasOwn(properties, name)) return properties[name];
  return patternMemberOf(branch, name) ?? branch["additionalProperties"];
}

function patternMemberOf(branch: JsonSchema, name: string): unknown {
  const members = Object.entries(recordOf(branch["patternProperties"])).filter(([pattern]) => mayMatch(pattern, name));
  return members.length === 0 ? undefined : { anyOf: members.map(([, member]) => member) };
}

function hasTypedEntries(branch: JsonSchema): boolean {
  return Object.keys(recordOf(branch["additionalProperties"])).length > 0;
}

function allowsName(names: JsonSchema, name: string): boolean {
  const { pattern, format } = names;
  if (typeof pattern === "string" && !mayMatch(pattern, name)) return false;
  if (format === "uri" && !URL.canParse(name)) return false;
  return constantsOf(names)?.map(String).includes(name) ?? true;
}

/** JSON Schema drops the flags of a pattern, so the test is lenient. */
function mayMatch(pattern: string, name: string): boolean {
  try {
    // bun-ignore TS100058 the pattern comes from a schema
    return new RegExp(pattern).test(name) || new RegExp(pattern, /\\[pu]\{/i.test(pattern) ? "iu" : "i").test(name);
  } catch (error) {
    if (error instanceof SyntaxError) return true;
    throw error;
  }
}

function constantsOf(schema: JsonSchema): readonly unknown[] | null {
  if ("const" in schema) return [schema["const"]];
  return "enum" in schema ? listOf(schema["enum"]) : null;
}

function recordOf(value: unknown): JsonSchema {
  return isRecord(value) ? value : {};
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
