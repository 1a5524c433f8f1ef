/** Encodes messages of any size without blocking the event loop. The results equal those of binary.ts and json.ts. */
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { concatInSlices, isHeavy, jsonInSlices, slicesOf } from "../../../service/slices.ts";
import { writeMessage, writeMessageHead } from "./binary.ts";
import { jsonOfMessage } from "./json.ts";
import type { Fields, MessageType, NamedField } from "./schema.ts";

type Values = Readonly<Record<string, unknown>>;

export async function encodeInSlices(type: MessageType<Fields>, message: Values): Promise<Uint8Array> {
  return concatInSlices(await partsOf(type, message));
}

/** The fields of a message, and the items of a repeated field, can be encoded separately and concatenated. */
async function partsOf(type: MessageType<Fields>, message: Values): Promise<readonly Uint8Array[]> {
  const parts: Uint8Array[] = [];
  for await (const { field, items, heavy } of fieldSlicesOf(type, message)) {
    const writer = new ByteWriter();
    const inner = heavy === null ? [] : await partsOf(heavy.type, heavy.message);
    if (heavy === null) writeMessage(writer, type, { [field.name]: field.isRepeated ? items : items[0] });
    else
      writeMessageHead(
        writer,
        field.number,
        inner.reduce((sum, { length }) => sum + length, 0),
      );
    parts.push(writer.peek());
    for (const part of inner) parts.push(part);
  }
  return parts;
}

export async function jsonTextInSlices(type: MessageType<Fields>, message: Values): Promise<string | Uint8Array> {
  return jsonInSlices(isHeavy(message) ? await jsonOfLargeMessage(type, message) : jsonOfMessage(type, message));
}

async function jsonOfLargeMessage(type: MessageType<Fields>, message: Values): Promise<Values> {
  const json: Record<string, unknown> = {};
  for await (const { field, items, heavy } of fieldSlicesOf(type, message)) {
    const { name, isRepeated } = field;
    const value =
      heavy === null
        ? jsonOfMessage(type, { [name]: isRepeated ? items : items[0] })[name]
        : await jsonOfLargeMessage(heavy.type, heavy.message);
    if (!isRepeated) json[name] = value;
    else
      for (const item of heavy === null ? (value as unknown[]) : [value]) ((json[name] ??= []) as unknown[]).push(item);
  }
  return json;
}

/** A slice of the values of one field. */
interface FieldSlice {
  readonly field: NamedField;
  readonly items: readonly unknown[];
  /** Set if the slice is one nested message that must be split further. */
  readonly heavy: { readonly type: MessageType<Fields>; readonly message: Values } | null;
}

async function* fieldSlicesOf(type: MessageType<Fields>, message: Values): AsyncGenerator<FieldSlice> {
  for (const field of type.list) {
    const value = message[field.name];
    if (value === undefined || value === null) continue;
    for await (const items of slicesOf(field.isRepeated ? (value as readonly unknown[]) : [value])) {
      const [first] = items;
      const heavy =
        field.message !== null && isHeavy(first) ? { type: field.message(), message: first as Values } : null;
      yield { field, items, heavy };
    }
  }
}
