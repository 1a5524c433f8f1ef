/** Runtime checks of the library's arguments, for callers in JavaScript and for values that TypeScript cannot see. */
import { intendedOption } from "../lib/messages/misspelling.ts";
import { readClientEndpoint } from "../api/endpoints.ts";
import { isSpaceName, spaceNameRule } from "../lib/cluster/space_name.ts";
import type { PutCommand } from "../wire/mod.ts";
import { invalidCall } from "./outcomes.ts";

/** A `typeof` name, "array", "signal", a list of allowed strings, or "checked" for a value that its consumer checks. */
export type FieldType =
  | "boolean"
  | "number"
  | "string"
  | "function"
  | "object"
  | "array"
  | "signal"
  | "checked"
  | readonly string[];
export type Shape = Readonly<Record<string, FieldType>>;

/** How to treat the fields that a shape lacks. */
export interface OtherFields {
  /** Whether such a field must be rejected, because ignoring it would change more than intended. */
  readonly isRestriction?: (name: string, value: unknown) => boolean;
  /** Its keys are the names that have a meaning elsewhere, and are therefore no misspellings. */
  readonly otherNames?: object;
}

/** For objects that have no room for a program's own fields. */
export const noOtherFields: OtherFields = { isRestriction: () => true };

/** Objects that programs pass by mistake, and whose fields all look unset. */
const notOptions = /^(AbortSignal|Promise|Map|Set|Date|RegExp|URL|.*Array|ArrayBuffer)$/;

/**
 * Throws INVALID_REQUEST unless `value` is an object whose fields in `shape` have the right types. Other fields belong to
 * the program or to another call, and are ignored unless they are misspellings or restrictions. `what` names the object in
 * the message.
 */
export function checkFields(value: unknown, shape: Shape, what: string, others: OtherFields = {}): void {
  if (typeof value !== "object" || value === null) throw wrongType(what, "an object", value);
  if (value.constructor !== Object && notOptions.test(typeName(value))) throw wrongType(what, "an object", value);
  const fields = value as Readonly<Record<string, unknown>>;
  for (const name in fields) {
    const type = Object.hasOwn(shape, name) ? shape[name] : undefined;
    if (type === undefined) {
      checkUnknownField(name, fields, shape, what, others);
      continue;
    }
    const field = fields[name];
    if (field === undefined || hasType(field, type)) continue;
    if (typeof type !== "string") throw invalidCall(`Invalid ${what}: ${name} must be one of ${type.join(", ")}`);
    const expected = type === "signal" ? "an AbortSignal" : `of type ${type}`;
    throw invalidCall(`Invalid ${what}: ${name} must be ${expected}, got ${typeName(field)}`);
  }
}

export function hasType(value: unknown, type: FieldType): boolean {
  if (typeof type !== "string") return type.some((word) => word === value);
  if (type === "checked") return true;
  if (type === "signal")
    return value === null || typeof (value as Partial<AbortSignal>).addEventListener === "function";
  return type === "array" ? Array.isArray(value) : typeof value === type;
}

export function unknownFieldError(what: string, name: string, reason: string): Error {
  return invalidCall(`Invalid ${what}: unknown field ${JSON.stringify(name)}; ${reason}`);
}

/** The mod revision that a key must have; 0: it must not exist; null: no condition. */
export function revisionOf({
  ifAbsent,
  ifRevision,
}: {
  readonly ifAbsent?: boolean;
  readonly ifRevision?: number | undefined;
}): number | null {
  if (ifRevision === undefined) return ifAbsent === true ? 0 : null;
  if (ifAbsent === true) throw invalidCall("Cannot write: ifAbsent and ifRevision are mutually exclusive");
  if (Number.isSafeInteger(ifRevision) && ifRevision > 0) return ifRevision;
  throw invalidCall(`Cannot write: ifRevision is ${ifRevision}, not a revision`);
}

