/** The versions that outlast compaction, by key and by revision. It holds their rows, and does not decide which are needed. */
import { assert } from "../../lib/assert.ts";
import { pageSize } from "../../lib/simulation.ts";
import type { KeyRange } from "../../wire/mod.ts";
import {
  type KeyNumber,
  type KeyTable,
  lowerBound,
  newOrderedKeys,
  noKey,
  noRow,
  type Row,
  upperBound,
  type Versions,
} from "../memory/mod.ts";
import { hashOfNumbers, type RecordHash, StateHash } from "../state_hash.ts";
import type { Views } from "../views/mod.ts";

/** The ordinal of a version that is kept only as the state before a later change, and of a tombstone that an erasure has spared. */
export const unlisted = -1;

/** What an image stores beside the version itself. */
export interface KeptRecord {
  readonly revision: number;
  /** The revision that has replaced it; Infinity if none has. */
  readonly end: number;
  /** The position of its change in its revision, or {@link unlisted}. */
  readonly ordinal: number;
  readonly second: number | null;
  /** Half of the hash of its row, unsigned; 0 without a row. */
  readonly checksum: number;
}

export interface KeptVersion extends KeptRecord {
  readonly key: KeyNumber;
  /** A value without a lease, or a tombstone. `noRow` stands for a value with a lease that has replaced a kept value. */
  readonly row: Row;
  end: number;
  /** Local to the node: counts the versions that were added before it. */
  readonly serial: number;
}

/** The kept versions at one moment, from the newest revision to the oldest. Their rows stay until it is closed. */
export interface KeptView {
  readonly count: number;
  readonly versions: IterableIterator<KeptVersion>;
  /** Idempotent. */
  readonly close: () => void;
}

/** The memory of a kept version in the indexes, besides its row. Bytes. */
const overheadBytes = 300;
/** The changes of a range with more versions are not sorted for a listing, but found among those of all ranges. */
const sortedVersionsMax = 20_000;

const noVersions: readonly KeptVersion[] = [];

export class KeptVersions {
  /** The keys and values of the versions that were replaced or deleted. */
  replacedBytes = 0;
  private count = 0;
  private nextSerial = 0;
  /** Oldest first. Invariant: no list is empty. */
  private readonly byKey = new Map<KeyNumber, KeptVersion[]>();
  private readonly keys = newOrderedKeys<KeyNumber>((a, b) => this.table.compare(a, b));
  private readonly inListingOrder = (a: KeptVersion, b: KeptVersion): number =>
    b.revision - a.revision || a.ordinal - b.ordinal || (a.ordinal === unlisted ? this.table.compare(a.key, b.key) : 0);
  private readonly byRevision = newOrderedKeys(this.inListingOrder);
  private readonly hash = new StateHash();
  private readonly openViews = new Set<{ readonly serialEnd: number; readonly removed: KeptVersion[] }>();

  constructor(
    private readonly table: KeyTable,
    private readonly versions: Versions,
    private readonly views: Pick<Views, "hold" | "release">,
  ) {}

  get size(): number {
    return this.count;
  }

  get indexBytes(): number {
    return overheadBytes * this.count;
  }

  get viewCount(): number {
    return this.openViews.size;
  }

  /** Oldest first. Valid until the next change. */
  of(key: KeyNumber): readonly KeptVersion[] {
    return this.byKey.get(key) ?? noVersions;
  }

