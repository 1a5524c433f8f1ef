/** Encodes one item of `RangeResponse.kvs` directly from the store's memory, without a message object. */
import type { ByteWriter } from "../../../lib/byte_writer.ts";
import { type StoredState, writeValue } from "../../../wire/mod.ts";
import { varintBytes, writeVarint } from "./binary.ts";
import type { Id } from "./schema.ts";

interface Key {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** The bytes that {@link writeItem} appends. */
export function itemBytes(key: Key, state: StoredState, lease: Id, keysOnly: boolean): number {
  return delimitedBytes(contentBytes(key, state, lease, keysOnly));
}

export function writeItem(writer: ByteWriter, key: Key, state: StoredState, lease: Id, keysOnly: boolean): void {
  writeNumber(writer, 0x12, contentBytes(key, state, lease, keysOnly));
  writeNumber(writer, 0x0a, key.end - key.start);
  writer.copy(key.bytes, key.start, key.end);
  writeNumber(writer, 0x10, state.createRevision);
  writeNumber(writer, 0x18, state.modRevision);
  writeNumber(writer, 0x20, state.version);
  if (!keysOnly) {
    writeNumber(writer, 0x2a, state.length);
    writeValue(writer, state);
  }
  writeNumber(writer, 0x30, lease);
}

/** Appends a one-byte tag and a number or length. Zero is omitted, as protobuf requires. */
export function writeNumber(writer: ByteWriter, tag: number, value: Id): void {
  if (value === 0) return;
  writer.u8(tag);
  writeVarint(writer, value);
}

function contentBytes(key: Key, state: StoredState, lease: Id, keysOnly: boolean): number {
  const numbers = numberBytes(state.createRevision) + numberBytes(state.modRevision) + numberBytes(state.version);
  return (
    delimitedBytes(key.end - key.start) + numbers + (keysOnly ? 0 : delimitedBytes(state.length)) + numberBytes(lease)
  );
}

function delimitedBytes(length: number): number {
  return numberBytes(length) + length;
}

function numberBytes(value: Id): number {
  return value === 0 ? 0 : 1 + varintBytes(value);
}