/** The lease fields of a put command. */
export function leaseFieldsOf({
  lease,
  ttlMs,
}: {
  readonly lease?: number | undefined;
  readonly ttlMs?: number | undefined;
}): Pick<PutCommand, "lease" | "ttlMs"> {
  if (lease === undefined) return ttlMs === undefined ? {} : { ttlMs };
  if (ttlMs !== undefined) throw invalidCall("Cannot put: lease and ttlMs are mutually exclusive");
  if (Number.isSafeInteger(lease) && lease > 0) return { lease };
  throw invalidCall(`Cannot put: lease is ${lease}, not the id of a lease`);
}

/** Null if no revision is given. */
export function checkedRevision(revision: number | undefined): number | null {
  if (revision === undefined) return null;
  if (Number.isSafeInteger(revision) && revision > 0) return revision;
  throw invalidCall(`Cannot read at revision ${revision}: a revision must be a positive integer`);
}

/** Null if no limit is given. */
export function checkedLimit(limit: number | undefined): number | null {
  if (limit === undefined) return null;
  if (Number.isSafeInteger(limit) && limit > 0) return limit;
  throw invalidCall(`Cannot read: the limit is ${limit}, not a positive integer`);
}

/** Null for the default space. */
export function checkedSpace(space: string | undefined): string | null {
  if (space === undefined || isSpaceName(space)) return space ?? null;
  throw invalidCall(`Invalid space: ${spaceNameRule}`);
}

/** Any positive number of milliseconds, also `Infinity`. */
export function checkedTimeout(timeoutMs: number): number {
  if (timeoutMs > 0) return timeoutMs;
  throw invalidCall(`Cannot wait for ${timeoutMs} ms: the timeout must be positive`);
}

/** The endpoint as `host:port`, with the path of a reverse proxy if it has one. */
export function endpointOf(text: string): string {
  if (typeof text !== "string") throw wrongType("endpoint", "a string", text);
  const result = readClientEndpoint(text);
  if (result.ok) return result.endpoint;
  const detail = result.reason === null ? "" : `: ${result.reason}`;
  throw invalidCall(`Cannot connect: an endpoint is not host:port${detail}`);
}

/** The one field of `names` that `value` has. Throws INVALID_REQUEST if it has none or several. */
export function onlyField<Name extends string>(value: object, names: readonly Name[], what: string): Name {
  const [name, ...others] = names.filter((each) => each in value);
  if (name !== undefined && others.length === 0) return name;
  throw invalidCall(`Invalid ${what}: expected exactly one of ${names.join(", ")}`);
}

/** The error for an argument of the wrong type. */
export function wrongType(what: string, expected: string, value: unknown): Error {
  return invalidCall(`Invalid ${what}: expected ${expected}, got ${typeName(value)}`);
}

/** The unknown names that are known to be no misspelling for a shape, because the test is too slow for every call. */
const unrelatedNames = new WeakMap<Shape, Set<string>>();
const unrelatedNamesMax = 256;

function checkUnknownField(
  name: string,
  fields: Readonly<Record<string, unknown>>,
  shape: Shape,
  what: string,
  { isRestriction, otherNames = {} }: OtherFields,
): void {
  const isRejected = isRestriction?.(name, fields[name]) === true;
  const unrelated = unrelatedNames.get(shape) ?? new Set();
  if (!isRejected && unrelated.has(name)) return;
  const known = Object.keys(shape);
  const isOfOtherCall = Object.hasOwn(otherNames, name);
  const intended = isOfOtherCall ? null : intendedOption(name, fields, known);
  if (intended !== null || isRejected) {
    const hint = intended === null ? `expected ${known.join(", ")}` : `did you mean ${intended}?`;
    throw unknownFieldError(what, name, hint);
  }
  if (unrelated.size < unrelatedNamesMax && (isOfOtherCall || intendedOption(name, {}, known) === null))
    unrelatedNames.set(shape, unrelated.add(name));
}

/** Unlike `typeof`, distinguishes null, arrays, promises and other built-in classes from plain objects. */
export function typeName(value: unknown): string {
  if (typeof value !== "object") return typeof value;
  if (value === null) return "null";
  const tag = Object.prototype.toString.call(value);
  return tag === "[object Object]" ? "object" : tag.slice(8, -1);
}
