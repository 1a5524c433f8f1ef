/**
 * Keeps the parts of a stored JSON value that the function of an update cannot see: the members that a schema has dropped, and
 * the digits that a number cannot hold. The function may move anything, so neither is restored by its position.
 */
import { isRecord } from "../../lib/text/json.ts";

export class Unseen {
  /**
   * The input of the function. If the schema has dropped members, each object has a symbol of its own that stands for them. A
   * move or a spread takes the symbol along exactly as it would take the members.
   */
  readonly value: unknown;
  private readonly dropped = new Map<symbol, readonly (readonly [string, unknown])[]>();
  /** The stored spellings of each number other than a safe integer. */
  private readonly spellings = new Map<number, Set<string>>();
  /** Whether the schema has changed a part with something unseen, so that the part cannot be matched with the stored one. */
  private isUntraceable = false;

  /** `seen` is the output of the schema for the text `stored`. */
  constructor(stored: string, seen: unknown) {
    const exact: unknown = JSON.parse(stored, (_, value: unknown, { source = "" }: { source?: string }) => {
      if (typeof value !== "number") return value;
      if (!Number.isSafeInteger(value)) this.spellings.getOrInsert(value, new Set()).add(source);
      return JSON.rawJSON(source);
    });
    const { value } = this.marked(exact, seen, true);
    if (this.dropped.values().every((members) => members.length === 0)) this.dropped.clear();
    this.value = this.dropped.size === 0 ? seen : value;
  }

  /** The JSON text of the function's result, with the unseen parts. Throws TypeError if one of them might be lost. */
  textOf(result: unknown): string {
    if (this.isUntraceable)
      throw new TypeError("the schema transforms a part that has fields outside the schema, or a rounded number");
    if (this.dropped.size > 0) this.rejectRebuilt(result);
    return JSON.stringify(result, (_, part: unknown) => {
      if (typeof part === "number") return this.spelled(part);
      if (!isRecord(part)) return part;
      const members = Object.getOwnPropertySymbols(part).flatMap((mark) => this.dropped.get(mark) ?? []);
      if (members.length === 0) return part;
      return Object.fromEntries([...Object.entries(part), ...members.filter(([name]) => !Object.hasOwn(part, name))]);
    });
  }

  /** A copy of `seen` with the symbols. `isSame`: the schema has only dropped and added members. */
  private marked(stored: unknown, seen: unknown, isRoot = false): { value: unknown; isSame: boolean } {
    if (JSON.isRawJSON(stored)) {
      const number = Number(stored.rawJSON);
      this.isUntraceable ||= seen !== number && mayBeRounded(number, stored.rawJSON) && stored.rawJSON !== `${number}`;
      return { value: seen, isSame: seen === number };
    }
    if (Array.isArray(stored) && Array.isArray(seen)) {
      const parts = seen.map((element, at) => this.marked(stored[at], element));
      const isSame = stored.length === seen.length && parts.every((part) => part.isSame);
      return { value: parts.map((part) => part.value), isSame };
    }
    if (!isRecord(seen) || (stored !== undefined && !isRecord(stored)))
      return { value: seen, isSame: stored === undefined || comparableText(seen) === comparableText(stored) };
    const members = new Map(Object.entries(stored ?? {}));
    const parts = Object.entries(seen).map(([name, one]) => ({ name, ...this.marked(members.get(name), one) }));
    const dropped = [...members].filter(([name]) => !Object.hasOwn(seen, name));
    const isSame = parts.every((part) => part.isSame);
    const isPlain = [Object.prototype, null].includes(Object.getPrototypeOf(seen) as object | null);
    this.isUntraceable ||= dropped.length > 0 && !(isPlain && (isSame || isRoot));
    const mark = Symbol("unseen fields");
    this.dropped.set(mark, dropped);
    if (!isPlain) return { value: seen, isSame };
    return { value: { ...Object.fromEntries(parts.map(({ name, value }) => [name, value])), [mark]: true }, isSame };
  }

  /** An object that the result lacks was deleted, unless the result has an object without a symbol, which may be its copy. */
  private rejectRebuilt(result: unknown): void {
    const absent = new Map(this.dropped);
    let newObjects = 0;
    JSON.stringify(result, (_, part: unknown) => {
      if (!isRecord(part)) return part;
      const marks = Object.getOwnPropertySymbols(part).filter((mark) => this.dropped.has(mark));
      for (const mark of marks) absent.delete(mark);
      if (marks.length === 0) newObjects++;
      return part;
    });
    if (newObjects > 0 && absent.values().some((members) => members.length > 0))
      throw new TypeError(
        "the update may replace an object that has fields outside the schema; copy objects with { ...object }, or let the schema pass unknown fields",
      );
  }

  private spelled(number: number): unknown {
    const spellings = this.spellings.get(number);
    const long = spellings?.values().find((spelling) => mayBeRounded(number, spelling));
    if (long === undefined) return number;
    if (spellings?.size === 1) return JSON.rawJSON(long);
    throw new TypeError("two stored numbers differ only in digits that JavaScript cannot hold");
  }
}

/** A text that is the same for two equal outputs of a schema, whatever the order of their members. */
export function comparableText(value: unknown): string | undefined {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "bigint") return `${part}n`;
    if (part instanceof Map || part instanceof Set) return Array.from<unknown>(part);
    if (!isRecord(part) || JSON.isRawJSON(part)) return part;
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/** A double holds every integer below 2^53, and 15 digits of any other number. */
function mayBeRounded(value: number, spelling: string): boolean {
  return !Number.isSafeInteger(value) && spelling.replaceAll(/e.*|\D/gi, "").length > 15;
}
