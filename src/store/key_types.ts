/**
 * The types that applies have recorded, by key, with their earlier versions. It is independent of the keys: the record of a
 * null has no key, and a record outlasts the delete of its key, so that a put of that key has the type again.
 */
import sortedBtree from "sorted-btree";
import { crc32 } from "../lib/bytes/checksum.ts";
import { encode } from "../lib/bytes/codec.ts";
import { keysAboveIn } from "../lib/collections/sorted_keys.ts";
import { defaultExport } from "../lib/commonjs.ts";
import { pageSize } from "../lib/simulation.ts";
import { type KeyType, sameKeyType } from "../lib/documents/value_types.ts";
import {
  keyBytes,
  type KeyRange,
  keyText,
  keyTypeBody,
  type TypeChange,
  typesPageLimits,
  type TypesResponse,
} from "../wire/mod.ts";
import { compareStrings } from "./memory/mod.ts";
import { hashOfNumbers, type RecordHash, StateHash } from "./state_hash.ts";
import type { SlicedWork, WorkBudget } from "./work.ts";

/** Immutable, so that an image shares it. Invariant: revisions decrease along `older`, and the oldest version has a type. */
export interface TypeVersion {
  readonly revision: number;
  /** Null if the revision has removed the record. */
  readonly type: KeyType | null;
  readonly older: TypeVersion | null;
}

const BTree = defaultExport(sortedBtree);

/** The cost of changing one record. */
const changeCost = 4;
/** The filter takes 32 KiB. With 5,000 records, it mistakes 0.2% of the other keys and folders. */
const filterBits = 18;
const hashStart = 0x811c9dc5 | 0;
const firstFactor = 0x9e3779b1 | 0;
const secondFactor = 0x85ebca6b | 0;
const slash = 0x2f;
/** No byte, so the hash of a folder differs from that of a key. */
const folderEnd = 0x100;

export class KeyTypes {
  /** The encoded size of all versions with their keys. */
  bytes = 0;
  /** By {@link keyText}. */
  private readonly newest = new BTree<string, TypeVersion>(undefined, compareStrings);
  /** The keys with several versions that the next compaction may shorten. */
  private readonly superseded = new Set<string>();
  private readonly hash = new StateHash();
  /** An upper bound on the revisions of all versions. */
  private changedRevision = 0;

  /** Two bits for each key that has had a version since the table was last empty, and for its folders. Local to the node. */
  private filter: Uint8Array | null = null;

  /** The number of keys that have a version. */
  get size(): number {
    return this.newest.size;
  }

  /** The record of a key, given as {@link keyText}, at a revision that is not compacted. */
  at(key: string, revision = Infinity): KeyType | null {
    return versionAt(this.newest.get(key) ?? null, revision)?.type ?? null;
  }

  /** The keys above `key` that have a version, the shortest first. */
  above(key: string): readonly string[] {
    const { newest } = this;
    return keysAboveIn(key, (start) => newest.getPairOrNextHigher(start)?.[0]);
  }

  /** The current records of a range, in order. */
  *currentIn(range: KeyRange): Generator<readonly [string, KeyType], void, void> {
    for (const [key, { type }] of entriesIn(this.newest, range)) if (type !== null) yield [key, type];
  }

  /**
   * False for most keys that have no record, and are neither above nor below a key with one. Every put asks, so it creates no
   * string and searches no tree.
   */
  mayConcern(bytes: Uint8Array, start: number, end: number): boolean {
    const { filter } = this;
    if (filter === null) return false;
    let hash = hashStart;
    for (let at = start; at < end; at++) {
      const byte = bytes[at] ?? 0;
      if (byte === slash && filterHas(filter, hash)) return true;
      hash = nextHash(hash, byte);
    }
    return filterHas(filter, hash) || filterHas(filter, nextHash(hash, folderEnd));
  }

  /** Applies the operation `types` at `revision`, the newest one. */
  *change(changes: readonly TypeChange[], revision: number, budget: WorkBudget): SlicedWork {
    for (const { key, type } of changes) {
      this.set(keyText(key), type, revision);
      if (budget.spendAndCheck(changeCost)) yield;
    }
  }

