/** Turns a nested document into keys: the names on the path to each value, joined by slashes. */
import { Budget } from "./expanded_size.ts";
import { badLine, pairOf, type Gap, type Pair } from "./pair.ts";
import { ProaError, unlessFailed } from "../../src/lib/errors.ts";
import { type Entry, type Members, type Nesting, visitLeaves } from "../../src/lib/documents/flatten.ts";
import { type KeyType, keyTypeOf, numberOf, typedValue, type ValueType } from "../../src/lib/documents/value_types.ts";

/** The deepest nesting that is imported or exported. */
export const depthMax = 100;

/** A number, boolean or date as it was written. Converting it to a value would turn 1.10 into 1.1. */
export class Literal {
  constructor(
    readonly text: string,
    /** A date is `text`. A number on which dialects disagree, such as 0644, is recorded as `text` too. */
    readonly type: "number" | "boolean" | "text",
  ) {}
}

/** Stands for a value that is left out, as an unset variable leaves it in a template. It is read as a null. */
export const blank = Symbol("blank");

/** The keys of a document, and the names of those that were skipped because their value is null. */
export interface FlatDocument {
  readonly pairs: Pair[];
  readonly nulls: string[];
  /** See `Source.blanks`. */
  readonly blanks?: string[];
  readonly nullTypes?: Map<string, KeyType>;
  readonly partial?: Gap | null;
}

/** Locates the parts of a document for an error message. */
export interface DocumentLines {
  /** The line of the top-level value. */
  readonly first: number;
  /** The line of the last entry that gives `key`; 0 if it is unknown. Called at most once, so it may be slow. */
  lineOf(key: string): number;
}

/** Mappings may be objects or Maps. Lists and empty mappings are stored as JSON. Throws USAGE and TOO_LARGE. */
export function flatten(document: unknown, lines: DocumentLines, budget = new Budget()): FlatDocument {
  const members = membersOf(document, 0);
  if (members === null) throw badLine(lines.first, "the top level must be a mapping of names to values");
  const nesting: Nesting = { prefix: "", membersOf: ({ value, depth }) => membersOf(value, depth) };
  visitLeaves(members, nesting, ({ key, value }) => {
    budget.spend("bytes", key.length + (typeof value === "string" ? value.length : 0));
    if (value === null || value === blank) budget.spend("nullNames", key.length);
  });
  const pairs: Pair[] = [];
  const blanks: string[] = [];
  const nullTypes = new Map<string, KeyType>();
  const seen = new Set<string>();
  visitLeaves(members, nesting, (leaf) => {
    const { key, value } = leaf;
    if (seen.has(key)) throw badLine(lines.lineOf(key), `two entries give the key ${JSON.stringify(key)}`);
    seen.add(key);
    const strings: JsonStrings = { count: 0, numbers: [] };
    const fields =
      value instanceof Uint8Array ? { key, value_b64: value.toBase64() } : { key, value: valueText(value, strings) };
    const { command } = locatedPair(fields, () => lines.lineOf(key));
    const type = keyTypeOf(typeOf(value), namesOf(leaf), strings.numbers.length > 0 ? strings.numbers : undefined);
    if (value === blank) blanks.push(key);
    if (type.type === "null") nullTypes.set(key, type);
    else pairs.push({ line: 0, command: { ...command, type }, dropped: null, isBlank: hasBlank(value, 0) });
  });
  return { pairs, nulls: [...nullTypes.keys()], blanks, nullTypes };
}

function typeOf(value: unknown): ValueType {
  if (value === null || value === blank) return "null";
  if (value instanceof Literal) return value.type === "number" && numberOf(value.text) === null ? "text" : value.type;
  if (value instanceof Uint8Array) return "bytes";
  if (typeof value === "object") return Array.isArray(value) ? "list" : "mapping";
  return typeof value === "boolean" ? "boolean" : "string";
}

function namesOf(leaf: Entry): readonly string[] {
  const names: string[] = [];
  for (let entry: Entry | null = leaf; entry !== null; entry = entry.parent) names.push(entry.name);
  return names.reverse();
}

function hasBlank(value: unknown, depth: number): boolean {
  const members = membersOf(value, depth)?.map(([, member]) => member) ?? value;
  return Array.isArray(members) ? members.some((member) => hasBlank(member, depth + 1)) : value === blank;
}

/** A pair whose line is looked up only for an error. Throws USAGE. */
export function locatedPair(fields: Readonly<Record<string, unknown>>, findLine: () => number): Pair {
  return unlessFailed(() => pairOf(fields, 0)) ?? pairOf(fields, findLine()); // fails again, with the line
}

/** The string values that a JSON text has so far. See `KeyType.numbers`. */
interface JsonStrings {
  count: number;
  readonly numbers: number[];
}

/** A string or literal as it is, anything else as JSON. */
export function valueText(value: unknown, strings: JsonStrings = { count: 0, numbers: [] }): string {
  if (typeof value === "string") return value;
  return value instanceof Literal ? value.text : jsonOf(value, strings, 0);
}

export function badDocument(reason: string): ProaError {
  return new ProaError("USAGE", `Cannot import the document: ${reason}`, { hint: "see proa help kv import" });
}

/** Ends a recursion before the stack does. Throws USAGE. */
export function checkDepth(depth: number): void {
  if (depth > 10 * depthMax) throw badDocument("it is nested too deeply");
}

function membersOf(value: unknown, depth: number): Members | null {
  checkDepth(depth);
  if (value instanceof Map)
    return [...(value as Map<unknown, unknown>)].map(([name, member]) => [valueText(name), member]);
  if (typeof value !== "object" || value === null) return null;
  return Array.isArray(value) || value instanceof Literal || value instanceof Uint8Array ? null : Object.entries(value);
}

function jsonOf(value: unknown, strings: JsonStrings, depth: number): string {
  const inner = (member: unknown): string => jsonOf(member, strings, depth + 1);
  const members = membersOf(value, depth);
  if (members !== null)
    return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${inner(member)}`).join(",")}}`;
  if (Array.isArray(value)) return `[${value.map(inner).join(",")}]`;
  if (value instanceof Uint8Array) throw badDocument("a list cannot hold binary data");
  if (typeof value === "string") strings.count++;
  if (!(value instanceof Literal)) return JSON.stringify(value === blank ? null : value);
  if (value.type === "boolean") return String(typedValue({ type: "boolean", numbers: [] }, value.text));
  if (/^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(value.text)) return value.text;
  if (value.type === "number") strings.numbers.push(strings.count);
  return inner(value.text);
}
