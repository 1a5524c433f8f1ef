/**
 * Writes the parts of a JSON value that an update has not changed as they were stored. That keeps what its function cannot see:
 * the members that a schema has dropped or converted, and the digits that a number cannot hold. The function may move anything,
 * so an object is recognized by its identity, and never by its position.
 */
import { isRecord } from "../../lib/text/json.ts";

/** A part of the function's input. */
interface Origin {
  readonly path: string;
  /** The numbers are raw JSON. Undefined if the schema has added the part. */
  readonly stored: unknown;
  readonly value: unknown;
  readonly members: ReadonlyMap<string, Origin>;
  /** The {@link comparableText} of a value whose members are not tracked; otherwise null. */
  readonly text: string | undefined | null;
  /** The name of a stored member that the function cannot see. */
  readonly hidden: string | undefined;
}

/** The state of one conversion of a result. */
interface Draft {
  readonly restoresDropped: boolean;
  /** The objects with hidden members that the result has not contained so far. */
  readonly absent: Set<Origin>;
  readonly unchangedPaths: Set<string>;
  hasNewObject: boolean;
}

export class Unseen {
  /** The input of the function. If a copy would lose something, each object has a symbol, which a spread takes along. */
  readonly value: unknown;
  private readonly root: Origin;
  /** By the identity of an object, and by its symbol. */
  private readonly origins = new Map<unknown, Origin>();
  private readonly hiding: Origin[] = [];
  /** The stored spellings of each number other than a safe integer, for a number that the function moves on its own. */
  private readonly spellings = new Map<unknown, Set<string>>();
  private isLossy = false;

  /** `seen` is the output of the schema for the text `stored`. */
  constructor(stored: string, seen: unknown) {
    const exact: unknown = JSON.parse(stored, (_, value: unknown, { source = "" }: { source?: string }) => {
      if (typeof value !== "number") return value;
      if (!Number.isSafeInteger(value)) this.spellings.getOrInsert(value, new Set()).add(source);
      return JSON.rawJSON(source);
    });
    this.root = this.originOf(exact, seen, "", true);
    this.value = this.root.value;
    for (const origin of this.isLossy ? this.origins.values().toArray() : []) {
      if (origin.text !== null || !isRecord(origin.value)) continue;
      const mark = Symbol("stored form");
      this.origins.set(mark, origin);
      Object.assign(origin.value, { [mark]: true });
    }
  }

  /**
   * The function's result with its unchanged parts in their stored form, and the paths of those parts. Throws TypeError if a
   * hidden part might be lost.
   */
  restore(result: unknown, { restoresDropped = true } = {}): { json: unknown; unchangedPaths: ReadonlySet<string> } {
    const absent = new Set(this.hiding);
    const draft = { restoresDropped, absent, unchangedPaths: new Set<string>(), hasNewObject: false };
    const json = this.written(result, this.root, "", draft);
    // An absent object was deleted, unless the result has an untracked object, which may be its copy.
    const [lost] = absent;
    if (lost === undefined || !draft.hasNewObject) return { json, unchangedPaths: draft.unchangedPaths };
    const remedy = lost.text === null ? "copy its object with { ...object }" : "do not transform its object or list";
    throw new TypeError(
      `${pathTo(lost.path, lost.hidden ?? "")}: the schema hides this field, and the update may lose it; ${remedy}, let the schema pass the field, or replace the value with put`,
    );
  }

  private originOf(stored: unknown, seen: unknown, path: string, mayTrack: boolean): Origin {
    const isTracked = mayTrack && (Array.isArray(seen) ? isInOrder(stored, seen) : isPlain(seen, stored));
    const storedMembers = membersOf(stored);
    const members = new Map<string, Origin>();
    if (isTracked || storedMembers.size > 0)
      for (const [name, one] of membersOf(seen))
        members.set(name, this.originOf(storedMembers.get(name), one, pathTo(path, name), isTracked));
    const isHidden = (name: string): boolean =>
      !members.has(name) || (members.get(name)?.value === undefined && storedMembers.get(name) !== null);
    const hidden = isRecord(stored) && isRecord(seen) ? storedMembers.keys().find(isHidden) : undefined;
    const entries = Array.from(members, ([name, member]) => [name, member.value] as const);
    const copy = (): unknown => (Array.isArray(seen) ? entries.map(([, one]) => one) : Object.fromEntries(entries));
    const text = isTracked ? null : comparableText(seen);
    const origin = { path, stored, value: isTracked ? copy() : seen, members, text, hidden };
    if (hidden !== undefined) this.hiding.push(origin);
    this.isLossy ||= hidden !== undefined || (!isTracked && stored !== undefined && text !== comparableText(stored));
    if (mayTrack && typeof seen === "object" && seen !== null) this.origins.set(origin.value, origin);
    const spellings = JSON.isRawJSON(stored) ? this.spellings.get(Number(stored.rawJSON)) : undefined;
    if (spellings !== undefined && seen !== undefined && corresponds(stored, seen)) this.spellings.set(seen, spellings);
    return origin;
  }

