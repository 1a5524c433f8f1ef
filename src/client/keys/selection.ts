/** Key ranges in calls of the client library. */
import { widePrefixProblem } from "../../api/wide_prefix.ts";
import { prefixEnd, successor } from "../../lib/bytes/key_order.ts";
import type { KeyRange } from "../../wire/mod.ts";
import { bytesOf, type Bytes } from "./key_value.ts";
import { checkFields, noOtherFields, unknownFieldError } from "../arguments.ts";
import { invalidCall } from "../outcomes.ts";

/** The keys with a prefix, or the keys with `start` ≤ key < `end`; `{}` is every key. */
export type Selection =
  | { readonly prefix: Bytes; readonly start?: undefined; readonly end?: undefined }
  | { readonly start?: Bytes; readonly end?: Bytes; readonly prefix?: undefined };

/** An option of the calls that delete or replace the keys of a prefix. */
export interface PrefixOptions {
  /** Accepts the empty prefix, and a prefix such as `app` that lacks a final separator and so also covers `app2/a`. */
  readonly allowAnyPrefix?: boolean | undefined;
}

const shape = { prefix: "checked", start: "checked", end: "checked" } as const;

const watchShape = { ...shape, key: "checked" } as const;

/** The range of a selection, in which unset fields do not restrict. Throws INVALID_REQUEST if it is malformed. */
export function rangeOf(selection: Selection): KeyRange {
  checkFields(selection, shape, "selection", {
    isRestriction: (name) =>
      name === "search" || (name === "key" && !Object.keys(shape).some((own) => own in selection)),
  });

  const { prefix, start, end }: { readonly [Field in keyof typeof shape]?: Bytes | undefined } = selection;
  const hasBounds = start !== undefined || end !== undefined;
  if (prefix !== undefined) {
    if (hasBounds) throw invalidCall("Invalid selection: prefix cannot be combined with start or end");
    const first = bytesOf(prefix, "prefix");
    return { start: first, end: prefixEnd(first) };
  }
  return { start: bytesOf(start ?? "", "start"), end: end === undefined ? null : bytesOf(end, "end") };
}

/** Like {@link rangeOf}, but an unknown, unset or empty field is an error too: it would widen the range that is deleted. */
export function rangeToDelete(selection: Selection, options: PrefixOptions): KeyRange {
  checkFields(selection, shape, "selection", noOtherFields);
  const range = rangeOf(selection);
  if (selection.prefix !== undefined) {
    checkPrefix("delete", range.start, options);
    return range;
  }
  if ("prefix" in selection && selection.start === undefined && selection.end === undefined)
    throw invalidCall("Invalid selection: prefix is undefined");
  for (const [name, bound] of Object.entries(selection))
    if (name !== "prefix" && bytesOf(bound as Bytes, name).length === 0)
      throw invalidCall(`Invalid selection: ${name} is empty; omit it for an open range`);
  return range;
}

/** Throws INVALID_REQUEST for a prefix that covers more keys than it seems to, unless the options accept it. */
export function checkPrefix(action: string, prefix: Uint8Array, { allowAnyPrefix }: PrefixOptions): void {
  const problem = allowAnyPrefix === true ? null : widePrefixProblem(prefix);
  if (problem !== null)
    throw invalidCall(`Cannot ${action}: ${problem}, so it covers other keys; the option allowAnyPrefix accepts that`);
}

/** The range of a watch, which may also name a single key. */
export function rangeToWatch(selection: Selection | { readonly key: Bytes }): KeyRange {
  checkFields(selection, watchShape, "selection");
  if (!("key" in selection)) return rangeOf(selection);
  const { key, prefix, start: first, end } = selection as Partial<Record<keyof typeof watchShape, Bytes>>;
  if ([prefix, first, end].some((bound) => bound !== undefined)) {
    if (key === undefined) return rangeOf(selection as Selection);
    throw invalidCall("Invalid selection: key cannot be combined with prefix, start or end");
  }
  const start = bytesOf(selection.key);
  return { start, end: successor(start) };
}

/** Throws INVALID_REQUEST if the options of a range delete hold a bound that its selection lacks. */
export function rejectMisplacedSelection(selection: Selection, options: object): void {
  const [given, fields] = [selection, options] as Readonly<Record<string, unknown>>[];
  const isEverything = Object.keys(selection).length === 0;
  const misplaced = ["key", "prefix", "start", "end"].find((name) => {
    if (isEverything) return name in options;
    const value = fields?.[name];
    return name !== "key" && (typeof value === "string" || value instanceof Uint8Array) && value !== given?.[name];
  });
  if (misplaced !== undefined)
    throw unknownFieldError("deleteRange options", misplaced, "the selection is the first argument");
}
