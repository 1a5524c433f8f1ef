/**
 * Detects when the write-ahead log is long enough for a checkpoint. Reads the file directly, because older versions of
 * SQLite treat `wal_checkpoint(NOOP)` as a real checkpoint.
 */
import { closeSync, openSync, readSync } from "node:fs";

const saltsBytes = 8;
/**
 * The offsets of the salts in the log header and in a frame header. The salts match if the frame was written since the
 * log was last restarted.
 */
const headerSaltsOffset = 16;
const frameSaltsOffset = 8;

/** A measurement takes two system calls, so up to this many small writes share one. Each adds a few frames at most. */
const smallWritesMax = 8;

export class WalGauge {
  private unmeasuredWrites = 0;
  private file: number | null = null;
  private readonly current = new Uint8Array(saltsBytes);
  private readonly found = new Uint8Array(saltsBytes);
  private readonly saltsOffset: number;

  constructor(
    private readonly path: string,
    { frames, frameBytes }: { readonly frames: number; readonly frameBytes: number },
  ) {
    this.saltsOffset = 32 + (frames - 1) * frameBytes + frameSaltsOffset;
  }

  /** Whether the log has reached the frame limit. Call it after a write, when the file exists. */
  isFull({ wasSmall }: { readonly wasSmall: boolean }): boolean {
    if (wasSmall && ++this.unmeasuredWrites < smallWritesMax) return false;
    const isFull = this.measure();
    this.unmeasuredWrites = isFull ? smallWritesMax : 0;
    return isFull;
  }

  private measure(): boolean {
    this.file ??= openSync(this.path, "r");
    if (readSync(this.file, this.found, 0, saltsBytes, this.saltsOffset) < saltsBytes) return false;
    readSync(this.file, this.current, 0, saltsBytes, headerSaltsOffset);
    return this.found.every((byte, at) => byte === this.current[at]);
  }

  close(): void {
    if (this.file !== null) closeSync(this.file);
    this.file = null;
  }
}
