/** Limits the memory that the open streams of all connections take, apart from their messages. */
import type { HeaderField } from "./static_table.ts";

/** A stream with the state of its handler, and one header field apart from its text. */
const streamBytes = 2048;
const fieldBytes = 32;
/** A connection may always use this much, so that the streams of other connections cannot keep it from calling. */
const guaranteedBytes = 256 * 1024;

/** The memory that is left for the streams of all connections of a port. */
export interface StreamBudget {
  bytesLeft: number;
}

/** The part of one connection. */
export class OpenStreams {
  private bytes = 0;

  constructor(private readonly budget: StreamBudget) {}

  /** Returns false, and charges nothing, if the stream must be refused. */
  add(bytes: number): boolean {
    if (bytes > this.budget.bytesLeft && this.bytes + bytes > guaranteedBytes) return false;
    this.bytes += bytes;
    this.budget.bytesLeft -= bytes;
    return true;
  }

  delete(bytes: number): void {
    this.bytes -= bytes;
    this.budget.bytesLeft += bytes;
  }
}

/** The charge for a stream with these request headers. */
export function openBytesOf(fields: readonly HeaderField[]): number {
  return fields.reduce((sum, { name, value }) => sum + fieldBytes + name.length + value.length, streamBytes);
}
