/**
 * Keeps the parts of a stored JSON value that the function of an update never saw: the members that a schema has dropped,
 * and the digits that a number cannot hold. It does not guess which element of a list a changed element came from.
 */
import { isRecord } from "../../lib/text/json.ts";

/** One position of a value. */
interface Versions {
  /** From {@link parseExactly}. */
  readonly stored: unknown;
  /** What the function received. */
  readonly seen: unknown;
  /** What the function returned, as JSON values. */
  readonly next: unknown;
}

/** The JSON text `next`, with the unseen parts of `stored`. Throws TypeError if a changed element of a list may have some. */
export function withUnseen({
  stored,
  seen,
  next,
}: {
  readonly stored: string;
  readonly seen: unknown;
  readonly next: string;
}): string {
  return JSON.stringify(merged({ stored: parseExactly(stored), seen, next: JSON.parse(next) }, []));
}

/** A text that is the same for two equal outputs of a schema, whatever the order of their members. */
export function comparableText(value: unknown): string | undefined {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === "bigint") return `${part}n`;
    if (part instanceof Map || part instanceof Set) return Array.from<unknown>(part);
    return isRecord(part) ? Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1))) : part;
  });
}

/** A stored number that JavaScript would write with other digits. */
class SpelledNumber {
  constructor(
    readonly value: number,
    readonly text: string,
  ) {}

  toJSON(): unknown {
    return JSON.rawJSON(this.text);
  }
}

function parseExactly(text: string): unknown {
  return JSON.parse(text, (_, value: unknown, { source = "" }: { source?: string }) =>
    typeof value === "number" && source !== String(value) ? new SpelledNumber(value, source) : value,
  );
}

function merged({ stored, seen, next }: Versions, path: readonly string[]): unknown {
  if (stored instanceof SpelledNumber) return next === stored.value ? stored : next;
  if (Array.isArray(stored) && Array.isArray(next)) return mergedList(stored, seen, next, path);
  if (!isRecord(stored) || !isRecord(next)) return next;
  const written = Object.entries(next).map(([name, member]) => [
    name,
    merged({ stored: memberOf(stored, name), seen: memberOf(seen, name), next: member }, [...path, name]),
  ]);
  const dropped = Object.entries(stored).filter(
    ([name]) => !Object.hasOwn(next, name) && memberOf(seen, name) === undefined,
  );
  return Object.fromEntries([...written, ...dropped]);
}

/** An element may have moved, so only an equal element is taken for the same one. */
function mergedList(stored: readonly unknown[], seen: unknown, next: readonly unknown[], path: readonly string[]) {
  const elements = stored.map((element, at) => ({ stored: element, seen: memberOf(seen, String(at)) }));
  const byText = Map.groupBy(elements, (element) => comparableText(element.seen));
  const taken = new Map<string | undefined, number>();
  const list = next.map((element, at) => {
    const text = comparableText(element);
    const count = taken.get(text) ?? 0;
    taken.set(text, count + 1);
    const same = byText.get(text)?.[count];
    return same === undefined ? element : merged({ ...same, next: element }, [...path, String(at)]);
  });
  const hasNew = taken.entries().some(([text, count]) => count > (byText.get(text)?.length ?? 0));
  // An element that is gone was deleted, unless it may have become a new one, or has a twin that remains.
  for (const [text, twins] of byText) {
    const count = taken.get(text) ?? 0;
    if (count >= twins.length || (count === 0 && !hasNew) || !twins.some(hasUnseen)) continue;
    const where = path.length === 0 ? "" : `${path.join(".")}: `;
    const loss = "its fields outside the schema, or the digits of an integer beyond 2^53";
    throw new TypeError(`${where}the update changes an element of a list, which would lose ${loss}`);
  }
  return list;
}

function hasUnseen({ stored, seen }: Omit<Versions, "next">): boolean {
  if (stored instanceof SpelledNumber) return /^-?\d+$/.test(stored.text) && !Number.isSafeInteger(stored.value);
  if (typeof stored !== "object" || stored === null || typeof seen !== "object") return false;
  return Object.entries(stored).some(([name, member]) => {
    const seenMember = memberOf(seen, name);
    return seenMember === undefined || hasUnseen({ stored: member, seen: seenMember });
  });
}

function memberOf(value: unknown, name: string): unknown {
  return typeof value === "object" && value !== null && Object.hasOwn(value, name)
    ? Reflect.get(value, name)
    : undefined;
}
