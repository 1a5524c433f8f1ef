/**
 * Decodes the header blocks of one connection (HPACK, RFC 7541). Each block can change the dynamic table for the next.
 */
import { CorruptError } from "../../lib/errors.ts";
import { huffmanLength, decodeHuffman } from "./huffman.ts";
import { type HeaderField, staticTable } from "./static_table.ts";

/** The size of a table entry in addition to its name and value. Bytes. */
const entryOverhead = 32;
/** How many decoded field lists are cached for reuse. */
const cachedListsMax = 8;
/** The largest integer that can be meaningful in a header block. */
const integerMax = 0x0fff_ffff;

/** An entry of the dynamic table. */
interface Entry extends HeaderField {
  /** The size of the entry in the dynamic table. */
  readonly bytes: number;
}

const noBlock: Uint8Array = new Uint8Array(0);
const staticEntries: readonly Entry[] = staticTable.map(({ name, value }) => entryOf(name, value, value.length));

export interface HpackLimits {
  /** The dynamic table size that was advertised to the peer. Bytes. */
  readonly tableBytes: number;
  /** The size limit for the fields of one block. Bytes. */
  readonly listBytesMax: number;
  /** An unused field that is dropped. For gRPC this is the timeout, which differs in each call. */
  readonly ignoredField?: string;
}

export class HpackDecoder {
  /** Ordered from oldest to newest. Entries before `first` have been evicted. */
  private entries: Entry[] = [];
  private first = 0;
  private tableBytes = 0;
  private tableBytesMax: number;
  private block = noBlock;
  private at = 0;
  /** The cached field lists, and the next slot to replace. */
  private readonly cachedLists: (readonly HeaderField[])[] = [];
  private nextCacheSlot = 0;
  /** The cached list that was returned last. Most blocks repeat it, and then need no list of their own. */
  private lastList: readonly HeaderField[] = [];

  constructor(private readonly limits: HpackLimits) {
    this.tableBytesMax = limits.tableBytes;
  }

  /**
   * Decodes the fields of a complete block, in order. Equal blocks usually return the same array, so callers can cache
   * by identity. Throws {@link CorruptError}, after which no further block can be decoded.
   */
  decode(block: Uint8Array): readonly HeaderField[] {
    const { listBytesMax, ignoredField } = this.limits;
    this.block = block;
    this.at = 0;
    const { lastList } = this;
    let fields: HeaderField[] | null = null;
    let count = 0;
    let listBytes = 0;
    while (this.at < block.length) {
      const field = this.next(count === 0);
      if (field === null) continue;
      listBytes += field.bytes;
      if (listBytes > listBytesMax) throw new CorruptError("a request with too many headers");
      if (field.name === ignoredField) continue;
      if (fields !== null || field !== lastList[count]) (fields ??= lastList.slice(0, count)).push(field);
      count++;
    }
    this.block = noBlock; // it is a view of a whole chunk of input
    if (fields === null && count === lastList.length) return lastList;
    fields ??= lastList.slice(0, count);
    if (listBytes > this.limits.tableBytes) return fields;
    return (this.lastList = this.findCachedList(fields) ?? this.cacheList(fields));
  }

  /** Returns the cached list with the same fields. Fields from the table are identical objects, and others are rare. */
  private findCachedList(fields: readonly HeaderField[]): readonly HeaderField[] | null {
    const { length } = fields;
    for (const list of this.cachedLists) {
      let matched = list.length === length ? 0 : -1;
      while (matched >= 0 && matched < length && list[matched] === fields[matched]) matched++;
      if (matched === length) return list;
    }
    return null;
  }

  private cacheList(fields: readonly HeaderField[]): readonly HeaderField[] {
    this.cachedLists[this.nextCacheSlot] = fields;
    this.nextCacheSlot = (this.nextCacheSlot + 1) % cachedListsMax;
    return fields;
  }

  /** The next field; null after a table size update, which is allowed only at the start of a block. */
  private next(isFirst: boolean): Entry | null {
    const byte = this.block[this.at] ?? 0;
    if (byte >= 0x80) return this.entry(this.number(7));
    if (byte >= 0x40) return this.addToTable(this.literal(6));
    if (byte < 0x20) return this.literal(4);
    const size = this.number(5);
    if (!isFirst || size > this.limits.tableBytes) throw new CorruptError("invalid header table size");
    this.tableBytesMax = size;
    this.evict();
    return null;
  }

  private literal(prefixBits: number): Entry {
    const index = this.number(prefixBits);
    const name = index === 0 ? this.text() : this.entry(index).name;
    if (name === this.limits.ignoredField) return entryOf(name, "", this.textLength());
    const value = this.text();
    return entryOf(name, value, value.length);
  }

  private addToTable(entry: Entry): Entry {
    this.entries.push(entry);
    this.tableBytes += entry.bytes;
    if (this.tableBytes > this.tableBytesMax) this.evict();
    return entry;
  }

  private evict(): void {
    while (this.tableBytes > this.tableBytesMax) this.tableBytes -= this.entries[this.first++]?.bytes ?? 0;
    if (2 * this.first < this.entries.length) return;
    this.entries = this.entries.slice(this.first);
    this.first = 0;
  }

  private entry(index: number): Entry {
    const position = this.entries.length - (index - staticEntries.length);
    const entry =
      index <= staticEntries.length
        ? staticEntries[index - 1]
        : position < this.first
          ? undefined
          : this.entries[position];
    if (entry === undefined) throw new CorruptError("invalid header table index");
    return entry;
  }

  /** An integer that begins in the lowest bits of the next byte. */
  private number(prefixBits: number): number {
    const { block } = this;
    const prefixMax = (1 << prefixBits) - 1;
    let value = (block[this.at++] ?? 0) & prefixMax;
    if (value < prefixMax) return value;
    for (let factor = 1; ; factor *= 128) {
      const byte = block[this.at++];
      if (byte === undefined) throw new CorruptError("a header block is truncated");
      value += (byte & 0x7f) * factor;
      if (value > integerMax || factor > integerMax)
        throw new CorruptError("a number in a header block that is too large");
      if (byte < 0x80) return value;
    }
  }

  private text(): string {
    const { block } = this;
    const isHuffmanCoded = (block[this.at] ?? 0) >= 0x80;
    const start = this.skipString();
    if (isHuffmanCoded) return decodeHuffman(block, start, this.at);
    return Buffer.from(block.buffer, block.byteOffset + start, this.at - start).toString("latin1");
  }

  /** Skips a string literal and returns its length. */
  private textLength(): number {
    const { block } = this;
    const isHuffmanCoded = (block[this.at] ?? 0) >= 0x80;
    const start = this.skipString();
    return isHuffmanCoded ? huffmanLength(block, start, this.at) : this.at - start;
  }

  /** Skips a string literal and returns its offset. */
  private skipString(): number {
    const length = this.number(7);
    const start = this.at;
    this.at += length;
    if (this.at > this.block.length || start > this.block.length) throw new CorruptError("a header block is truncated");
    return start;
  }
}

function entryOf(name: string, value: string, valueLength: number): Entry {
  return { name, value, bytes: entryOverhead + name.length + valueLength };
}
