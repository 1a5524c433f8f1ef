/** Binds requests with an id to their content and their user, and checks a stored response against both. */
import { hash } from "node:crypto";
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import {
  beginOnce,
  CommandCursor,
  decodeOnce,
  endOnce,
  fingerprintOf,
  haveDifferentOwners,
  levelOf,
  payloadHeaderBytesMax,
  readResult,
  readStoredResponse,
  readTxnResult,
  type RequestOrigin,
  writeMarks,
  writeResult,
} from "../wire/mod.ts";
import type { ServiceRequest } from "./request.ts";

export interface BoundRequest {
  /** A copy of the commands, preceded in its buffer by room for a payload header. */
  readonly commands: Uint8Array;
  /** For each command; null for a command without an id. */
  readonly origins: readonly (RequestOrigin | null)[];
}

/** Why a stored response is not the response to this request. Nothing was applied. */
export type IdConflict = "otherRequest" | "otherUser";

const headroom = new Uint8Array(payloadHeaderBytesMax);

/** Adds an origin to each command with an id. `user` is null without authentication; `level` is the agreed level. */
export function bindRequestIds(
  { body, fingerprint }: ServiceRequest,
  user: string | null,
  level: number,
): BoundRequest {
  const owner = user === null ? 0 : Number.parseInt(hash("sha256", user).slice(0, 13), 16);
  const hasField = level >= levelOf.origins;
  const origins: (RequestOrigin | null)[] = [];
  const writer = new ByteWriter(body.length + 96);
  writer.bytes(headroom);
  for (let cursor = new CommandCursor(body), start = 0; cursor.next(); start = cursor.end) {
    if (cursor.kind !== "once") {
      writer.bytes(body.subarray(start, cursor.end));
      origins.push(null);
      continue;
    }
    const { born, session, seq, commands, origin: given } = decodeOnce(cursor.body());
    const origin = { fingerprint: fingerprint ?? given?.fingerprint ?? fingerprintOf(commands), owner };
    const begin = beginOnce(writer, { born, session, seq, origin: hasField ? origin : undefined });
    writer.bytes(commands);
    if (!hasField) writeMarks(writer, origin);
    endOnce(writer, begin);
    origins.push(origin);
  }
  return { commands: writer.peek().subarray(headroom.length), origins };
}

/**
 * The results without their receipts, or the conflict of a request that has a single command. Among several commands,
 * one with a conflict gets the status `requestExpired`.
 */
export function checkReceipts(
  results: Uint8Array,
  { origins }: BoundRequest,
  mayReadAll: () => boolean,
): Uint8Array | IdConflict {
  const reader = new ByteReader(results);
  const writer = new ByteWriter(results.length);
  for (const origin of origins) {
    const result = readResult(reader);
    if (origin === null || result.status !== "ok" || result.body === undefined) {
      writeResult(writer, result);
      continue;
    }
    const stored = readStoredResponse(result.body);
    const conflict = conflictOf(stored.origin, origin);
    if (conflict !== null && origins.length === 1) return conflict;
    // An older build recorded no owner, so the values in its response may be those of another user.
    const isUnowned = origin.owner !== 0 && (stored.origin?.owner ?? 0) === 0;
    const isWithheld = conflict !== null || (isUnowned && !mayReadAll() && containsReads(stored.results));
    writeResult(
      writer,
      isWithheld ? { ...result, status: "requestExpired", body: undefined } : { ...result, body: stored.results },
    );
  }
  return writer.peek();
}

function conflictOf(stored: RequestOrigin | null, origin: RequestOrigin): IdConflict | null {
  if (haveDifferentOwners(stored, origin)) return "otherUser";
  return stored === null || stored.fingerprint === origin.fingerprint ? null : "otherRequest";
}

function containsReads(results: Uint8Array): boolean {
  for (const reader = new ByteReader(results); reader.remaining > 0;) {
    const { status, body } = readResult(reader);
    if (status === "forbidden") return true; // names a key
    try {
      if (body !== undefined && readTxnResult(body).operations.some(({ kind }) => kind === "query")) return true;
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error; // otherwise it is not the result of a transaction
    }
  }
  return false;
}
