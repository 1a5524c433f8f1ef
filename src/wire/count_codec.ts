/**
 * The encoding of the query that counts the keys in a range, and of its response. A large range is counted in parts;
 * each response gives the start of the next part.
 *
 *     count      u53 revision (0: current), u16 startLength, start, u16 endLength, end
 *     answer     as in answer_codec; body: u32 count, u8 more, the start of the next part to the end
 */
import type { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { readResponseEnvelope } from "./response_codec.ts";
import type { KeyRange } from "./command_codec.ts";
import { validateBoundLength, type ValidationFailure, throwIfInvalid } from "./limits.ts";

export interface CountQuery extends KeyRange {
  readonly kind: "count";
  /** The revision to read at; null for the current one. */
  readonly revision: number | null;
}

export interface CountResponse {
  /** The store's revision. */
  readonly revision: number;
  readonly count: number;
  /** The key to continue counting from; null if the count is complete. */
  readonly next: Uint8Array | null;
}

/** The maximum number of keys counted per response. Bounds the time for which a node does not serve its peers. */
export const countedKeysMax = 200_000;

const statusOk = 0;

/** Appends the body of the query. Throws a {@link ProaError} when a bound is too long. */
export function writeCountBody(writer: ByteWriter, query: Omit<CountQuery, "kind">): void {
  const { start, end, revision } = query;
  throwIfInvalid(validateCountQuery(query));
  writer.u53(revision ?? 0);
  writer.u16(start.length);
  writer.bytes(start);
  writer.u16(end?.length ?? 0);
  if (end !== null) writer.bytes(end);
}

/** Reads the body of the query; bounds are views. Throws {@link CorruptError}. */
export function decodeCountBody(reader: ByteReader): CountQuery {
  const revision = reader.u53() || null;
  const start = reader.bytes(reader.u16());
  const end = reader.bytes(reader.u16());
  if (reader.remaining > 0) throw new CorruptError("unexpected trailing bytes");
  return { kind: "count", revision, start, end: end.length === 0 ? null : end };
}

export function validateCountQuery({ start, end }: KeyRange): ValidationFailure | null {
  return validateBoundLength("count", "start", start.length) ?? validateBoundLength("count", "end", end?.length ?? 0);
}

export function writeCountResponse(writer: ByteWriter, { revision, count, next }: CountResponse): void {
  writer.u32(1 + 8 + 4 + 1 + (next?.length ?? 0));
  writer.u8(statusOk);
  writer.u53(revision);
  writer.u32(count);
  writer.u8(next === null ? 0 : 1);
  if (next !== null) writer.bytes(next);
}

/** Throws {@link CorruptError}, COMPACTED or FUTURE_REVISION. The next start is a view. */
export function readCountResponse(reader: ByteReader): CountResponse {
  const { status, revision, body } = readResponseEnvelope(reader);
  if (status !== statusOk) throw new CorruptError(`unknown response status ${status} for a count`);
  const count = body.u32();
  const more = body.u8() === 1;
  const next = body.bytes(body.remaining);
  return { revision, count, next: more ? next : null };
}
