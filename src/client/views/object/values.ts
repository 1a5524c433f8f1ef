/** The value that a schema gets for one key. Text is converted only to a declared type, and only if no string may be valid. */
import { type Leaf, leafOf, leafValue } from "../../../lib/documents/document.ts";
import { isRecord } from "../../../lib/text/json.ts";
import { keyTypeOf, numberOf, typedValue } from "../../../lib/documents/value_types.ts";
import { typeName } from "../../arguments.ts";
import { bytesOf } from "../../keys/key_value.ts";
import { ValidationError } from "../codec.ts";
import type { Declared } from "./declared_types.ts";

/** A number that is not converted yet. */
class Spelling {
  constructor(readonly text: string) {}
}

/** An item of a typed list that has no type itself. */
class Untyped {
  constructor(readonly text: string) {}
}

/** Throws a {@link ValidationError} if the schema would coerce a value that spells no declared type, and no fallback applies. */
export function valueFor(leaf: Leaf, declared: Declared): unknown {
  const value = leafValue(
    leaf,
    (text) => new Spelling(text),
    (text) => new Untyped(text),
  );
  const source = { key: leaf.key, isUntyped: leaf.type === "text" };
  return checked(value, declared, source, leaf.type === "boolean" ? leaf.text.trim() : undefined);
}

/** The error for a key or a folder whose value the schema would coerce. */
export function coercionError(key: string, declared: Declared): ValidationError {
  const types = [...new Set(declared.types)].join(" or ");
  return new ValidationError(bytesOf(key), `expected ${types}; the schema would coerce the value to something else`);
}

interface Source {
  readonly key: string;
  readonly isUntyped: boolean;
}

/** A schema that coerces asks for no particular recorded type. It gets the declared type that the text spells, and no other. */
function checked(value: unknown, declared: Declared, source: Source, spelling?: string): unknown {
  const result = converted(value, declared, source);
  if (!declared.coerces || isDeclared(result, declared)) return result;
  const isScalar = typeof value === "string" || typeof value === "boolean";
  const text = value instanceof Spelling ? value.text : isScalar ? (spelling ?? String(value)) : null;
  const other = text === null ? undefined : converted(text, declared, { ...source, isUntyped: true });
  if (other !== undefined && isDeclared(other, declared)) return other;
  if (declared.fallsBack()) return NaN; // the value itself might be coerced, as a blank is to 0
  throw coercionError(source.key, declared);
}

function isDeclared(value: unknown, declared: Declared): boolean {
  // The constructor of dates reads milliseconds, and more formats than `dateOf`.
  if (declared.has("date") && (typeof value === "string" || typeof value === "number")) return true;
  return typeof value === "string" ? declared.mayAccept(value) : declared.has(typeName(value).toLowerCase());
}

function converted(value: unknown, declared: Declared, source: Source): unknown {
  const { isUntyped } = source;
  if (value instanceof Spelling) return numberFor(value.text, declared);
  if (value instanceof Untyped) return converted(value.text, declared, { ...source, isUntyped: true });
  if (typeof value === "string") {
    if ((!isUntyped && !declared.has("date")) || declared.mayAccept(value)) return value;
    const other =
      (declared.has("date") ? dateOf(value) : undefined) ?? (isUntyped ? fromText(value, declared, source) : undefined);
    return other === undefined ? value : other;
  }
  if (Array.isArray(value)) return value.map((item, at) => checked(item, declared.member(at), source));
  if (!isRecord(value) || value instanceof Uint8Array) return value;
  const narrowed = declared.narrowed((name, one) => typeof value[name] !== "string" || value[name] === String(one));
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, checked(one, narrowed.member(name), source)]),
  );
}

/** Undefined if the text spells no declared type. */
function fromText(text: string, declared: Declared, source: Source): unknown {
  const decimal = text.trim().replace(/^([+-]?)0+(?=\d)/, "$1");
  if (numberOf(decimal) !== null) {
    const number = declared.has("number") || declared.has("bigint") ? numberFor(decimal, declared) : undefined;
    if (declared.has(typeof number) && number !== undefined) return number;
    return declared.has("boolean") && /^[01]$/.test(text.trim()) ? decimal === "1" : undefined;
  }
  if (text === "null") return declared.has("null") ? null : undefined;
  if (!/^\s*[[{]/.test(text)) return declared.has("boolean") ? typedValue(keyTypeOf("boolean"), text) : undefined;
  const isList = text.trimStart().startsWith("[");
  const leaf = leafOf("", Buffer.from(text), keyTypeOf(isList ? "list" : "mapping"));
  if (leaf.type === "text" || !declared.has(isList ? "array" : "object")) return undefined;
  return converted(
    leafValue(leaf, (spelling) => new Spelling(spelling)),
    declared,
    source,
  );
}

/** An integer is a bigint if only that is declared, or if a number would change its digits. */
function numberFor(spelling: string, declared: Declared): number | bigint {
  const number = numberOf(spelling) ?? NaN;
  if (Number.isSafeInteger(number) && (declared.has("number") || !declared.has("bigint"))) return number;
  const digits = spelling.replace(/^[+-]/, "").replaceAll("_", "");
  if (!/^(?:\d+|0[xob][\da-f]+)$/i.test(digits)) return number;
  const integer = spelling.startsWith("-") ? -BigInt(digits) : BigInt(digits);
  const isExact = declared.has("number") && Number.isFinite(number) && BigInt(number) === integer;
  return (isExact || String(number) === String(integer)) && !declared.has("bigint") ? number : integer;
}

function dateOf(text: string): Date | undefined {
  const day = /^\d{4}-\d\d-(\d\d)(?=$|[Tt ]\d\d:\d\d)/.exec(text);
  // The parser of dates rolls February 30 over to March.
  if (day === null || new Date(day[0]).getUTCDate() !== Number(day[1])) return undefined;
  const date = new Date(text);
  return Number.isNaN(date.getTime()) ? undefined : date;
}
