/**
 * The encoding of the command that records the leader's clock, and of the queries that map between times and revisions.
 * All of them require the feature level `time`. A time is a whole number of seconds since 1970.
 *
 *     body of "time"   u53 second
 *     revisionAt       u53 second, u53 horizon
 *     response         as in response_codec; body: u8 outcome, u53 revision, u53 second (0: none)
 *     times            revisions: u53 each
 *     response         as in response_codec; body: u53 second for each revision (0: unknown)
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { writeBodyCommand } from "./command_codec.ts";
import { readResponseEnvelope } from "./response_codec.ts";

/** Finds the newest revision that was written in or before a second. */
export interface RevisionAtQuery {
  readonly kind: "revisionAt";
  readonly second: number;
  /** A recorded time after this second comes from a wrong clock, and proves nothing. */
  readonly horizon: number;
}

/** Finds the seconds in which revisions were written. */
export interface TimesQuery {
  readonly kind: "times";
  readonly revisions: readonly number[];
}

const outcomes = ["found", "tooOld", "unrecorded", "ahead"] as const;

export interface RevisionAt {
  /**
   * - `tooOld`: the time precedes all retained times, which begin at `second`.
   * - `unrecorded`: the revisions after `revision` have no time. With `second`: they have times, but a clock was set
   *   back after it had recorded that second.
   * - `ahead`: a revision after `revision` was recorded at `second`, which is beyond the horizon.
   */
  readonly outcome: (typeof outcomes)[number];
  /** The result, or else the nearest readable revision. */
  readonly revision: number;
  readonly second: number | null;
}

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

/** Throws {@link CorruptError}. */
export function decodeRevisionAtBody(reader: ByteReader): RevisionAtQuery {
  const query = { kind: "revisionAt", second: reader.u53(), horizon: reader.u53() } as const;
  if (reader.remaining > 0) throw new CorruptError("unexpected trailing bytes");
  return query;
}

/** Throws {@link CorruptError}. */
export function decodeTimesBody(reader: ByteReader): TimesQuery {
  if (reader.remaining > 8 * timesPerQueryMax) throw new CorruptError(`more than ${timesPerQueryMax} revisions`);
  const revisions: number[] = [];
  while (reader.remaining > 0) revisions.push(reader.u53());
  return { kind: "times", revisions };
}

export function writeRevisionAtResponse(writer: ByteWriter, storeRevision: number, result: RevisionAt): void {
  writer.u32(1 + 8 + 1 + 8 + 8);
  writer.u8(0);
  writer.u53(storeRevision);
  writer.u8(outcomes.indexOf(result.outcome));
  writer.u53(result.revision);
  writer.u53(result.second ?? 0);
}

/** Throws {@link CorruptError}. */
export function readRevisionAtResponse(reader: ByteReader): RevisionAt {
  const { body } = readResponseEnvelope(reader);
  const outcome = outcomes[body.u8()];
  if (outcome === undefined) throw new CorruptError("unknown outcome of a time query");
  return { outcome, revision: body.u53(), second: body.u53() || null };
}

export function writeTimesResponse(
  writer: ByteWriter,
  storeRevision: number,
  seconds: readonly (number | null)[],
): void {
  writer.u32(1 + 8 + 8 * seconds.length);
  writer.u8(0);
  writer.u53(storeRevision);
  for (const second of seconds) writer.u53(second ?? 0);
}

/** Throws {@link CorruptError}. */
export function readTimesResponse(reader: ByteReader): readonly (number | null)[] {
  const { body } = readResponseEnvelope(reader);
  const seconds: (number | null)[] = [];
  while (body.remaining > 0) seconds.push(body.u53() || null);
  return seconds;
}
