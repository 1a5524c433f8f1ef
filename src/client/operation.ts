/** The interface that every client command and query implements for encoding and decoding. */
import type { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";

/**
 * `linearizable` sees every acknowledged write. `lease` does the same with lower latency, assuming bounded clock drift.
 * `stale` reads the local state of the contacted node.
 */
export type Consistency = "linearizable" | "lease" | "stale";

export interface Operation<T> {
  readonly kind: "write" | "read";
  /** Applies to reads; writes are linearizable. */
  readonly consistency: Consistency;
  /** The operation's name in error messages, after "Cannot ": "put greeting". */
  readonly operationName: string;
  /** The approximate size of the request or its response in a frame. */
  readonly bytes: number;
  /** Set for a put above the default limit on values. Such a put fills a frame of its own. */
  readonly hasLargeValue?: boolean;
  /** Appends exactly one command or query, again for each retry. Throws a {@link ProaError} if it is invalid. */
  encode(writer: ByteWriter): void;
  /** Decodes exactly one result, and keeps no view of the reader's buffer. Throws a `CorruptError`. */
  decode(reader: ByteReader): T;
}
