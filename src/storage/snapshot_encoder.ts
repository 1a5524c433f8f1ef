/** Encodes snapshot data that arrives in slices of any size as a snapshot file. Does no I/O. */
import { assert } from "../lib/assert.ts";
import {
  chunkBytesDefault,
  chunkChecksum,
  chunkHeaderBytes,
  chainChecksum,
  encodeTrailer,
  encodeHeader,
} from "./snapshot_format.ts";
import type { SnapshotMeta } from "./snapshots.ts";

/** The initial buffer size, which avoids allocating a whole chunk for a small snapshot. */
const initialCapacityBytes = 4096;

export class SnapshotEncoder {
  /** The chunk being filled, preceded by space for its header. Grows to the size of a whole chunk. */
  private chunk = new Uint8Array(chunkHeaderBytes + initialCapacityBytes);
  private readonly headerChecksum: number;
  private filled = 0;
  private chunkCount = 0;
  private chunksChecksum = 0;
  private total = 0;

  /** `write` gets the bytes of the file in order and must not keep them. */
  constructor(
    meta: SnapshotMeta,
    private readonly write: (bytes: Uint8Array) => void,
  ) {
    const { bytes, checksum } = encodeHeader(meta, chunkBytesDefault);
    this.headerChecksum = checksum;
    write(bytes);
  }

  /** The bytes of snapshot data appended so far. */
  get bytes(): number {
    return this.total;
  }

  append(slice: Uint8Array): void {
    for (let rest = slice; rest.length > 0;) {
      const part = rest.subarray(0, chunkBytesDefault - this.filled);
      this.ensureCapacity(this.filled + part.length);
      this.chunk.set(part, chunkHeaderBytes + this.filled);
      this.filled += part.length;
      if (this.filled === chunkBytesDefault) this.writeChunk();
      rest = rest.subarray(part.length);
    }
    this.total += slice.length;
  }

  finish(): void {
    if (this.filled > 0) this.writeChunk();
    const { chunkCount, chunksChecksum, total } = this;
    this.write(encodeTrailer({ checksum: this.headerChecksum }, { bytes: total, chunkCount, chunksChecksum }));
  }

  /** Grows the buffer to hold `bytes` of one chunk, including the bytes that it already holds. */
  private ensureCapacity(bytes: number): void {
    const capacity = this.chunk.length - chunkHeaderBytes;
    if (bytes <= capacity) return;
    const grown = new Uint8Array(chunkHeaderBytes + Math.min(chunkBytesDefault, Math.max(bytes, 2 * capacity)));
    grown.set(this.chunk.subarray(0, chunkHeaderBytes + this.filled));
    this.chunk = grown;
  }

  private writeChunk(): void {
    assert(this.filled > 0, "no chunk is empty");
    const rawChunk = this.chunk.subarray(0, chunkHeaderBytes + this.filled);
    this.chunkCount++;
    const header = { checksum: this.headerChecksum };
    const checksum = chunkChecksum(header, this.chunkCount, rawChunk.subarray(chunkHeaderBytes));
    const view = new DataView(rawChunk.buffer, 0, chunkHeaderBytes);
    view.setUint32(0, this.filled);
    view.setUint32(4, checksum);
    this.chunksChecksum = chainChecksum(this.chunksChecksum, checksum);
    this.write(rawChunk);
    this.filled = 0;
  }
}
