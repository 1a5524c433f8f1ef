/** Stores the keys of an image and relinks their versions, from the newest change to the oldest. */
import { CorruptError } from "../../lib/errors.ts";
import type { KeySpace } from "../key_space.ts";
import {
  type Attribution,
  type KeyNumber,
  noRow,
  type Row,
  type ValueReference,
  type VersionMetadata,
} from "../memory/mod.ts";
import type { KeptRecord } from "../past/mod.ts";
import { referenceBytes } from "./image_codec.ts";

/** The version that a change replaced; its value is copied. */
export interface ReplacedVersion {
  readonly metadata: VersionMetadata;
  readonly value: Uint8Array | ValueReference;
}

/** Receives the keys of an image in order, and then its changes. Throws {@link CorruptError} if they are inconsistent. */
export interface VersionSink {
  addKey(key: Uint8Array, metadata: VersionMetadata, value: ReplacedVersion["value"]): void;
  endKeys(compactedRevision: number): void;
  /** Adds a change that is older than those added so far. */
  addOlder(key: Uint8Array, change: RestoredChange, replaced: ReplacedVersion | null): void;
  finish(compactedRevision: number): void;
  /** Adds a kept version, after {@link finish}. It is older than the kept versions of its key that were added so far. */
  addKept(key: Uint8Array, record: KeptRecord, row: ReplacedVersion | "shared" | "none"): void;
}

export interface RestoredChange {
  readonly revision: number;
  readonly isDelete: boolean;
  /** Of a delete. */
  readonly attribution: Attribution;
}

export class RestoredVersions implements VersionSink {
  /** How much longer the values are than the references to them. */
  externalBytes = 0;
  /** Whether the image itself holds large values. */
  hasInlineValues = false;
  private sorted: KeyNumber[] = [];
  /** The newest first. */
  private readonly changes: Row[] = [];
  /**
   * By key number: the version that the key's next older change must have made, plus 1. Zero until the key's first
   * change. A `Map` would take several times the memory, and a history can have millions of keys.
   */
  private oldest = new Int32Array(0);

  /** The tombstones that are the newest versions of their keys. */
  private readonly tombstones: Row[] = [];

  constructor(private readonly keys: KeySpace) {}

  addKey(key: Uint8Array, metadata: VersionMetadata, value: ReplacedVersion["value"]): void {
    const last = this.sorted.at(-1);
    if (last !== undefined && !this.keys.isAfter(key, last))
      throw new CorruptError("the keys of the snapshot are not in order");
    this.count(value);
    this.sorted.push(this.keys.restoreKey(key, metadata, value));
  }

  endKeys(): void {
    this.keys.restoreOrder(this.sorted);
    this.sorted = [];
  }

  addOlder(key: Uint8Array, change: RestoredChange, replaced: ReplacedVersion | null): void {
    const { revision, isDelete } = change;
    const { versions } = this.keys;
    const written = this.versionWrittenBy(key, change);
    if (
      written === noRow ||
      versions.rows.modRevision(written) !== revision ||
      versions.isTombstone(written) !== isDelete
    )
      throw new CorruptError("a change in the snapshot refers to a missing version");
    if (revision > this.revisionMax) throw new CorruptError("the changes of the snapshot are not in order");
    let previous = noRow;
    if (replaced !== null) {
      const { metadata, value } = replaced;
      if (metadata.modRevision >= revision) throw new CorruptError("a change in the snapshot replaces a later version");
      this.count(value);
      previous = this.keys.restoreReplaced(written, metadata, value);
    }
    this.setOldest(versions.rows.key(written), previous);
    this.changes.push(written);
  }

  /** Installs the history in the key space, after the last change was added. */
  finish(compactedRevision: number): void {
    if (compactedRevision > this.keys.revision) throw new CorruptError("the snapshot is compacted beyond its revision");
    const { changes, tombstones } = this;
    this.keys.history.restore({ compactedRevision, changes: changes.reverse(), tombstones });
  }

  addKept(bytes: Uint8Array, record: KeptRecord, stored: ReplacedVersion | "shared" | "none"): void {
    const { keys } = this;
    const { table, versions, past } = keys;
    const key = table.findOrAdd(bytes);
    const newer = past.kept.of(key)[0];
    if (record.end > (newer?.revision ?? Infinity))
      throw new CorruptError("the kept versions of the snapshot are not in order");
    let row = noRow;
    if (stored === "shared") {
      const isNewerShared = newer !== undefined && past.kept.isValue(newer);
      row = versions.at(isNewerShared ? newer.row : table.newest(key), record.revision);
    } else if (stored !== "none") {
      this.count(stored.value);
      row = versions.restored({ number: key, checksum: table.checksum(key) }, stored.metadata, stored.value);
    }
    if (past.kept.add({ ...record, key, row }).checksum !== record.checksum)
      throw new CorruptError("a kept version in the snapshot does not match its checksum");
    if (typeof stored !== "string") keys.discardRestored(row);
  }

  private count(value: ReplacedVersion["value"]): void {
    if (!(value instanceof Uint8Array)) this.externalBytes += value.length - referenceBytes;
    else if (value.length >= this.keys.versions.largeBytesMin) this.hasInlineValues = true;
  }

  private setOldest(key: KeyNumber, row: Row): void {
    if (key >= this.oldest.length) {
      const grown = new Int32Array(Math.ceil(1.25 * Math.max(key, this.keys.table.size)));
      grown.set(this.oldest);
      this.oldest = grown;
    }
    this.oldest[key] = row + 1;
  }

  /** The highest revision that the next change may have. */
  private get revisionMax(): number {
    const newest = this.changes.at(-1);
    return newest === undefined ? this.keys.revision : this.keys.versions.rows.modRevision(newest);
  }

  /** The version that `change` wrote. For a key's newest change, this is the live version or a new tombstone. */
  private versionWrittenBy(key: Uint8Array, { revision, isDelete, attribution }: RestoredChange): Row {
    const { table } = this.keys;
    const number = table.find(key);
    const known = this.oldest[number] ?? 0;
    if (known !== 0) return known - 1;
    const newest = table.newest(number);
    if (newest !== noRow || !isDelete) return newest;
    const tombstone = this.keys.restoreTombstone(key, revision, attribution);
    this.tombstones.push(tombstone);
    return tombstone;
  }
}
