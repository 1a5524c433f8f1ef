/** A user's permissions on the keys of one space: the union of the user's roles, indexed for fast checks. */
import type { KeyRange, Right } from "../wire/mod.ts";

/** Sorted ranges that neither overlap nor touch. */
type Ranges = readonly KeyRange[];

const everything: KeyRange = { start: new Uint8Array(0), end: null };

export class Rights {
  /** The permissions of the role root. */
  static readonly all = new Rights([{ ...everything, access: "readwrite", space: "" }], true);

  /** The permissions of a user without a role. */
  static readonly none = new Rights([]);

  private readonly readable: Ranges;
  private readonly writable: Ranges;
  /** Whether all keys are readable, so that no key needs a check. */
  readonly mayReadAll: boolean;
  readonly mayWriteAll: boolean;

  constructor(
    rights: readonly Right[],
    /** Whether the user may also run operations that do not concern keys. */
    readonly isRoot = false,
  ) {
    this.readable = merged(rights.filter(({ access }) => access !== "write"));
    this.writable = merged(rights.filter(({ access }) => access !== "read"));
    this.mayReadAll = isWhole(this.readable);
    this.mayWriteAll = isWhole(this.writable);
  }

  /** The key is `bytes` from `start` up to `end`. */
  mayReadKey(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
    return this.mayReadAll || holdsKey(this.readable, bytes, start, end);
  }

  mayWriteKey(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
    return this.mayWriteAll || holdsKey(this.writable, bytes, start, end);
  }

  mayRead(range: KeyRange): boolean {
    return this.mayReadAll || holdsRange(this.readable, range);
  }

  mayWrite(range: KeyRange): boolean {
    return this.mayWriteAll || holdsRange(this.writable, range);
  }
}

function isWhole([first]: Ranges): boolean {
  return first?.start.length === 0 && first.end === null;
}

function merged(ranges: readonly KeyRange[]): Ranges {
  const merging: { start: Uint8Array; end: Uint8Array | null }[] = [];
  const ordered = ranges.filter((range) => !isEmpty(range)).sort((a, b) => compare(a.start, b.start));
  for (const { start, end } of ordered) {
    const last = merging.at(-1);
    if (last !== undefined && (last.end === null || compare(start, last.end) <= 0)) {
      if (last.end !== null && (end === null || compare(end, last.end) > 0)) last.end = end;
    } else merging.push({ start, end });
  }
  return merging;
}

function holdsKey(ranges: Ranges, bytes: Uint8Array, start: number, end: number): boolean {
  for (const range of ranges) {
    if (compare(range.start, bytes, start, end) > 0) return false; // and so do all that follow
    if (range.end === null || compare(range.end, bytes, start, end) > 0) return true;
  }
  return false;
}

function holdsRange(ranges: Ranges, wanted: KeyRange): boolean {
  if (isEmpty(wanted)) return true; // it names no key
  const end = wanted.end?.length === 0 ? null : wanted.end;
  return ranges.some(
    (range) =>
      compare(range.start, wanted.start) <= 0 && (range.end === null || (end !== null && compare(range.end, end) >= 0)),
  );
}

function isEmpty({ start, end }: KeyRange): boolean {
  return end !== null && end.length > 0 && compare(start, end) >= 0;
}

/** Compares `a` bytewise with `bytes` from `start` up to `end`. */
function compare(a: Uint8Array, bytes: Uint8Array, start = 0, end = bytes.length): number {
  const length = Math.min(a.length, end - start);
  for (let i = 0; i < length; i++) {
    const difference = (a[i] ?? 0) - (bytes[start + i] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - (end - start);
}
