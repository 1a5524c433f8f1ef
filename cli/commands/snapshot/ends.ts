/** The beginning and the end of a saved snapshot that went by: they say what it holds. Keeps nothing of what is between. */
import { CorruptError } from "../../../src/lib/errors.ts";
import type { FileBytes } from "../../../src/storage/mod.ts";

/** More than the head of any snapshot, with all members. */
const firstBytesMax = 256 * 1024;
/** More than its checksums and the digest. */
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
