/** The value that a schema gets for one key. Text is converted only to a declared type, and only if no string may be valid. */
import { type Leaf, leafOf, leafValue } from "../../../lib/documents/document.ts";
import { isRecord } from "../../../lib/text/json.ts";
import { keyTypeOf, numberOf, typedValue } from "../../../lib/documents/value_types.ts";
import type { Declared } from "./declared_types.ts";

/** A number that is not converted yet. */
class Spelling {
  constructor(readonly text: string) {}
}

/** An item of a typed list that has no type itself. */
class Untyped {
  constructor(readonly text: string) {}
}

export function valueFor(leaf: Leaf, declared: Declared): unknown {
  return converted(
    leafValue(
      leaf,
      (text) => new Spelling(text),
      (text) => new Untyped(text),
    ),
    declared,
    leaf.type === "text",
  );
}

function converted(value: unknown, declared: Declared, isUntyped: boolean): unknown {
  if (value instanceof Spelling) return numberFor(value.text, declared);
  if (value instanceof Untyped) return converted(value.text, declared, true);
  if (typeof value === "string") {
    if ((!isUntyped && !declared.has("date")) || declared.mayAccept(value)) return value;
    const other =
      (declared.has("date") ? dateOf(value) : undefined) ?? (isUntyped ? fromText(value, declared) : undefined);
    return other === undefined ? value : other;
  }
  if (Array.isArray(value)) return value.map((item, at) => converted(item, declared.member(at), isUntyped));
  if (!isRecord(value) || value instanceof Uint8Array) return value;
  const narrowed = declared.narrowed((name, one) => typeof value[name] !== "string" || value[name] === String(one));
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, converted(one, narrowed.member(name), isUntyped)]),
  );
}

/** Undefined if the text spells no declared type. */
function fromText(text: string, declared: Declared): unknown {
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
    true,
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
