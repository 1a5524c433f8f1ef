/** The first record of a snapshot, in MessagePack. */
import { messagePack } from "./codec.ts";
import type { SessionsState } from "./sessions.ts";
import { ByteWriter } from "../lib/byte_writer.ts";

export interface SnapshotHeader extends SessionsState {
  readonly sequence: number;
  readonly isStream: boolean;
}

/** MessagePack's type byte for an array with a 32-bit length. */
const array32 = 0xdd;

/** Yields null between the steps, and the record at the end. Encoding 100,000 requests at once would stall the program. */
export function* encodeHeader({ requests, ...fields }: SnapshotHeader): Generator<Uint8Array | null, void, void> {
  const writer = new ByteWriter();
  writer.bytes(messagePack.encode({ ...fields, requests: [] }).subarray(0, -1)); // the last byte is the empty array
  writer.u8(array32);
  writer.u32(requests.length);
  for (const request of requests) {
    writer.bytes(messagePack.encode(request));
    yield null;
  }
  yield writer.peek();
}

export function decodeHeader(record: Uint8Array): SnapshotHeader {
  return messagePack.decode(record) as SnapshotHeader;
}