  /** The position in {@link of} of the newest version up to `revision`; -1 if there is none. */
  positionAt(key: KeyNumber, revision: number): number {
    const list = this.of(key);
    let [low, high] = [0, list.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((list[middle]?.revision ?? 0) <= revision) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** The value or tombstone that `revision` shows, or `noRow`. */
  rowAt(key: KeyNumber, revision: number): Row {
    const version = this.of(key)[this.positionAt(key, revision)];
    return version !== undefined && version.end > revision ? version.row : noRow;
  }

  /** The newest value or tombstone up to `revision`, even if it was replaced by then; `noRow` if there is none. */
  rowUpTo(key: KeyNumber, revision: number): Row {
    const list = this.of(key);
    let at = this.positionAt(key, revision);
    while (list[at]?.row === noRow) at--;
    return list[at]?.row ?? noRow;
  }

  isValue({ row }: KeptVersion): boolean {
    return !this.versions.isTombstone(row);
  }

  /** The keys of a range in order. Nothing may change, nor may other bounds be set, during the iteration. */
  *keysIn(range: KeyRange): Generator<KeyNumber, void, void> {
    const { table } = this;
    table.setBounds(range);
    for (const key of this.keys.from(lowerBound)) {
      if (range.end !== null && table.compare(key, upperBound) >= 0) return;
      yield key;
    }
  }

  /** The versions from a position on, in the order of a listing. Nothing may change during the iteration. */
  from(position: Pick<KeptVersion, "revision" | "ordinal">): IterableIterator<KeptVersion> {
    return this.byRevision.from(probeAt(position));
  }

  /** Like {@link from}, but may leave out the versions of keys outside `range`. */
  candidatesFrom(position: Pick<KeptVersion, "revision" | "ordinal">, range: KeyRange): Iterable<KeptVersion> {
    const found: (readonly KeptVersion[])[] = [];
    let room = Math.min(this.count / 8, pageSize(sortedVersionsMax));
    for (const key of this.keysIn(range)) {
      if ((room -= this.of(key).length) < 0) return this.from(position);
      found.push(this.of(key));
    }
    const probe = probeAt(position);
    return found
      .flat()
      .filter((version) => this.inListingOrder(version, probe) >= 0)
      .sort(this.inListingOrder);
  }

  /** Null if no version of the revision is kept, or it has no time. */
  secondOf(revision: number): number | null {
    const probe = probeAt({ revision, ordinal: unlisted - 1 });
    const [first] = this.byRevision.from(probe);
    return first?.revision === revision ? first.second : null;
  }

  /** Adds the newest or the oldest version of its key. */
  add(fields: Omit<KeptVersion, "serial" | "checksum">): KeptVersion {
    const { key, row, revision, end, ordinal, second } = fields;
    const checksum = this.versions.read(row).hashHigh >>> 0;
    const version = { key, row, revision, end, ordinal, second, checksum, serial: this.nextSerial++ };
    const list = this.byKey.get(key);
    if (list === undefined) {
      this.byKey.set(key, [version]);
      this.keys.add(key);
    } else if (revision >= (list.at(-1)?.end ?? 0)) list.push(version);
    else {
      assert(end <= (list[0]?.revision ?? 0), "a kept version overlaps another version of its key");
      list.unshift(version);
    }
    this.byRevision.add(version);
    this.views.hold(key, row);
    this.countIn(version, 1);
    return version;
  }

  setEnd(version: KeptVersion, end: number): void {
    this.countIn(version, -1);
    version.end = end;
    this.countIn(version, 1);
  }

  /** Replaces the version, because an open view may hold it. */
  unlist(version: KeptVersion): void {
    if (version.ordinal === unlisted) return;
    const list = this.byKey.get(version.key) ?? [];
    const replacement = { ...version, ordinal: unlisted };
    list[list.indexOf(version)] = replacement;
    this.byRevision.delete(version);
    this.countIn(version, -1);
    this.byRevision.add(replacement);
    this.countIn(replacement, 1);
  }

  removeAt(key: KeyNumber, position: number): void {
    const list = this.byKey.get(key) ?? [];
    const version = position === 0 ? list.shift() : list.splice(position, 1)[0];
    assert(version !== undefined, "a version that is not kept was removed");
    if (list.length === 0) {
      this.byKey.delete(key);
      this.keys.delete(key);
    }
    this.byRevision.delete(version);
    this.countIn(version, -1);
    for (const { serialEnd, removed } of this.openViews) {
      if (version.serial >= serialEnd) continue;
      this.views.hold(key, version.row);
      removed.push(version);
    }
    this.views.release(key, version.row);
  }

  /** The `end` of a version may be set while the view is open. */
  view(): KeptView {
    const view = { serialEnd: this.nextSerial, removed: new Array<KeptVersion>() };
    this.openViews.add(view);
    const close = (): void => {
      this.openViews.delete(view);
      for (const { key, row } of view.removed.splice(0)) this.views.release(key, row);
    };
    const versions = this.byRevision.clone().from(probeAt({ revision: Infinity, ordinal: 0 }));
    return { count: this.count, versions, close };
  }

  /** Counts a version of an image that is only verified. */
  restoreHash(keyChecksum: number, record: KeptRecord): void {
    this.hash.add(hashOf(keyChecksum, record));
  }

  hashNumbers(): readonly number[] {
    return this.hash.numbers();
  }

  private countIn(version: KeptVersion, sign: 1 | -1): void {
    const { table, versions, hash } = this;
    const { key, row, end } = version;
    this.count += sign;
    if (end < Infinity && this.isValue(version))
      this.replacedBytes += sign * (table.length(key) + versions.rows.length(row));
    if (sign === 1) hash.add(hashOf(table.checksum(key), version));
    else hash.subtract(hashOf(table.checksum(key), version));
  }
}

function probeAt({ revision, ordinal }: Pick<KeptVersion, "revision" | "ordinal">): KeptVersion {
  return { key: noKey, row: noRow, revision, end: 0, ordinal, second: null, checksum: 0, serial: 0 };
}

function hashOf(keyChecksum: number, { revision, end, ordinal, second, checksum }: KeptRecord): RecordHash {
  return hashOfNumbers([keyChecksum >>> 0, revision, end === Infinity ? 0 : end, ordinal + 1, second ?? 0, checksum]);
}
