/**
 * Encodes changes to cluster records (src/store/records.ts). All changes of one command are applied atomically.
 *
 *     body of "records"   changes back to back
 *     change              u8 flags (1: has a value, 2: has a condition), name, [u53 ifRevision], [value]
 *     name, value         u16 length, UTF-8
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError, invalidRequest } from "../lib/errors.ts";
import { writeBodyCommand } from "./command_codec.ts";
import { readShortBytes, writeName } from "./rules_codec.ts";

export interface RecordChange {
  /** By convention `<feature>/<item>`. */
  readonly name: string;
  /** By convention JSON. Null deletes the record. */
  readonly value: string | null;
  /** The revision that the record must have; 0 requires that it does not exist. */
  readonly ifRevision?: number;
}

/** The limit for the name and the value of one record together. */
export const recordBytesMax = 0xffff;

const flagValue = 1;
const flagCondition = 2;

/** Appends one command. Throws INVALID_REQUEST if a record exceeds {@link recordBytesMax}. */
export function writeRecordChanges(writer: ByteWriter, changes: readonly RecordChange[]): void {
  const body = new ByteWriter(256);
  for (const { name, value, ifRevision } of changes) {
    if (new TextEncoder().encode(name + (value ?? "")).length > recordBytesMax)
      throw invalidRequest("store the cluster record", `it is larger than ${recordBytesMax} bytes`);
    body.u8((value === null ? 0 : flagValue) | (ifRevision === undefined ? 0 : flagCondition));
    writeName(body, name);
    if (ifRevision !== undefined) body.u53(ifRevision);
    if (value !== null) writeName(body, value);
  }
  writeBodyCommand(writer, "records", body.peek());
}

/** Decodes the body of a command. Throws {@link CorruptError}. */
export function decodeRecordChanges(body: Uint8Array): readonly RecordChange[] {
  const reader = new ByteReader(body);
  const changes: RecordChange[] = [];
  while (reader.remaining > 0) {
    const flags = reader.u8();
    if (flags > (flagValue | flagCondition)) throw new CorruptError(`unknown flags ${flags} in a record change`);
    changes.push({
      name: readText(reader),
      ...((flags & flagCondition) !== 0 && { ifRevision: reader.u53() }),
      value: (flags & flagValue) === 0 ? null : readText(reader),
    });
  }
  return changes;
}

/** Rejects bytes that would change in length when the store encodes the text again for a snapshot. */
function readText(reader: ByteReader): string {
  const bytes = readShortBytes(reader);
  const text = new TextDecoder().decode(bytes);
  if (new TextEncoder().encode(text).length !== bytes.length) throw new CorruptError("a record is not valid UTF-8");
  return text;
}
