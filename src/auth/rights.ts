/** A user's permissions on the keys of one space: the union of the user's roles, indexed for fast checks. */
import type { KeyRange, Right } from "../wire/mod.ts";
import { KeyRanges } from "./key_ranges.ts";

const allKeys: KeyRange = { start: new Uint8Array(0), end: null };

export class Rights {
  /** The permissions of the role root. */
  static readonly all = new Rights([{ ...allKeys, access: "readwrite", space: "" }], true);

  /** All keys, and nothing else. */
  static readonly onAllKeys = new Rights([{ ...allKeys, access: "readwrite", space: "" }]);

  /** The permissions of a user without a role. */
  static readonly none = new Rights([]);

  private readonly readable: KeyRanges;
  private readonly writable: KeyRanges;
  /** Whether all keys are readable, so that no key needs a check. */
  readonly mayReadAll: boolean;
  readonly mayWriteAll: boolean;

  /** From single permissions, or as the union of `roles`, whose indexes are then shared. */
  constructor(
    granted: readonly Right[] | { readonly roles: readonly Rights[] },
    /** Whether the user may also run operations that do not concern keys. */
    readonly isRoot = false,
  ) {
    if ("roles" in granted) {
      this.readable = KeyRanges.union(granted.roles.map(({ readable }) => readable));
      this.writable = KeyRanges.union(granted.roles.map(({ writable }) => writable));
    } else {
      this.readable = KeyRanges.of(granted.filter(({ access }) => access !== "write"));
      this.writable = granted.every(({ access }) => access === "readwrite")
        ? this.readable
        : KeyRanges.of(granted.filter(({ access }) => access !== "read"));
    }
    this.mayReadAll = this.readable.hasRange(allKeys);
    this.mayWriteAll = this.writable.hasRange(allKeys);
  }

  /** The key is `bytes` from `start` up to `end`. */
  mayReadKey(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
    return this.mayReadAll || this.readable.hasKey(bytes, start, end);
  }

  mayWriteKey(bytes: Uint8Array, start = 0, end = bytes.length): boolean {
    return this.mayWriteAll || this.writable.hasKey(bytes, start, end);
  }

  /** A readable range that contains `key`, or else the next one. */
  readableFrom(key: Uint8Array): KeyRange | null {
    return this.readable.rangeFrom(key);
  }

  /** A writable range that contains `key`, or else the next one. */
  writableFrom(key: Uint8Array): KeyRange | null {
    return this.writable.rangeFrom(key);
  }

  mayRead(range: KeyRange): boolean {
    return this.mayReadAll || this.readable.hasRange(range);
  }

  mayWrite(range: KeyRange): boolean {
    return this.mayWriteAll || this.writable.hasRange(range);
  }
}
