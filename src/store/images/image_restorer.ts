/**
 * Rebuilds a store's state from an image that arrives in arbitrary slices. The input is untrusted: counts, order,
 * checksum and state hash are verified before the state is returned. Independent of the destination store.
 */
import { Rules } from "../../auth/rules.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { crc32 } from "../../lib/checksum.ts";
import { CorruptError } from "../../lib/errors.ts";
import type { Index } from "../../raft/mod.ts";
import { decodeSettings, keyText, supportedLevel, defaultSettings, storedSettings } from "../../wire/mod.ts";
import {
  type ResponseHead,
  type ChangeHead,
  responseHeadBytes,
  responsesSection,
  changeHeadBytes,
  changesSection,
  newVersionMetadata,
  endSection,
  imageTrailerBytes,
  imageHeaderBytes,
  keysSection,
  leaseBytes,
  leasesSection,
  levelBytes,
  lengthHeadBytes,
  levelSection,
  recordsSection,
  rulesSection,
  spacesSection,
  readResponseHead,
  readChangeHead,
  readImageTrailer,
  readImageHeader,
  readLeaseState,
  readVersionMetadata,
  sectionHeadBytes,
  sections,
  settingBytes,
  settingsSection,
  versionMetadataBytes,
  aliasesSection,
  compactedKeysSection,
  leaseAliasBytes,
  readLeaseAlias,
  timeMarkBytes,
  timesSection,
} from "./image_codec.ts";
import { RestoredVersions, type VersionSink } from "./restored_versions.ts";
import { Records } from "../records.ts";
import { Spaces } from "../spaces.ts";
import type { StoreState } from "../store_state.ts";

/**
 * The next part of the image. `decode` is called once `bytes` bytes are available, and returns the following part, or
 * null at the end.
 */
interface DecodeStep {
  readonly bytes: number;
  readonly decode: (reader: ByteReader) => DecodeStep | null;
}

/** Decodes the items of a section. Each item has a fixed-length head and a variable-length rest. */
interface ItemDecoder {
  readonly headBytes: number;
  /** Returns the length of the rest. */
  readonly decodeHead: (reader: ByteReader) => number;
  readonly decodeBody: (reader: ByteReader) => void;
  /** Called after the last item. */
  readonly end: () => void;
}

export class ImageRestorer {
  /** Buffered input. Between slices it is shorter than the next part. */
  private readonly pending = new ByteWriter();
  private next: DecodeStep | null = { bytes: imageHeaderBytes, decode: (reader) => this.decodeHeader(reader) };
  /** The checksum of all input before the pending bytes. */
  private checksum = 0;
  /** How many sections have been seen. */
  private sectionCount = 0;
  private itemCount = 0;
  private compactedRevision = 0;
  private sessionCounts = { floor: 0, saved: 0 };
  private leaseCount = 0;
  private sectionsMax = 0;

  /** The image must have been taken at `appliedIndex`. `state` must be empty. */
  constructor(
    private readonly appliedIndex: Index,
    private readonly state: StoreState,
    private readonly versions: VersionSink = new RestoredVersions(state.keys),
  ) {}

  /** Throws {@link CorruptError} if the image is corrupt; the restoration cannot continue after that. */
  push(slice: Uint8Array): void {
    const { pending } = this;
    pending.bytes(slice);
    const reader = new ByteReader(pending.peek());
    while (this.next !== null && reader.remaining >= this.next.bytes) this.next = this.next.decode(reader);
    if (this.next === null && reader.remaining > 0) throw new CorruptError("trailing bytes after the snapshot data");
    const consumed = reader.position;
    if (consumed === 0) return;
    this.checksum = crc32(pending.peek().subarray(0, consumed), this.checksum);
    const rest = pending.peek().subarray(consumed);
    pending.reset();
    pending.bytes(rest); // moves the remainder to the front; overlapping copies are safe
  }

  /** Returns the state after the whole image was pushed. Throws {@link CorruptError} if it is truncated. */
  finish(): StoreState {
    if (this.next !== null) throw new CorruptError("the snapshot data is truncated");
    return this.state;
  }

  private decodeHeader(reader: ByteReader): DecodeStep {
    const header = readImageHeader(reader);
    const { appliedIndex, revision, compactedRevision, sessionFloor, savedCount } = header;
    if (appliedIndex !== this.appliedIndex) {
      throw new CorruptError(`the snapshot has index ${appliedIndex}, expected ${this.appliedIndex}`);
    }
    this.state.keys.revision = revision;
    this.compactedRevision = compactedRevision;
    this.sessionCounts = { floor: sessionFloor, saved: savedCount };
    this.leaseCount = header.leaseCount;
    this.sectionsMax = header.sectionCount;
    return this.section();
  }

