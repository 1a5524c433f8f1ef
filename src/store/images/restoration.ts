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
import { decodeSettings, keyText, levelKnown, settingNames } from "../../wire/mod.ts";
import type { AnswerHead, ChangeHead } from "./image_codec.ts";
import {
  answerHeadBytes,
  answersSection,
  changeHeadBytes,
  changesSection,
  emptyStamp,
  endSection,
  imageEndBytes,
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
  readAnswerHead,
  readChangeHead,
  readImageEnd,
  readImageHeader,
  readLeaseState,
  readStamp,
  sectionHeadBytes,
  sections,
  settingBytes,
  settingsSection,
  stampBytes,
  aliasesSection,
  compactedKeysSection,
  leaseAliasBytes,
  readLeaseAlias,
} from "./image_codec.ts";
import type { KeyNumber } from "../memory/mod.ts";
import { RestoredHistory } from "./restored_history.ts";
import { Records } from "../records.ts";
import { Spaces } from "../spaces.ts";
import type { StoreState } from "../store_state.ts";

/**
 * The next part of the image. `take` is called once `bytes` bytes are available, and returns the following part, or
 * null at the end.
 */
interface Part {
  readonly bytes: number;
  readonly take: (reader: ByteReader) => Part | null;
}

/** Decodes the items of a section. Each item has a fixed-length head and a variable-length rest. */
interface Items {
  readonly headBytes: number;
  /** Returns the length of the rest. */
  readonly takeHead: (reader: ByteReader) => number;
  readonly takeRest: (reader: ByteReader) => void;
  /** Called after the last item. */
  readonly end: () => void;
}

