/** What a schema declares about one position of its input. It validates nothing. */
import { isRecord } from "../../../lib/text/json.ts";
import { isError } from "../../../lib/system_errors.ts";
import type { Schema } from "../codec.ts";
import {
  coercesKeyword,
  fallbackKeyword,
  inputKeyword,
  inputSchemaOf,
  type JsonSchema,
  listOf,
} from "./json_schema.ts";

const bySchema = new WeakMap<object, Declared>();

export class Declared {
  /** The names of the types; null if any type may be valid. */
  readonly types: readonly string[] | null;
  /** The named members of an object. */
  readonly names: readonly string[];
  /** Whether an object has entries with any names. */
  readonly isRecord: boolean;
  /** Whether the schema would convert a value of an undeclared type by the rules of JavaScript, where "false" is true. */
  readonly coerces: boolean;
  private readonly named: ReadonlySet<string>;
  private requiredNames: readonly string[] | undefined;
  private readonly isTuple: boolean;
  private readonly derived = new Map<string, Declared>();

  private constructor(
    private readonly root: unknown,
    /** The branches of all unions and intersections at this position. */
    private readonly branches: readonly JsonSchema[],
    /** Whether this position has a fallback for an invalid value, or only a position that contains it. */
    private readonly fallback: "own" | "outer" | null = null,
    /** Why the schema's library could not declare the types. Only the root has it. */
    readonly failure: string | null = null,
  ) {
    const types = branches.map(typesOf);
    this.types = types.length === 0 || types.includes(null) ? null : types.flatMap((names) => names ?? []);
    this.names = branches.flatMap((branch) => Object.keys(recordOf(branch["properties"])));
    this.named = new Set(this.names);
    this.coerces = this.types !== null && branches.some((branch) => branch[coercesKeyword] === true);
    this.isTuple = branches.some((branch) => listOf(branch["prefixItems"]).length > 0);
    this.isRecord = branches.some((one) => "patternProperties" in one || !isEmpty(one["additionalProperties"]));
  }

  static by(schema: Schema<unknown, unknown>): Declared {
    return bySchema.getOrInsertComputed(schema, () => {
      try {
        const root = inputSchemaOf(schema);
        return Declared.of(root, [root], null);
      } catch (error) {
        return new Declared({}, [{}], null, isError(error) ? error.message : String(error)); // the standard names no type for it
      }
    });
  }

  private static of(root: unknown, schemas: readonly unknown[], outer: Declared | null): Declared {
    const seen = new Set<JsonSchema>();
    const branches = schemas.flatMap((schema) => branchesOf(schema, root, seen));
    const hasOwn = seen.values().some((schema) => fallbackKeyword in schema);
    return new Declared(root, branches, hasOwn ? "own" : outer?.fallback ? "outer" : null);
  }

  /** Whether a fallback replaces NaN or an object. A coercion to a boolean or a string never fails, so its fallback never applies. */
  fallsBack(): boolean {
    const neverFails = (one: JsonSchema) =>
      one[coercesKeyword] === true && typesOf(one)?.some((type) => /boolean|string/.test(type));
    return this.fallback !== null && !this.branches.some(neverFails);
  }

  has(type: string): boolean {
    return this.types?.includes(type) ?? false;
  }

  /** False only if no string is declared, or only constants that differ from `text`. */
  mayAccept(text: string): boolean {
    const accepts = (one: JsonSchema) => constantsOf(one)?.includes(text) ?? typesOf(one)?.includes("string");
    return this.types === null || (this.has("string") && this.branches.some(accepts));
  }

  /** The members that every branch of an object requires. */
  required(): readonly string[] {
    const isRequired = (name: string): boolean =>
      this.branches.every((one) => !typesOf(one)?.includes("object") || listOf(one["required"]).includes(name));
    return (this.requiredNames ??= this.names.filter(isRequired));
  }

  hasFallback(name: string): boolean {
    return this.member(name).fallback === "own";
  }

  /** Whether an object accepts members that it does not name. */
  isOpen(): boolean {
    return this.branches.some((one) => typesOf(one)?.includes("object") && one["additionalProperties"] !== false);
  }

  /** False if the member has other types only, or if the object rejects its name. */
  mayBeNull(name: string): boolean {
    const member = this.member(name);
    if (member.branches.length === 0) return this.isOpen() || !this.has("object");
    return member.types === null || member.has("null");
  }

  /** A member of an object, or an element of a list. */
  member(name: string | number): Declared {
    const isNamed = typeof name === "number" ? this.isTuple : this.named.has(name);
    return this.derived.getOrInsertComputed(isNamed ? `member ${name}` : typeof name, () => {
      const members = this.branches.map((branch) => memberOf(branch, name));
      return Declared.of(this.root, members, this);
    });
  }

  /** Drops the branches of a union that have a constant member, such as a discriminator, for which `mayEqual` is false. */
  narrowed(mayEqual: (name: string, constant: unknown) => boolean): Declared {
    if (this.branches.length < 2) return this;
    const fitting = this.branches.filter((branch) =>
      Object.entries(recordOf(branch["properties"])).every(
        ([name, member]) => constantsOf(recordOf(member))?.some((constant) => mayEqual(name, constant)) ?? true,
      ),
    );
    if (fitting.length === 0) return this;
    const id = fitting.map((branch) => this.branches.indexOf(branch)).join();
    return this.derived.getOrInsertComputed(id, () => new Declared(this.root, fitting, this.fallback));
  }
}

function branchesOf(schema: unknown, root: unknown, seen: Set<JsonSchema>): readonly JsonSchema[] {
  if (schema === true) return [{}];
  if (!isRecord(schema) || seen.has(schema)) return [];
  seen.add(schema);
  const { $ref, anyOf, oneOf, allOf } = schema;
  const inner = typeof $ref === "string" ? [targetOf($ref, root)] : [anyOf, oneOf, allOf].flatMap(listOf);
  const own = inner.length === 0 || "type" in schema ? [schema] : [];
  return [...own, ...inner.flatMap((branch) => branchesOf(branch, root, seen))];
}

function targetOf(reference: string, root: unknown): unknown {
  const names = reference.split("/").slice(1);
  return names.reduce((one, name) => recordOf(one)[name.replaceAll("~1", "/").replaceAll("~0", "~")], root) ?? true;
}

function typesOf(branch: JsonSchema): readonly string[] | null {
  const type = branch[inputKeyword] ?? branch["type"];
  if (type === undefined) return constantsOf(branch)?.map((value) => (value === null ? "null" : typeof value)) ?? null;
  return listOf([type].flat()).map((name) => (name === "integer" ? "number" : String(name)));
}

/** A pattern has lost its flags, so it is not tested. With several patterns, a member may therefore have any type. */
function memberOf(branch: JsonSchema, name: string | number): unknown {
  if (typesOf(branch) === null) return true;
  if (typeof name === "number") return listOf(branch["prefixItems"])[name] ?? branch["items"];
  const properties = recordOf(branch["properties"]);
  if (Object.hasOwn(properties, name)) return properties[name];
  const patterns = Object.values(recordOf(branch["patternProperties"]));
  return patterns.length > 1 ? true : (patterns[0] ?? branch["additionalProperties"]);
}

function constantsOf(schema: JsonSchema): readonly unknown[] | null {
  if ("const" in schema) return [schema["const"]];
  return "enum" in schema ? listOf(schema["enum"]) : null;
}

const recordOf = (value: unknown): JsonSchema => (isRecord(value) ? value : {});
const isEmpty = (value: unknown): boolean => Object.keys(recordOf(value)).length === 0;
