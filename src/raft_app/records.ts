/** Snapshot data as a stream: a version byte, then records that each start with a 32-bit length. */
import { u32At } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError, UnknownVersionError } from "../lib/errors.ts";
import type { ImageSink, ImageSource } from "../driver/mod.ts";
import { formatVersion } from "./batch.ts";

/** Whether a snapshot is an iterator of parts. Arrays and maps are single values. */
export function isIterator(state: unknown): state is IterableIterator<unknown> {
  return typeof state === "object" && state !== null && Symbol.iterator in state && "next" in state;
}

/** Pulls records from an iterator as slices are requested. */
export class RecordSource implements ImageSource {
  /** Whether the iterator has ended or was closed. */
  isDone = false;
  private readonly buffer = new ByteWriter();
  private offset = 0;

  constructor(private readonly records: Iterator<Uint8Array>) {
    this.buffer.u8(formatVersion);
  }

  next(bytesMax: number): Uint8Array | null {
    const { buffer } = this;
    if (this.offset === buffer.length) {
      buffer.reset();
      this.offset = 0;
    }
    while (!this.isDone && this.offset === 0 && buffer.length < bytesMax) this.pull();
    const slice = buffer.peek().subarray(this.offset, this.offset + bytesMax);
    this.offset += slice.length;
    return slice.length === 0 ? null : slice;
  }

  close(): void {
    this.isDone = true;
    this.records.return?.();
  }

  private pull(): void {
    const record = this.records.next();
    if (record.done === true) this.isDone = true;
    else {
      this.buffer.u32(record.value.length);
      this.buffer.bytes(record.value);
    }
  }
}

/** Collects records, and passes them on once the snapshot is complete. */
export class RecordSink implements ImageSink {
  private readonly records: Uint8Array[] = [];
  private readonly buffer = new ByteWriter();
  private expected: "version" | "length" | "record" = "version";
  private expectedBytes = 1;

  constructor(private readonly onComplete: (records: Uint8Array[]) => void) {}

  push(slice: Uint8Array): void {
    for (let offset = 0; offset < slice.length;) {
      const piece = slice.subarray(offset, offset + this.expectedBytes - this.buffer.length);
      this.buffer.bytes(piece);
      offset += piece.length;
      while (this.buffer.length === this.expectedBytes) this.takeField(); // twice for an empty record
    }
  }

  finish(): void {
    if (this.expected !== "length" || this.buffer.length > 0) throw new CorruptError("the snapshot is truncated");
    this.onComplete(this.records);
  }

  private takeField(): void {
    const { buffer, expected } = this;
    if (expected === "version" && buffer.peek()[0] !== formatVersion)
      throw new UnknownVersionError("the snapshot has an unknown format");
    if (expected === "record") this.records.push(buffer.copied());
    this.expected = expected === "length" ? "record" : "length";
    this.expectedBytes = expected === "length" ? u32At(buffer.peek(), 0) : 4;
    buffer.reset();
  }
}
