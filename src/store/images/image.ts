/** Encodes a store image incrementally while the store keeps applying entries. See image_codec.ts for the format. */
import { assert } from "../../lib/assert.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { crc32 } from "../../lib/checksum.ts";
import type { Index } from "../../raft/mod.ts";
import { storedSettings, writeSettings, keyBytes } from "../../wire/mod.ts";
import {
  responsesSection,
  changesSection,
  endSection,
  formatOf,
  keysSection,
  leasesSection,
  levelSection,
  recordsSection,
  rulesSection,
  spacesSection,
  sectionCountOf,
  settingsSection,
  writeStoredResponse,
  writeChange,
  writeImageTrailer,
  writeImageHeader,
  writeLeaseState,
  writeVersion,
  aliasesSection,
  compactedKeysSection,
  timesSection,
  writeLeaseAlias,
} from "./image_codec.ts";
import type { ImageSource } from "../state_machine.ts";
import type { StoreState } from "../store_state.ts";

/** A section that is being written. */
interface Section {
  readonly tag: number;
  /** How many items it holds. */
  readonly count: number;
  /** Appends items until none is left or `isFull` returns true. Returns whether the section is complete. */
  readonly write: (writer: ByteWriter, isFull: () => boolean) => boolean;
  /** Releases the section's resources. Idempotent. */
  readonly close: () => void;
}

export class StoreImage implements ImageSource {
  private readonly writer = new ByteWriter();
  /** The remaining sections, in order. {@link begun} is set once the first one's header is written. */
  private sections: readonly Section[];
  private begun = false;
  private readonly stateHash: string;
  private readonly itemCount: number;
  /** How many bytes of the buffer have been returned to the caller. */
  private returnedBytes = 0;
  /** The checksum of everything encoded so far. */
  private checksum: number;
  private ended = false;
  private closed = false;

  constructor(state: StoreState, appliedIndex: Index) {
    const format = formatOf(state.level);
    this.sections = [
      settingsOf,
      keysOf,
      changesOf,
      responsesOf,
      leasesOf,
      levelSectionOf,
      rulesOf,
      spacesOf,
      recordsOf,
      aliasesOf,
      compactedKeysOf,
      timesOf,
    ]
      .slice(0, sectionCountOf(format))
      .map((sectionOf) => sectionOf(state));
    this.stateHash = state.hash();
    this.itemCount = this.sections.reduce((total, { count }) => total + count, 0);
    const { revision, history, leases } = state.keys;
    const { floor: sessionFloor, saved: savedCount } = state.sessions;
    const { compactedRevision } = history;
    const counts = { format, revision, compactedRevision, sessionFloor, savedCount, leaseCount: leases.count };
    writeImageHeader(this.writer, { appliedIndex, ...counts });
    this.checksum = crc32(this.writer.peek());
  }

  next(bytesMax: number): Uint8Array | null {
    assert(!this.closed, "image read after it was closed");
    assert(bytesMax > 0, "slice of an image without room");
    if (this.writer.length - this.returnedBytes < bytesMax && !this.ended) this.encode(bytesMax);
    const slice = this.writer.peek().subarray(this.returnedBytes, this.returnedBytes + bytesMax);
    this.returnedBytes += slice.length;
    return slice.length === 0 ? null : slice;
  }

  close(): void {
    for (const section of this.sections) section.close();
    this.sections = [];
    this.closed = true;
  }

  /** Appends whole items until `bytesMax` bytes are buffered, overshooting by less than one item. */
  private encode(bytesMax: number): void {
    const { writer } = this;
    const rest = writer.peek().subarray(this.returnedBytes);
    writer.reset();
    writer.bytes(rest); // moves the remainder to the front; overlapping copies are safe
    this.returnedBytes = 0;
    const start = writer.length;
    const isFull = (): boolean => writer.length >= bytesMax;
    while (!isFull() && !this.ended) this.encodeSection(isFull);
    this.checksum = crc32(writer.peek().subarray(start), this.checksum);
    if (this.ended) writer.u32(this.checksum);
  }