export class Restoration {
  private readonly history: RestoredHistory;
  /** Buffered input. Between slices it is shorter than the next part. */
  private readonly pending = new ByteWriter();
  private next: Part | null = { bytes: imageHeaderBytes, take: (reader) => this.takeHeader(reader) };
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
  ) {
    this.history = new RestoredHistory(state.keys);
  }

  /** Throws {@link CorruptError} if the image is corrupt; the restoration cannot continue after that. */
  push(slice: Uint8Array): void {
    const { pending } = this;
    pending.bytes(slice);
    const reader = new ByteReader(pending.peek());
    while (this.next !== null && reader.remaining >= this.next.bytes) this.next = this.next.take(reader);
    if (this.next === null && reader.remaining > 0) throw new CorruptError("trailing bytes after the snapshot data");
    const taken = reader.position;
    if (taken === 0) return;
    this.checksum = crc32(pending.peek().subarray(0, taken), this.checksum);
    const rest = pending.peek().subarray(taken);
    pending.reset();
    pending.bytes(rest); // moves the remainder to the front; overlapping copies are safe
  }

  /** Returns the state after the whole image was pushed. Throws {@link CorruptError} if it is truncated. */
  finish(): StoreState {
    if (this.next !== null) throw new CorruptError("the snapshot data is truncated");
    return this.state;
  }

  private takeHeader(reader: ByteReader): Part {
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
  private section(): Part {
    if (this.sectionCount === this.sectionsMax)
      return { bytes: 1 + imageEndBytes + 4, take: (reader) => this.takeEnd(reader) };
    return { bytes: sectionHeadBytes, take: (reader) => this.takeSectionHead(reader) };
  }

  private takeSectionHead(reader: ByteReader): Part {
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
        return this.takeItems(reader, this.keys(), count, null);
      case changesSection:
        return this.takeItems(reader, this.changes(), count, null);
      case answersSection:
        return this.takeItems(reader, this.answers(), count, null);
      case leasesSection:
        return this.takeItems(reader, this.leases(), count, null);
      case levelSection:
        return this.takeItems(reader, this.level(), count, null);
      case rulesSection:
        return this.takeItems(reader, this.rules(), count, null);
      case spacesSection:
        return this.takeItems(reader, this.spaces(), count, null);
      case recordsSection:
        return this.takeItems(reader, this.records(), count, null);
      case aliasesSection:
        return this.takeItems(reader, this.aliases(), count, null);
      case compactedKeysSection:
        return this.takeItems(reader, this.compactedKeys(), count, null);
    }
  }

  private settings(count: number): Part {
    if (count !== settingNames.length) throw new CorruptError(`${count} settings, not ${settingNames.length}`);
    return {
      bytes: count * settingBytes,
      take: (reader) => {
        this.state.settings = { ...this.state.settings, ...decodeSettings(reader.bytes(count * settingBytes)) };
        return this.section();
      },
    };
  }

  /**
   * Decodes all complete items that are available. If the first item's head was already read, `rest` is its remaining
   * length.
   */
  private takeItems(reader: ByteReader, items: Items, missing: number, rest: number | null): Part {
    let needed = rest;
    for (let left = missing; left > 0; left--) {
      if (needed === null) {
        if (reader.remaining < items.headBytes)
          return { bytes: items.headBytes, take: (more) => this.takeItems(more, items, left, null) };
        needed = items.takeHead(reader);
      }
      if (reader.remaining < needed) {
        const bytes = needed;
        return { bytes, take: (more) => this.takeItems(more, items, left, bytes) };
      }
      items.takeRest(reader);
      needed = null;
    }
    items.end();
    return this.section();
  }

  private keys(): Items {
    const { keys } = this.state;
    const stamp = emptyStamp();
    const sorted: KeyNumber[] = [];
    return {
      headBytes: stampBytes,
      takeHead: (reader) => readStamp(reader, stamp),
      takeRest: (reader) => {
        const bytes = reader.bytes(stamp.keyLength);
        const last = sorted.at(-1);
        if (last !== undefined && !keys.isAfter(bytes, last))
          throw new CorruptError("the keys of the snapshot are not in order");
        if (stamp.modRevision > keys.revision) throw new CorruptError("a key is newer than the snapshot");
        if (stamp.version === 0) throw new CorruptError("the snapshot holds a nonexistent key");
        sorted.push(keys.restoreKey(bytes, stamp, reader.bytes(stamp.valueLength)));
      },
      end: () => {
        keys.restoreOrder(sorted);
      },
    };
  }

  private changes(): Items {
    const { history, compactedRevision } = this;
    const stamp = emptyStamp();
    let change: ChangeHead = { isDelete: false, replacedNothing: true, revision: 0 };
    return {
      headBytes: changeHeadBytes + stampBytes,
      takeHead: (reader) => {
        change = readChangeHead(reader);
        return readStamp(reader, stamp);
      },
      takeRest: (reader) => {
        if (change.revision <= compactedRevision) throw new CorruptError("the snapshot holds a compacted change");
        const key = reader.bytes(stamp.keyLength);
        const value = reader.bytes(stamp.valueLength);
        history.addOlder(key, change, change.replacedNothing ? null : { stamp, value });
      },
      end: () => {
        history.finish(compactedRevision);
      },
    };
  }

  private answers(): Items {
    const { sessions } = this.state;
    let head: AnswerHead = { sessionLength: 0, answerLength: 0, born: 0, seq: 0, forgotten: 0 };
    return {
      headBytes: answerHeadBytes,
      takeHead: (reader) => {
        head = readAnswerHead(reader);
        return head.sessionLength + head.answerLength;
      },
      takeRest: (reader) => {
        const { sessionLength, answerLength, ...id } = head;
        const session = keyText(reader.bytes(sessionLength));
        sessions.restore({ ...id, session, answer: reader.bytes(answerLength).slice() });
      },
      end: () => {
        sessions.restoreCounts(this.sessionCounts);
      },
    };
  }

  private leases(): Items {
    const { leases } = this.state.keys;
    return {
      headBytes: leaseBytes,
      takeHead: (reader) => {
        const lease = readLeaseState(reader);
        if (lease.renewal > this.leaseCount || !leases.restore(lease))
          throw new CorruptError("the snapshot holds an invalid lease");
        return 0;
      },
      takeRest: () => undefined,
      end: () => {
        if (!leases.restoreCount(this.leaseCount))
          throw new CorruptError("a key in the snapshot refers to a missing lease");
      },
    };
  }

  private level(): Items {
    return {
      headBytes: levelBytes,
      takeHead: (reader) => {
        this.state.level = reader.u53();
        if (this.state.level > levelKnown) throw new CorruptError("the snapshot requires a newer proa");
        return 0;
      },
      takeRest: () => undefined,
      end: () => {
        if (this.state.level === 0) throw new CorruptError("the snapshot has no feature level");
      },
    };
  }

  private rules(): Items {
    return withLength((reader, length) => {
      this.state.rules = Rules.decode(new ByteReader(reader.bytes(length)));
    });
  }

  private spaces(): Items {
    return withLength((reader, length) => {
      this.state.spaces = Spaces.decode(new ByteReader(reader.bytes(length)));
    });
  }

  private records(): Items {
    return withLength((reader, length) => {
      this.state.records = Records.decode(new ByteReader(reader.bytes(length)));
    });
  }

  private aliases(): Items {
    return {
      headBytes: 0,
      takeHead: () => leaseAliasBytes,
      takeRest: (reader) => this.state.keys.leases.aliases.set(readLeaseAlias(reader)),
      end: () => undefined,
    };
  }

  private compactedKeys(): Items {
    return withLength((reader, length) => this.state.keys.compactedKeys.add(reader.bytes(length)));
  }

  private takeEnd(reader: ByteReader): null {
    const tag = reader.u8();
    if (tag !== endSection) throw new CorruptError(`snapshot section ${tag} is unknown or out of order`);
    const { itemCount, stateHash } = readImageEnd(reader);
    const checksum = crc32(this.pending.peek().subarray(0, reader.position), this.checksum);
    if (reader.u32() !== checksum) throw new CorruptError("the snapshot data does not match its checksum");
    if (itemCount !== this.itemCount) throw new CorruptError(`${this.itemCount} of ${itemCount} items`);
    if (stateHash !== this.state.hash()) throw new CorruptError("the snapshot data does not match its state hash");
    return null;
  }
}

/** Items that have their own encoding, each prefixed with its length. */
function withLength(take: (reader: ByteReader, length: number) => void): Items {
  let length = 0;
  return {
    headBytes: lengthHeadBytes,
    takeHead: (reader) => (length = reader.u32()),
    takeRest: (reader) => take(reader, length),
    end: () => undefined,
  };
}
