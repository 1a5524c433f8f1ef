/**
 * Processes long lists and large responses in slices, so that the event loop keeps serving peers and other clients.
 * Slices are sized by weight: 1 for each object or list item, and 1 for each 512 bytes. All requests share one budget.
 */
import { SharedBudget } from "../lib/time_budget.ts";

/** The weight of a slice, unless a single item is heavier. */
const sliceWeightMax = 512;
/** The budget does not time the work before its start. A step of this weight takes about a whole budget. */
const turnWeight = 4096;
const bytesPerWeight = 512;
const comparisonsPerWeight = 8;

const budget = new SharedBudget();
let untimedWeight = 0;

/** Counts work, and reads the clock about once for each slice. Resolves in the next turn if the budget is spent. */
export async function spend(weight: number): Promise<void> {
  if ((untimedWeight += weight) < sliceWeightMax / 2) return;
  untimedWeight = 0;
  if (budget.isSpent() || weight >= turnWeight) await budget.renewal;
}

/** Whether `value` is too large for one slice. */
export function isHeavy(value: unknown): boolean {
  return weightOf(value) > sliceWeightMax;
}

/** The count of an object or list stops above the weight of a slice. */
export function weightOf(value: unknown): number {
  if (typeof value === "string" || value instanceof Uint8Array) return value.length / bytesPerWeight;
  if (typeof value !== "object" || value === null) return 0;
  if (Array.isArray(value) && value.length > sliceWeightMax) return value.length;
  let weight = Array.isArray(value) ? value.length : 1;
  for (const part of Object.values(value)) if ((weight += weightOf(part)) > sliceWeightMax) break;
  return weight;
}

/** Consecutive parts of `items`. A heavy item gets a slice of its own. */
export async function* slicesOf<T>(items: readonly T[]): AsyncGenerator<readonly T[]> {
  for (let start = 0, end = 0; start < items.length; start = end) {
    let weight = 0;
    for (; end < items.length; end++) {
      const added = Math.max(1, weightOf(items[end]));
      if (end > start && weight + added > sliceWeightMax) break;
      weight += added;
    }
    await spend(weight);
    yield items.slice(start, end);
  }
}

export async function mapInSlices<T, U>(items: readonly T[], convert: (item: T) => U): Promise<U[]> {
  const converted: U[] = [];
  for await (const slice of slicesOf(items)) for (const item of slice) converted.push(convert(item));
  return converted;
}

export async function filterInSlices<T>(items: readonly T[], predicate: (item: T) => boolean): Promise<T[]> {
  const matching: T[] = [];
  for await (const slice of slicesOf(items)) for (const item of slice) if (predicate(item)) matching.push(item);
  return matching;
}

/** A stable merge sort. */
export async function sortInSlices<T>(items: readonly T[], compare: (a: T, b: T) => number): Promise<T[]> {
  if (items.length <= sliceWeightMax) {
    await spend(items.length);
    return items.toSorted(compare);
  }
  const half = items.length >>> 1;
  const left = await sortInSlices(items.slice(0, half), compare);
  const right = await sortInSlices(items.slice(half), compare);
  const merged: T[] = [];
  let [l, r] = [0, 0];
  while (l < left.length && r < right.length) {
    merged.push(compare(left[l] as T, right[r] as T) <= 0 ? (left[l++] as T) : (right[r++] as T));
    if (merged.length % sliceWeightMax === 0) await spend(sliceWeightMax / comparisonsPerWeight);
  }
  return merged.concat(left.slice(l), right.slice(r));
}

export async function concatInSlices(parts: readonly Uint8Array[]): Promise<Uint8Array> {
  const whole = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for await (const slice of slicesOf(parts)) {
    for (const part of slice) {
      whole.set(part, at);
      at += part.length;
    }
  }
  return whole;
}

/** The text of `JSON.stringify` for plain objects, lists and scalars, followed by `end`. */
export async function jsonInSlices(value: unknown, end = ""): Promise<string | Uint8Array> {
  if (!isHeavy(value)) return JSON.stringify(value) + end;
  const parts: Uint8Array[] = [];
  await appendJson(value, (text) => parts.push(Buffer.from(text)));
  return concatInSlices([...parts, Buffer.from(end)]);
}

async function appendJson(value: unknown, append: (text: string) => void): Promise<void> {
  if (typeof value !== "object" || value === null || !isHeavy(value)) {
    await spend(weightOf(value));
    return append(JSON.stringify(value));
  }
  let separator = "";
  if (Array.isArray(value)) {
    append("[");
    for await (const slice of slicesOf<unknown>(value)) {
      append(separator);
      if (slice.length === 1) await appendJson(slice[0], append);
      else append(JSON.stringify(slice).slice(1, -1));
      separator = ",";
    }
    return append("]");
  }
  append("{");
  for (const [name, part] of Object.entries(value)) {
    if (part === undefined) continue;
    append(`${separator}${JSON.stringify(name)}:`);
    await appendJson(part, append);
    separator = ",";
  }
  append("}");
}