  /** Continues the first remaining section, or ends the image. */
  private encodeSection(isFull: () => boolean): void {
    const { writer } = this;
    const [section] = this.sections;
    if (section === undefined) {
      writer.u8(endSection);
      writeImageTrailer(writer, { itemCount: this.itemCount, stateHash: this.stateHash });
      this.ended = true;
      return;
    }
    if (!this.begun) {
      writer.u8(section.tag);
      writer.u53(section.count);
    }
    this.begun = !section.write(writer, isFull);
    if (this.begun) return;
    section.close();
    this.sections = this.sections.slice(1);
  }
}

function settingsOf({ settings }: StoreState): Section {
  const stored = storedSettings(settings);
  const write = (writer: ByteWriter): boolean => {
    writeSettings(writer, stored);
    return true;
  };
  return { tag: settingsSection, count: Object.keys(stored).length, write, close: () => undefined };
}

function keysOf({ keys }: StoreState): Section {
  const { table, versions } = keys;
  const view = keys.view();
  const write = (writer: ByteWriter, isFull: () => boolean): boolean =>
    view.visit((row) => {
      writeVersion(writer, table.location(versions.rows.key(row)), versions.show(row));
      return !isFull();
    });
  return { tag: keysSection, count: view.keyCount, write, close: () => view.close() };
}

function changesOf({ keys }: StoreState): Section {
  const { table, versions } = keys;
  const view = keys.historyView();
  const write = (writer: ByteWriter, isFull: () => boolean): boolean => {
    while (view.length > 0 && !isFull()) {
      view.visitNewest((change, replaced) => {
        writeChange(writer, table.location(versions.rows.key(change)), {
          revision: versions.rows.modRevision(change),
          isDelete: versions.isTombstone(change),
          replaced: keys.show(replaced),
        });
      });
    }
    return view.length === 0;
  };
  return { tag: changesSection, count: view.length, write, close: () => view.close() };
}

function responsesOf({ sessions }: StoreState): Section {
  return listSection(responsesSection, sessions.items(), writeStoredResponse);
}

function leasesOf({ keys }: StoreState): Section {
  return listSection(leasesSection, keys.leases.items(), writeLeaseState);
}

function levelSectionOf({ level }: StoreState): Section {
  return listSection(levelSection, [level], (writer, item) => writer.u53(item));
}

function rulesOf({ rules }: StoreState): Section {
  const head = (writer: ByteWriter): void => writer.u32(rules.checksum.length);
  // The policy is a single item of the image, but may be too large for one slice.
  return { ...listSection(rulesSection, [head, ...rules.encoders()], (writer, write) => write(writer)), count: 1 };
}

function spacesOf({ spaces }: StoreState): Section {
  return listSection(spacesSection, [spaces.encode()], writeLengthPrefixed);
}

function recordsOf({ records }: StoreState): Section {
  return listSection(recordsSection, [records.encode()], writeLengthPrefixed);
}

function aliasesOf({ keys }: StoreState): Section {
  return listSection(aliasesSection, keys.leases.aliases.items(), writeLeaseAlias);
}

function compactedKeysOf({ keys }: StoreState): Section {
  return listSection(compactedKeysSection, keys.compactedKeys.keys, (writer, key) =>
    writeLengthPrefixed(writer, keyBytes(key)),
  );
}

function timesOf({ keys }: StoreState): Section {
  const numbers = keys.times.copy();
  return { ...listSection(timesSection, numbers, (writer, number) => writer.u53(number)), count: numbers.length / 2 };
}

function writeLengthPrefixed(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u32(bytes.length);
  writer.bytes(bytes);
}

/** A section of immutable items. */
function listSection<Item>(
  tag: number,
  items: ArrayLike<Item>,
  writeItem: (writer: ByteWriter, item: Item) => void,
): Section {
  let next = 0;
  const write = (writer: ByteWriter, isFull: () => boolean): boolean => {
    for (let item = items[next]; item !== undefined && !isFull(); item = items[next]) {
      writeItem(writer, item);
      next++;
    }
    return next === items.length;
  };
  return { tag, count: items.length, write, close: () => undefined };
}