  /** `previous` is the origin of the member that had this name, if the part belongs to a tracked object. */
  private written(part: unknown, previous: Origin | undefined, path: string, draft: Draft): unknown {
    const origin = this.origins.get(part) ?? previous;
    if (origin?.stored !== undefined && isUnchanged(part, origin)) {
      const found = [origin];
      for (const one of found) {
        draft.absent.delete(one);
        for (const member of one.members.values()) found.push(member);
      }
      draft.unchangedPaths.add(path);
      return origin.stored;
    }
    if (typeof part !== "object" || part === null) return this.spelled(part, path);
    if (Array.isArray(part)) return part.map((one, at) => this.written(one, undefined, pathTo(path, `${at}`), draft));
    if (Object.prototype.toString.call(part) !== "[object Object]" || JSON.isRawJSON(part)) return part;
    if ("toJSON" in part && typeof part.toJSON === "function")
      return this.written((part.toJSON as () => unknown)(), undefined, path, draft);
    return this.writtenObject(part, path, draft);
  }

  private writtenObject(object: object, path: string, draft: Draft): unknown {
    const marks = Object.getOwnPropertySymbols(object);
    const origins = (marks.length > 0 ? marks : [object])
      .flatMap((key) => this.origins.get(key) ?? [])
      .filter((origin) => origin.text === null);
    draft.hasNewObject ||= origins.length === 0;
    const members = new Map<string, unknown>();
    for (const origin of origins) {
      draft.absent.delete(origin);
      for (const [name, stored] of membersOf(origin.stored))
        if (Object.hasOwn(object, name) || (draft.restoresDropped && !origin.members.has(name)))
          members.set(name, stored);
    }
    for (const [name, one] of Object.entries(object)) {
      const previous = origins.findLast((origin) => origin.members.has(name))?.members.get(name);
      members.set(name, this.written(one, previous, pathTo(path, name), draft));
    }
    return Object.fromEntries(members);
  }

  private spelled(value: unknown, path: string): unknown {
    const spellings = this.spellings.get(value);
    const long = spellings?.values().find(mayBeRounded);
    if (long === undefined) return value;
    if (spellings?.size === 1) return JSON.rawJSON(long);
    throw new TypeError(
      `${path || "the value"}: several stored numbers round to this one, so its digits would be lost; leave its list or object unchanged, or store such numbers as strings`,
    );
  }
}

/** The path of the first part in which two outputs of a schema differ, other than the `ignored` parts; null if there is none. */
export function firstDifference(a: unknown, b: unknown, ignored: ReadonlySet<string>, path = ""): string | null {
  if (ignored.has(path) || comparableText(a) === comparableText(b)) return null;
  const [left, right] = [membersOf(a), membersOf(b)];
  if (left.size === 0 || right.size === 0) return path;
  for (const name of new Set([...left.keys(), ...right.keys()])) {
    const found = firstDifference(left.get(name), right.get(name), ignored, pathTo(path, name));
    if (found !== null) return found;
  }
  return null;
}

function isUnchanged(part: unknown, { value, members, text }: Origin): boolean {
  if (text !== null) return typeof part === typeof value && comparableText(part) === text;
  if (part !== value) return false;
  const now = membersOf(part);
  return (
    now.size === members.size &&
    members.entries().every(([name, one]) => now.has(name) && isUnchanged(now.get(name), one))
  );
}

function isPlain(seen: unknown, stored: unknown): boolean {
  if (!isRecord(seen) || (stored !== undefined && (!isRecord(stored) || JSON.isRawJSON(stored)))) return false;
  return [Object.prototype, null].includes(Object.getPrototypeOf(seen) as object | null);
}

/** False if the schema may have sorted or filtered the list. Another order changes at least two elements. */
function isInOrder(stored: unknown, seen: readonly unknown[]): boolean {
  if (!Array.isArray(stored)) return stored === undefined;
  return stored.length === seen.length && seen.filter((one, at) => !corresponds(stored[at], one)).length < 2;
}

/** Whether the schema has only dropped members, added members, and converted types. */
function corresponds(stored: unknown, seen: unknown): boolean {
  if (stored === undefined || seen === undefined) return true;
  const scalar = JSON.isRawJSON(stored) ? Number(stored.rawJSON) : stored;
  if (typeof scalar === "object" && scalar !== null) {
    const members = membersOf(seen);
    return membersOf(scalar)
      .entries()
      .every(([name, one]) => corresponds(one, members.get(name)));
  }
  if (seen instanceof Date) return seen.getTime() === new Date(scalar as string).getTime();
  if (typeof seen === "object" || typeof seen === typeof scalar) return seen === scalar;
  return Number(seen) === Number(scalar);
}

function membersOf(value: unknown): ReadonlyMap<string, unknown> {
  return typeof value !== "object" || value === null || JSON.isRawJSON(value)
    ? noMembers
    : new Map(Object.entries(value));
}

const noMembers: ReadonlyMap<string, unknown> = new Map();
const pathTo = (path: string, name: string): string => (path === "" ? name : `${path}.${name}`);

/** A text that is the same for two equal outputs of a schema, whatever the order of their members. */
function comparableText(value: unknown): string | undefined {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "bigint") return `${part}n`;
    if (typeof part === "number" && !Number.isFinite(part)) return `${part}`;
    if (part instanceof Map || part instanceof Set) return Array.from<unknown>(part);
    if (!isRecord(part) || JSON.isRawJSON(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/** A double holds 15 digits of any number. */
function mayBeRounded(spelling: string): boolean {
  return spelling.replaceAll(/e.*|\D/gi, "").length > 15;
}
