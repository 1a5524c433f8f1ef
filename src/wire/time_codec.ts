/**
 * The encoding of the leader's clock, and of the responses that map between times and revisions. All of them require
 * the feature level `time`. A time is a whole number of seconds since 1970.
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { fields, oneOf, repeated, u53, type ValueOf } from "../lib/codec.ts";
import { CorruptError } from "../lib/errors.ts";
import { writeBodyCommand } from "./command_codec.ts";
import { optionalU53 } from "./common_fields.ts";
import { readResponseEnvelope, writeResponse } from "./response_codec.ts";

export type RevisionAt = ValueOf<typeof revisionAt>;
const revisionAt = fields({
  /**
   * - `tooOld`: the time precedes all retained times, which begin at `second`.
   * - `unrecorded`: the revisions after `revision` have no time. With `second`: they have times, but a clock was set
   *   back after it had recorded that second.
   * - `ahead`: a revision after `revision` was recorded at `second`, which is beyond the horizon.
   */
  outcome: oneOf(["found", "tooOld", "unrecorded", "ahead"], "unknown outcome of a time query"),
  /** The result, or else the nearest readable revision. */
  revision: u53,
  second: optionalU53,
});

/** One second for each revision of the query; null if it is unknown. */
const times = repeated(optionalU53);

/** Clocks that differ by at most this much count as agreeing. It decides replicated state, so it never changes. */
export const clockSkewSecondsMax = 5;

/** The last second of the year 9999, the limit of RFC 3339. */
const secondMax = 253_402_300_799;

/** The limit on the revisions of one query. */
export const timesPerQueryMax = 4096;

/** The second that contains a wall-clock time in milliseconds, clamped to the range that the log can hold. */
export function secondOf(timeMs: number): number {
  return Math.min(secondMax, Math.max(1, Math.floor(timeMs / 1000)));
}

/** Appends the command that dates the revisions after it. */
export function writeTime(writer: ByteWriter, second: number): void {
  const body = new ByteWriter(8);
  body.u53(second);
  writeBodyCommand(writer, "time", body.peek());
}

/** Throws {@link CorruptError}. */
export function decodeTime(body: Uint8Array): number {
  const reader = new ByteReader(body);
  const second = reader.u53();
  if (reader.remaining > 0) throw new CorruptError("unexpected trailing bytes");
  if (second < 1 || second > secondMax) throw new CorruptError(`the time ${second} is out of range`);
  return second;
}

export function writeRevisionAtResponse(writer: ByteWriter, storeRevision: number, result: RevisionAt): void {
  writeResponse(writer, storeRevision, revisionAt, result);
}

/** Throws {@link CorruptError}. */
export function readRevisionAtResponse(reader: ByteReader): RevisionAt {
  return revisionAt.read(readResponseEnvelope(reader).body);
}

export function writeTimesResponse(writer: ByteWriter, storeRevision: number, seconds: ValueOf<typeof times>): void {
  writeResponse(writer, storeRevision, times, seconds);
}

/** Throws {@link CorruptError}. */
export function readTimesResponse(reader: ByteReader): ValueOf<typeof times> {
  return times.read(readResponseEnvelope(reader).body);
}
