/** Turns a nested document into keys: the names on the path to each value, joined by slashes. */
import { checkExpandedBytes } from "./expanded_size.ts";
import { addPath } from "./layers.ts";
import { badLine, pairOf, type Gap, type Pair } from "./pair.ts";
import { ProaError, unlessFailed } from "../../src/lib/errors.ts";
import { type Members, type Nesting, visitLeaves } from "../../src/lib/flatten.ts";

/** The deepest nesting that is imported or exported. */
export const depthMax = 100;

/** A number, boolean or date as it was written. Converting it to a value would turn 1.10 into 1.1. */
export class Literal {
  constructor(readonly text: string) {}
}

/** Stands for a value that is left out, as an unset variable leaves it in a template. It is read as a null. */
export const blank = Symbol("blank");

/** The keys of a document, and the names of those that were skipped because their value is null. */
export interface FlatDocument {
  readonly pairs: Pair[];
  readonly nulls: string[];
  /** See `Source.blanks`. */
  readonly blanks?: string[];
  /** See `Layer.paths`. */
  readonly paths?: Map<string, string>;
  /** Tells the user how ambiguous input was interpreted. */
  readonly notes?: readonly string[];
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
export function flatten(document: unknown, lines: DocumentLines): FlatDocument {
  const members = document === null ? [] : membersOf(document, 0);
  if (members === null) throw badLine(lines.first, "the top level must be a mapping of names to values");
  let bytes = 0;
  visitLeaves(members, nesting, ({ key, value }) => {
    bytes += key.length + (typeof value === "string" ? value.length : 0);
    checkExpandedBytes(bytes);
  });
  const paths = new Map<string, string>();
  const blanks: string[] = [];
  const result: FlatDocument = { pairs: [], nulls: [], blanks, paths };
  const seen = new Set<string>();
  visitLeaves(members, nesting, (leaf) => {
    const { key, value } = leaf;
    if (seen.has(key)) throw badLine(lines.lineOf(key), `two entries give the key ${JSON.stringify(key)}`);
    seen.add(key);
    addPath(paths, leaf);
    if (value === blank) blanks.push(key);
    if (value === null || value === blank) result.nulls.push(key);
    else {
      const pair = locatedPair(leafFields(key, value), () => lines.lineOf(key));
      if (membersOf(value, 0) !== null) result.pairs.push({ ...pair, isEmptyMapping: true });
      else result.pairs.push(hasBlank(value, 0) ? { ...pair, isBlank: true } : pair);
    }
  });
  return result;
}

const nesting: Nesting = { prefix: "", membersOf: ({ value, depth }) => membersOf(value, depth) };

function hasBlank(value: unknown, depth: number): boolean {
  const members = membersOf(value, depth)?.map(([, member]) => member) ?? value;
  return Array.isArray(members) ? members.some((member) => hasBlank(member, depth + 1)) : value === blank;
}

function leafFields(key: string, value: unknown): Readonly<Record<string, unknown>> {
  return value instanceof Uint8Array ? { key, value_b64: value.toBase64() } : { key, value: valueText(value) };
}

/** A pair whose line is looked up only for an error. Throws USAGE. */
export function locatedPair(fields: Readonly<Record<string, unknown>>, findLine: () => number): Pair {
  return unlessFailed(() => pairOf(fields, 0)) ?? pairOf(fields, findLine()); // fails again, with the line
}

/** A string or literal as it is, anything else as JSON. */
export function valueText(value: unknown): string {
  if (typeof value === "string") return value;
  return value instanceof Literal ? value.text : jsonOf(value, 0);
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

function jsonOf(value: unknown, depth: number): string {
  const members = membersOf(value, depth);
  if (members !== null)
    return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${jsonOf(member, depth + 1)}`).join(",")}}`;
  if (Array.isArray(value)) return `[${value.map((element) => jsonOf(element, depth + 1)).join(",")}]`;
  if (value instanceof Uint8Array) throw badDocument("a list cannot hold binary data");
  if (!(value instanceof Literal)) return JSON.stringify(value === blank ? null : value);
  if (/^(?:true|false)$/i.test(value.text)) return value.text.toLowerCase();
  return /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(value.text) ? value.text : JSON.stringify(value.text);
}