  /** Removes the records of a range at `revision`, the newest one. */
  *clear(range: KeyRange, revision: number, budget: WorkBudget): SlicedWork {
    if (this.size === 0) return;
    for (const [key] of entriesIn(this.newest.clone(), range)) {
      this.set(key, null, revision);
      if (budget.spendAndCheck(changeCost)) yield;
    }
  }

  /**
   * Drops the versions that only revisions below `oldestOf(key)` show. Call it without a range after each compaction, and
   * with a range if `oldestOf` has risen there for another reason. Of consecutive versions that `isHidden`, only the oldest stays.
   */
  *compact(
    of: {
      readonly oldestOf: (key: string) => number;
      readonly compactedRevision: number;
      readonly range?: KeyRange;
      readonly isHidden?: (key: string, from: number, to: number) => boolean;
    },
    budget: WorkBudget,
  ): SlicedWork {
    for (const key of of.range === undefined ? this.superseded : keysIn(this.newest.clone(), of.range)) {
      const versions = [...versionsOf(this.newest.get(key) ?? null)];
      const oldest = versions.length > 1 ? of.oldestOf(key) : 0;
      const shown = versions.findIndex(({ revision }) => revision <= oldest);
      const needed = versions.slice(0, shown === -1 ? undefined : shown + 1).filter((_, at, all) => {
        const [newer, older] = [all[at - 1], all[at + 1]];
        return (
          newer === undefined || older === undefined || of.isHidden?.(key, older.revision, newer.revision) !== true
        );
      });
      while (needed.at(-1)?.type === null) needed.pop();
      if (needed.length < versions.length) {
        for (const version of new Set(versions).difference(new Set(needed))) this.forget(key, version);
        this.store(key, linked(needed));
      }
      if ((needed[0]?.revision ?? 0) <= of.compactedRevision) this.superseded.delete(key);
      if (budget.spendAndCheck(changeCost + versions.length)) yield;
    }
  }

  /** Drops the records of the keys that have no version, unless they have ever been a null. */
  *dropUnused(hasVersion: (key: string) => boolean, budget: WorkBudget): SlicedWork {
    for (const [key, newest] of this.view()) {
      const versions = [...versionsOf(newest)];
      if (!hasVersion(key) && versions.every(({ type }) => type?.type !== "null")) {
        for (const version of versions) this.forget(key, version);
        this.store(key, null);
      }
      if (budget.spendAndCheck(changeCost)) yield;
    }
  }

  /** One page of the types at `revision`. Versions above `storeRevision` are not visible yet. */
  page(
    range: KeyRange,
    { revision, since, storeRevision }: { revision: number; since: number | null; storeRevision: number },
  ): Omit<TypesResponse, "revision"> {
    const page = { validUntil: storeRevision, isUnchanged: since !== null && since <= revision };
    if (page.isUnchanged && this.changedRevision <= (since ?? 0)) return { ...page, next: null, entries: [] };
    const entries: TypeChange[] = [];
    let [visited, bytes] = [0, 0];
    for (const [key, newest] of entriesIn(this.newest, range)) {
      if (visited++ === pageSize(typesPageLimits.entriesMax) || bytes > typesPageLimits.bytesMax)
        return { ...page, isUnchanged: false, next: keyBytes(key), entries };
      let version: TypeVersion | null = newest;
      for (; version !== null && version.revision > revision; version = version.older)
        page.validUntil = Math.min(page.validUntil, version.revision - 1);
      if (version === null) continue;
      if (version.revision > (since ?? 0)) page.isUnchanged = false;
      if (version.type === null) continue;
      entries.push({ key: keyBytes(key), type: version.type });
      bytes += key.length + 4 + 2 * version.type.slashes.length + 4 * version.type.numbers.length;
    }
    return { ...page, next: null, entries: page.isUnchanged ? [] : entries };
  }

  /** The keys in order with their versions, unaffected by later changes. */
  view(): IterableIterator<[string, TypeVersion]> {
    return this.newest.clone().entries();
  }

  /** Adds a key of an image, with its versions newest first. Returns false if they are out of order. */
  restore(key: string, versions: readonly Omit<TypeVersion, "older">[]): boolean {
    const isOrdered = versions.every(({ revision }, at) => revision > (versions[at + 1]?.revision ?? 0));
    if (!isOrdered || (versions.at(-1)?.type ?? null) === null || key <= (this.newest.maxKey() ?? "")) return false;
    for (const version of versions) this.count(key, version);
    this.store(key, linked(versions));
    return true;
  }

