/** What an apply records about a key, and how the text of a value follows from that record. It reads no store. */
import { isRecord } from "../text/json.ts";

/** The position of a type is its stored number. `text` is no type, and a `null` has no key. */
export const valueTypes = [
  "text",
  "string",
  "number",
  "boolean",
  "list",
  "mapping",
  "null",
  "bytes",
  "bigint",
] as const;

export type ValueType = (typeof valueTypes)[number];

export interface KeyType {
  readonly type: ValueType;
  /** The slashes of the key that belong to a name, ascending. They count from the end, from 0, so they hold under any prefix. */
  readonly slashes: readonly number[];
  /** The string values in the JSON of a list or mapping that spell a number, such as "0x1F", ascending. They count from 0. */
  readonly numbers: readonly number[];
}

const none: readonly number[] = [];

/** The record of a value whose key ends with `names`, joined by slashes. */
export function keyTypeOf(type: ValueType, names: readonly string[] = [], numbers = none): KeyType {
  if (!names.some((name) => name.includes("/"))) return { type, slashes: none, numbers };
  const slashes: number[] = [];
  let position = 0;
  for (const name of names.toReversed()) {
    for (let inner = name.split("/").length - 1; inner > 0; inner--) slashes.push(position++);
    position++;
  }
  return { type, slashes, numbers };
}

/** The names on the path to a key. `key` may lack any prefix. */
export function namesOf(key: string, { slashes }: Pick<KeyType, "slashes">): string[] {
  const parts = key.split("/");
  if (slashes.length === 0) return parts;
  const inNames = new Set(slashes);
  const names: string[] = [];
  for (const [at, part] of parts.entries())
    names.push(at > 0 && inNames.has(parts.length - 1 - at) ? `${names.pop()}/${part}` : part);
  return names;
}

/** Null stands for a key without a record. */
export function sameKeyType(a: KeyType | null, b: KeyType | null): boolean {
  if (a === null || b === null) return a === b;
  return a.type === b.type && sameNumbers(a.slashes, b.slashes) && sameNumbers(a.numbers, b.numbers);
}

function sameNumbers(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((number, at) => number === b[at]);
}

/** The types that not every value has. */
export function isCheckedType(type: ValueType): boolean {
  return type !== "text" && type !== "string" && type !== "bytes" && type !== "null";
}

const utf8 = new TextDecoder();

/** Whether a write by hand may store `value` in a key of this type. Only a file can give a number that is not finite. */
export function fitsType(type: ValueType, value: Uint8Array): boolean {
  if (!isCheckedType(type)) return true;
  if (type === "boolean") return /^\s*(?:true|false)\s*$/i.test(utf8.decode(value));
  const typed = typedValue({ type, numbers: none }, utf8.decode(value));
  return typed !== undefined && (typeof typed !== "number" || Number.isFinite(typed));
}

/**
 * The value that `text` stands for; undefined if the text does not have the type. The caller handles `bytes`. Only a string
 * keeps the spaces around it, because `echo 16` ends with a newline.
 */
export function typedValue({ type, numbers }: Omit<KeyType, "slashes">, text: string): unknown {
  switch (type) {
    case "string":
      return text;
    case "number":
      return numberOf(text.trim()) ?? undefined;
    case "boolean":
      return booleans.get(text.trim().toLowerCase());
    case "bigint":
      return /^-?(?:0|[1-9]\d*)$/.test(text.trim()) ? BigInt(text) : undefined;
    case "list":
    case "mapping": {
      const value = jsonValue(withNumbers(text, numbers, literalOf));
      return (type === "list" ? Array.isArray(value) : isRecord(value)) ? value : undefined;
    }
    case "text":
    case "null":
    case "bytes":
      return undefined;
  }
}

/** A file with `%YAML 1.1` has more spellings than a write by hand may use. */
const booleans = new Map([
  ...["true", "yes", "y", "on"].map((word) => [word, true] as const),
  ...["false", "no", "n", "off"].map((word) => [word, false] as const),
]);

const decimal = /^(?:(?:0|[1-9]\d*)(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const otherBase = /^0(?:x[\da-f]+|o[0-7]+|b[01]+)$/i;

/** A number as JSON, YAML 1.2 or TOML spells it; otherwise null. Dialects disagree about a leading zero, so `010` is no number. */
export function numberOf(text: string): number | null {
  if (decimal.test(text)) return Number(text);
  const sign = text.startsWith("-") ? -1 : 1;
  const separators = text.includes("0x") ? /(?<=[\da-f])_(?=[\da-f])/gi : /(?<=\d)_(?=\d)/g;
  const digits = text.replace(/^[+-]/, "").replaceAll(separators, "");
  if (decimal.test(digits) || otherBase.test(digits)) return sign * Number(digits);
  if (/^\.?inf$/i.test(digits)) return sign * Infinity;
  return /^\.?nan$/i.test(digits) ? NaN : null;
}

/**
 * Replaces those string values of a JSON text that {@link KeyType.numbers} lists. `spell` gets the number and its spelling. A
 * string that is no number stays, because the list may have been edited.
 */
export function withNumbers(
  json: string,
  numbers: readonly number[],
  spell: (number: number, spelling: string) => string,
): string {
  if (numbers.length === 0) return json;
  const listed = new Set(numbers);
  let position = 0;
  return json.replaceAll(/"((?:[^"\\]|\\.)*)"(\s*:)?/gs, (whole, spelling: string, colon: string | undefined) => {
    if (colon !== undefined || !listed.has(position++)) return whole;
    const number = numberOf(spelling);
    return number === null ? whole : spell(number, spelling);
  });
}

/** JSON has no literal for NaN, so an object that no document can hold stands for it: its name is a lone surrogate. */
const nanName = "\ud800";

function literalOf(number: number): string {
  if (Number.isNaN(number)) return `{"\\ud800":0}`;
  return Number.isFinite(number) ? String(number) : `${Math.sign(number)}e999`;
}

function jsonValue(text: string): unknown {
  const revive = (_: string, value: unknown): unknown => (isRecord(value) && nanName in value ? NaN : value);
  try {
    return JSON.parse(text, text.includes("\\ud800") ? revive : undefined);
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof RangeError) return undefined;
    throw error;
  }
}