  /** The head of the next section, or the end. */
  private section(): DecodeStep {
    if (this.sectionCount === this.sectionsMax)
      return { bytes: 1 + imageTrailerBytes + 4, decode: (reader) => this.decodeTrailer(reader) };
    return { bytes: sectionHeadBytes, decode: (reader) => this.decodeSectionHead(reader) };
  }

  private decodeSectionHead(reader: ByteReader): DecodeStep {
    const tag = reader.u8();
    const expected = sections[this.sectionCount];
    if (tag !== expected) throw new CorruptError(`snapshot section ${tag} is unknown or out of order`);
    const count = reader.u53();
    this.sectionCount++;
    this.itemCount += count;
    switch (expected) {
      case settingsSection:
        return this.settings(count);
      case keysSection:
        return this.decodeItems(reader, this.keys(), count, null);
      case changesSection:
        return this.decodeItems(reader, this.changes(), count, null);
      case responsesSection:
        return this.decodeItems(reader, this.responses(), count, null);
      case leasesSection:
        return this.decodeItems(reader, this.leases(), count, null);
      case levelSection:
        return this.decodeItems(reader, this.level(), count, null);
      case rulesSection:
        return this.decodeItems(reader, this.rules(), count, null);
      case spacesSection:
        return this.decodeItems(reader, this.spaces(), count, null);
      case recordsSection:
        return this.decodeItems(reader, this.records(), count, null);
      case aliasesSection:
        return this.decodeItems(reader, this.aliases(), count, null);
      case compactedKeysSection:
        return this.decodeItems(reader, this.compactedKeys(), count, null);
      case timesSection:
        return this.decodeItems(reader, this.times(), count, null);
    }
  }

  private settings(count: number): DecodeStep {
    const [min, max] = [Object.keys(storedSettings(defaultSettings)).length, Object.keys(defaultSettings).length];
    if (count < min || count > max) throw new CorruptError(`${count} settings, not ${min} to ${max}`);
    return {
      bytes: count * settingBytes,
      decode: (reader) => {
        this.state.settings = { ...this.state.settings, ...decodeSettings(reader.bytes(count * settingBytes)) };
        return this.section();
      },
    };
  }

  /**
   * Decodes all complete items that are available. If the first item's head was already read, `rest` is its remaining
   * length.
   */
  private decodeItems(reader: ByteReader, items: ItemDecoder, remaining: number, rest: number | null): DecodeStep {
    let needed = rest;
    for (let left = remaining; left > 0; left--) {
      if (needed === null) {
        if (reader.remaining < items.headBytes)
          return { bytes: items.headBytes, decode: (nextReader) => this.decodeItems(nextReader, items, left, null) };
        needed = items.decodeHead(reader);
      }
      if (reader.remaining < needed) {
        const bytes = needed;
        return { bytes, decode: (nextReader) => this.decodeItems(nextReader, items, left, bytes) };
      }
      items.decodeBody(reader);
      needed = null;
    }
    items.end();
    return this.section();
  }

  private keys(): ItemDecoder {
    const { keys } = this.state;
    const metadata = newVersionMetadata();
    return {
      headBytes: versionMetadataBytes,
      decodeHead: (reader) => readVersionMetadata(reader, metadata),
      decodeBody: (reader) => {
        const bytes = reader.bytes(metadata.keyLength);
        if (metadata.modRevision > keys.revision) throw new CorruptError("a key is newer than the snapshot");
        if (metadata.version === 0) throw new CorruptError("the snapshot holds a nonexistent key");
        this.versions.addKey(bytes, metadata, reader.bytes(metadata.valueLength));
      },
      end: () => this.versions.endKeys(this.compactedRevision),
    };
  }

  private changes(): ItemDecoder {
    const { versions, compactedRevision } = this;
    const metadata = newVersionMetadata();
    let change: ChangeHead = { isDelete: false, replacedNothing: true, revision: 0 };
    return {
      headBytes: changeHeadBytes + versionMetadataBytes,
      decodeHead: (reader) => {
        change = readChangeHead(reader);
        return readVersionMetadata(reader, metadata);
      },
      decodeBody: (reader) => {
        if (change.revision <= compactedRevision) throw new CorruptError("the snapshot holds a compacted change");
        const key = reader.bytes(metadata.keyLength);
        const value = reader.bytes(metadata.valueLength);
        versions.addOlder(key, change, change.replacedNothing ? null : { metadata, value });
      },
      end: () => versions.finish(compactedRevision),
    };
  }

