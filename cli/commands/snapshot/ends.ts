/** Keeps the first and last bytes of a streamed snapshot, which hold its metadata, and discards the rest. */
import { CorruptError } from "../../../src/lib/errors.ts";
import type { FileBytes } from "../../../src/storage/mod.ts";

/** Exceeds the header of any snapshot, including the member list. */
const firstBytesMax = 256 * 1024;
/** Exceeds the trailing checksums and the digest. */
const lastBytesMax = 4096;

export class SnapshotEnds implements FileBytes {
  size = 0;
  private readonly first: Uint8Array[] = [];
  private firstBytes = 0;
  private last = new Uint8Array(0);

  append(bytes: Uint8Array): void {
    this.size += bytes.length;
    if (this.firstBytes < firstBytesMax) {
      const kept = bytes.slice(0, firstBytesMax - this.firstBytes);
      this.first.push(kept);
      this.firstBytes += kept.length;
    }
    const joined = Buffer.concat([this.last, bytes.subarray(-lastBytesMax)]);
    this.last = new Uint8Array(joined.subarray(-lastBytesMax));
  }

  read({ position, length }: { readonly position: number; readonly length: number }): Uint8Array {
    if (position + length <= this.firstBytes)
      return new Uint8Array(Buffer.concat(this.first).subarray(position, position + length));
    const start = position - (this.size - this.last.length);
    if (start < 0 || start + length > this.last.length) throw new CorruptError("it is not kept");
    return this.last.slice(start, start + length);
  }

  close(): void {
    this.first.length = 0;
  }
}