  /** The contribution to the state hash. Format (0.7.0): a store without types contributes nothing, and keeps its hash. */
  hashNumbers(): readonly number[] {
    return this.size === 0 ? [] : [this.size, ...this.hash.numbers()];
  }

  private set(key: string, type: KeyType | null, revision: number): void {
    let older = this.newest.get(key) ?? null;
    if (sameKeyType(older?.type ?? null, type)) return;
    if (older?.revision === revision) {
      this.forget(key, older);
      ({ older } = older);
      if (sameKeyType(older?.type ?? null, type)) return this.store(key, older);
    }
    this.count(key, { revision, type });
    this.store(key, { revision, type, older });
  }

  private store(key: string, newest: TypeVersion | null): void {
    if (newest === null) this.newest.delete(key);
    else if (this.newest.set(key, newest)) addToFilter((this.filter ??= new Uint8Array(2 ** filterBits / 8)), key);
    if (this.size === 0) this.filter = null;
    if ((newest?.older ?? null) === null) this.superseded.delete(key);
    else this.superseded.add(key);
  }

  private count(key: string, version: Omit<TypeVersion, "older">): void {
    const { hash, bytes } = measure(key, version);
    this.hash.add(hash);
    this.bytes += bytes;
    this.changedRevision = Math.max(this.changedRevision, version.revision);
  }

  private forget(key: string, version: TypeVersion): void {
    const { hash, bytes } = measure(key, version);
    this.hash.subtract(hash);
    this.bytes -= bytes;
  }
}

/** A step of FNV-1a. */
function nextHash(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, 0x1000193);
}

/** The high bits, after a multiplication that spreads the last byte. */
function filterBitOf(hash: number, factor: number): number {
  return Math.imul(hash, factor) >>> (32 - filterBits);
}

function filterHas(filter: Uint8Array, hash: number): boolean {
  return hasBit(filter, filterBitOf(hash, firstFactor)) && hasBit(filter, filterBitOf(hash, secondFactor));
}

function hasBit(filter: Uint8Array, bit: number): boolean {
  return ((filter[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0;
}

function addToFilter(filter: Uint8Array, key: string): void {
  const add = (hash: number): void => {
    for (const bit of [filterBitOf(hash, firstFactor), filterBitOf(hash, secondFactor)])
      filter[bit >> 3] = (filter[bit >> 3] ?? 0) | (1 << (bit & 7));
  };
  let hash = hashStart;
  for (let at = 0; at < key.length; at++) {
    if (key.charCodeAt(at) === slash) add(nextHash(hash, folderEnd));
    hash = nextHash(hash, key.charCodeAt(at));
  }
  add(hash);
}

/** From `newest` to the oldest. */
export function* versionsOf(newest: TypeVersion | null): Generator<TypeVersion, void, void> {
  for (let version = newest; version !== null; version = version.older) yield version;
}

function versionAt(newest: TypeVersion | null, revision: number): TypeVersion | null {
  let version = newest;
  while (version !== null && version.revision > revision) version = version.older;
  return version;
}

function linked(versions: readonly Omit<TypeVersion, "older">[]): TypeVersion | null {
  return versions.reduceRight<TypeVersion | null>((older, { revision, type }) => ({ revision, type, older }), null);
}

function* entriesIn(tree: sortedBtree<string, TypeVersion>, range: KeyRange): Generator<[string, TypeVersion]> {
  const end = range.end === null || range.end.length === 0 ? null : keyText(range.end);
  for (const entry of tree.entries(keyText(range.start))) {
    if (end !== null && entry[0] >= end) return;
    yield entry;
  }
}

function* keysIn(tree: sortedBtree<string, TypeVersion>, range: KeyRange): Generator<string> {
  for (const [key] of entriesIn(tree, range)) yield key;
}

function measure(key: string, { revision, type }: Omit<TypeVersion, "older">): { hash: RecordHash; bytes: number } {
  const encoded = encode(keyTypeBody, type);
  return { hash: hashOfNumbers([crc32(keyBytes(key)), revision, crc32(encoded)]), bytes: key.length + encoded.length };
}