  private responses(): ItemDecoder {
    const { sessions } = this.state;
    let head: ResponseHead = { sessionLength: 0, responseLength: 0, born: 0, seq: 0, evictedSeq: 0 };
    return {
      headBytes: responseHeadBytes,
      decodeHead: (reader) => {
        head = readResponseHead(reader);
        return head.sessionLength + head.responseLength;
      },
      decodeBody: (reader) => {
        const { sessionLength, responseLength, ...id } = head;
        const session = keyText(reader.bytes(sessionLength));
        sessions.restore({ ...id, session, answer: reader.bytes(responseLength).slice() });
      },
      end: () => sessions.restoreCounts(this.sessionCounts),
    };
  }

  private leases(): ItemDecoder {
    const { leases } = this.state.keys;
    return {
      headBytes: leaseBytes,
      decodeHead: (reader) => {
        const lease = readLeaseState(reader);
        if (lease.renewal > this.leaseCount || !leases.restore(lease))
          throw new CorruptError("the snapshot holds an invalid lease");
        return 0;
      },
      decodeBody: () => undefined,
      end: () => {
        if (!leases.restoreCount(this.leaseCount))
          throw new CorruptError("a key in the snapshot refers to a missing lease");
      },
    };
  }

  private level(): ItemDecoder {
    return {
      headBytes: levelBytes,
      decodeHead: (reader) => {
        this.state.level = reader.u53();
        if (this.state.level > supportedLevel) throw new CorruptError("the snapshot requires a newer proa");
        return 0;
      },
      decodeBody: () => undefined,
      end: () => {
        if (this.state.level === 0) throw new CorruptError("the snapshot has no feature level");
      },
    };
  }

  private rules(): ItemDecoder {
    return lengthPrefixedDecoder((reader, length) => {
      this.state.rules = Rules.decode(new ByteReader(reader.bytes(length)));
    });
  }

  private spaces(): ItemDecoder {
    return lengthPrefixedDecoder((reader, length) => {
      this.state.spaces = Spaces.decode(new ByteReader(reader.bytes(length)));
    });
  }

  private records(): ItemDecoder {
    return lengthPrefixedDecoder((reader, length) => {
      this.state.records = Records.decode(new ByteReader(reader.bytes(length)));
    });
  }

  private aliases(): ItemDecoder {
    return {
      headBytes: 0,
      decodeHead: () => leaseAliasBytes,
      decodeBody: (reader) => this.state.keys.leases.aliases.set(readLeaseAlias(reader)),
      end: () => undefined,
    };
  }

  private compactedKeys(): ItemDecoder {
    return lengthPrefixedDecoder((reader, length) => this.state.keys.compactedKeys.add(reader.bytes(length)));
  }

  private times(): ItemDecoder {
    const { keys } = this.state;
    return {
      headBytes: 0,
      decodeHead: () => timeMarkBytes,
      decodeBody: (reader) => {
        const mark = { revision: reader.u53(), second: reader.u53() };
        if (mark.revision > keys.revision + 1 || !keys.times.restore(mark))
          throw new CorruptError("the times in the snapshot are out of order");
      },
      end: () => undefined,
    };
  }

  private decodeTrailer(reader: ByteReader): null {
    const tag = reader.u8();
    if (tag !== endSection) throw new CorruptError(`snapshot section ${tag} is unknown or out of order`);
    const { itemCount, stateHash } = readImageTrailer(reader);
    const checksum = crc32(this.pending.peek().subarray(0, reader.position), this.checksum);
    if (reader.u32() !== checksum) throw new CorruptError("the snapshot data does not match its checksum");
    if (itemCount !== this.itemCount) throw new CorruptError(`${this.itemCount} of ${itemCount} items`);
    if (stateHash !== this.state.hash()) throw new CorruptError("the snapshot data does not match its state hash");
    return null;
  }
}

/** Items that have their own encoding, each prefixed with its length. */
function lengthPrefixedDecoder(decode: (reader: ByteReader, length: number) => void): ItemDecoder {
  let length = 0;
  return {
    headBytes: lengthHeadBytes,
    decodeHead: (reader) => (length = reader.u32()),
    decodeBody: (reader) => decode(reader, length),
    end: () => undefined,
  };
}
