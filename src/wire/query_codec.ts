/**
 * The encoding of queries. Their execution is defined elsewhere, and answer_codec encodes the responses.
 *
 *     query             u8 kind, u32 bodyLength, body
 *     get               key
 *     get at a revision u53 revision, key
 *     range             u8 flags, [u53 revision] u32 limit, u16 startLength, start, u16 endLength, end
 *     history           u53 below, u32 limit, key
 *     settings          nothing
 *     lease, leases     see lease_query_codec
 *     changes           see changes_codec
 *     count             see count_codec
 *     aliases           see lease_alias_codec
 *     revisionAt, times see time_codec
 */
import { assert } from "../lib/assert.ts";
import { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { validateChangesQuery, decodeChangesBody, writeChangesBody, type ChangesQuery } from "./changes_codec.ts";
import type { KeyRange } from "./command_codec.ts";
import { validateCountQuery, decodeCountBody, writeCountBody, type CountQuery } from "./count_codec.ts";
import { decodeLeaseBody, decodeLeasesBody, writeLeaseBody, writeLeasesBody } from "./lease_query_codec.ts";
import type { LeaseQuery, LeasesQuery } from "./lease_query_codec.ts";
import { type ValidationFailure, validateBoundLength, validateKeyLength, throwIfInvalid } from "./limits.ts";
import { type AliasesQuery, decodeAliasesBody } from "./lease_alias_codec.ts";
import { decodeRevisionAtBody, decodeTimesBody, type RevisionAtQuery, type TimesQuery } from "./time_codec.ts";

export type Query =
  | GetQuery
  | RangeQuery
  | HistoryQuery
  | SettingsQuery
  | LeaseQuery
  | LeasesQuery
  | ChangesQuery
  | CountQuery
  | AliasesQuery
  | RevisionAtQuery
  | TimesQuery;

export interface GetQuery {
  readonly kind: "get";
  readonly key: Uint8Array;
  /** The revision to read at; null for the current one. */
  readonly revision: number | null;
}

export interface RangeQuery extends KeyRange {
  readonly kind: "range";
  /** The revision to read at; null for the current one. */
  readonly revision: number | null;
  /** The maximum number of items in the response; null for as many as fit. */
  readonly limit: number | null;
  /** Leaves the values out: they come back empty. */
  readonly keysOnly: boolean;
}

/** All versions of a key that can be read, the newest first. */
export interface HistoryQuery {
  readonly kind: "history";
  readonly key: Uint8Array;
  /** Only versions of revisions below this one; null: all. */
  readonly below: number | null;
  /** The maximum number of versions in the response; null for as many as fit. */
  readonly limit: number | null;
}

/** The settings of the cluster. */
export interface SettingsQuery {
  readonly kind: "settings";
}

const kindGet = 1;
const kindRange = 2;
const kindGetAt = 3;
const kindHistory = 4;
const kindSettings = 5;
const kindLease = 6;
const kindLeases = 7;
const kindChanges = 16;
const kindCount = 17;
const kindAliases = 24;
const kindRevisionAt = 25;
const kindTimes = 26;
const flagKeysOnly = 1;
const flagRevision = 2;
/** The size of the header that precedes the body. */
export const queryHeaderBytes = 5;
const u32Max = 0xffff_ffff;

/** Throws a {@link ProaError} when the key is empty or too long. */
export function writeGet(writer: ByteWriter, key: Uint8Array): void {
  throwIfInvalid(validateKeyLength("get", key.length));
  writer.u8(kindGet);
  writer.u32(key.length);
  writer.bytes(key);
}

/** Like {@link writeGet}, but reads at `revision`; null for the current one. */
export function writeGetAt(writer: ByteWriter, query: Omit<GetQuery, "kind">): void {
  const { key, revision } = query;
  if (revision === null) return writeGet(writer, key);
  throwIfInvalid(validateKeyLength("get", key.length));
  writer.u8(kindGetAt);
  writer.u32(8 + key.length);
  writer.u53(revision);
  writer.bytes(key);
}

/** A range to request. The revision defaults to the current one. */
export type RangeRequest = Omit<RangeQuery, "kind" | "revision"> & { readonly revision?: number | null };

/** Throws a {@link ProaError} when a bound is too long. */
export function writeRange(writer: ByteWriter, query: RangeRequest): void {
  const { start, end, limit, keysOnly, revision = null } = query;
  assert(limit === null || limit > 0, "the limit of a range is positive or null");
  const endLength = end?.length ?? 0;
  throwIfInvalid(validateBoundLength("list", "start", start.length));
  throwIfInvalid(validateBoundLength("list", "end", endLength));
  writer.u8(kindRange);
  writer.u32(1 + (revision === null ? 0 : 8) + 4 + 2 + start.length + 2 + endLength);
  writer.u8((keysOnly ? flagKeysOnly : 0) | (revision === null ? 0 : flagRevision));
  if (revision !== null) writer.u53(revision);
  writer.u32(Math.min(limit ?? 0, u32Max));
  writer.u16(start.length);
  writer.bytes(start);
  writer.u16(endLength);
  if (end !== null) writer.bytes(end);
}

/** Throws a {@link ProaError} when the key is empty or too long. */
export function writeHistory(writer: ByteWriter, query: Omit<HistoryQuery, "kind">): void {
  const { key, below, limit } = query;
  assert(limit === null || limit > 0, "the limit of a history is positive or null");
  throwIfInvalid(validateKeyLength("read the history", key.length));
  writer.u8(kindHistory);
  writer.u32(8 + 4 + key.length);
  writer.u53(below ?? 0);
  writer.u32(Math.min(limit ?? 0, u32Max));
  writer.bytes(key);
}

export function writeSettingsQuery(writer: ByteWriter): void {
  writer.u8(kindSettings);
  writer.u32(0);
}

/** Throws a {@link ProaError} when the bound is too long. */
export function writeLeaseQuery(writer: ByteWriter, query: Omit<LeaseQuery, "kind">): void {
  writer.u8(kindLease);
  writer.u32(8 + 4 + query.start.length);
  writeLeaseBody(writer, query);
}

export function writeLeasesQuery(writer: ByteWriter, query: Omit<LeasesQuery, "kind">): void {
  writer.u8(kindLeases);
  writer.u32(8 + 4);
  writeLeasesBody(writer, query);
}

/** Whether the query at `start` is a get at the current revision. */
export function isPlainGet(queries: Uint8Array, start: number): boolean {
  return queries[start] === kindGet;
}

/** Whether the query at `start` needs the remaining time of leases, which only the leader knows. */
export function needsLeaseClock(queries: Uint8Array, start: number): boolean {
  return queries[start] === kindLease || queries[start] === kindLeases;
}

/** Throws a {@link ProaError} when a bound is too long. */
export function writeChanges(writer: ByteWriter, query: Omit<ChangesQuery, "kind">): void {
  writer.u8(kindChanges);
  const start = writer.length;
  writer.u32(0); // patched when the length is known
  writeChangesBody(writer, query);
  writer.patchU32(start, writer.length - start - 4);
}

/** Throws a {@link ProaError} when a bound is too long. */
export function writeCount(writer: ByteWriter, query: Omit<CountQuery, "kind">): void {
  writer.u8(kindCount);
  writer.u32(8 + 2 + query.start.length + 2 + (query.end?.length ?? 0));
  writeCountBody(writer, query);
}

export function writeAliasesQuery(writer: ByteWriter, ids: readonly number[]): void {
  writer.u8(kindAliases);
  writer.u32(8 * ids.length);
  for (const id of ids) writer.u53(id);
}

export function writeRevisionAtQuery(writer: ByteWriter, query: Omit<RevisionAtQuery, "kind">): void {
  writer.u8(kindRevisionAt);
  writer.u32(8 + 8);
  writer.u53(query.second);
  writer.u53(query.horizon);
}

export function writeTimesQuery(writer: ByteWriter, revisions: readonly number[]): void {
  writer.u8(kindTimes);
  writer.u32(8 * revisions.length);
  for (const revision of revisions) writer.u53(revision);
}

/** Reads exactly one query; its bytes are views. Throws {@link CorruptError}. Limits are not checked. */
export function decodeQuery(query: Uint8Array): Query {
  if (queryEnd(query, 0) !== query.length) throw new CorruptError("unexpected trailing bytes");
  const body = query.subarray(queryHeaderBytes);
  const kind = query[0];
  if (kind === kindGet) return { kind: "get", key: body, revision: null };
  const reader = new ByteReader(body);
  switch (kind) {
    case kindRange:
      return decodeRange(reader);
    case kindGetAt:
      return { kind: "get", revision: reader.u53(), key: reader.bytes(reader.remaining) };
    case kindHistory:
      return {
        kind: "history",
        below: reader.u53() || null,
        limit: reader.u32() || null,
        key: reader.bytes(reader.remaining),
      };
    case kindSettings:
      if (body.length > 0) throw new CorruptError("a settings query with trailing bytes");
      return { kind: "settings" };
    case kindLease:
      return decodeLeaseBody(reader);
    case kindLeases:
      return decodeLeasesBody(reader);
    case kindChanges:
      return decodeChangesBody(reader);
    case kindAliases:
      return decodeAliasesBody(reader);
    case kindRevisionAt:
      return decodeRevisionAtBody(reader);
    case kindTimes:
      return decodeTimesBody(reader);
    case kindCount:
      return decodeCountBody(reader);
    default:
      throw new CorruptError(`unknown kind ${kind}`);
  }
}

function decodeRange(reader: ByteReader): RangeQuery {
  const flags = reader.u8();
  if (flags > (flagKeysOnly | flagRevision)) throw new CorruptError(`unknown flags ${flags} for a range`);
  const revision = (flags & flagRevision) === 0 ? null : reader.u53();
  const limit = reader.u32();
  const start = reader.bytes(reader.u16());
  const end = reader.bytes(reader.u16());
  if (reader.remaining > 0) throw new CorruptError("unexpected trailing bytes");
  return {
    kind: "range",
    revision,
    keysOnly: (flags & flagKeysOnly) !== 0,
    limit: limit || null,
    start,
    end: end.length === 0 ? null : end,
  };
}

/**
 * The end offset of the query at `start`. Decodes the length directly, because a reader per query would cost as much as
 * a get. Throws {@link CorruptError}.
 */
export function queryEnd(queries: Uint8Array, start: number): number {
  const high = (queries[start + 1] ?? 0) * 0x100_0000 + (queries[start + 2] ?? 0) * 0x1_0000;
  const bodyLength = high + (queries[start + 3] ?? 0) * 0x100 + (queries[start + 4] ?? 0);
  const end = start + queryHeaderBytes + bodyLength;
  if (end > queries.length) throw new CorruptError("truncated");
  return end;
}

/** Validates a query. Returns null if it is valid. */
export function validateQuery(query: Query): ValidationFailure | null {
  switch (query.kind) {
    case "get":
      return validateKeyLength("get", query.key.length);
    case "range":
      return (
        validateBoundLength("list", "start", query.start.length) ??
        validateBoundLength("list", "end", query.end?.length ?? 0)
      );
    case "history":
      return validateKeyLength("read the history", query.key.length);
    case "lease":
      return validateBoundLength("list the keys of a lease", "start", query.start.length);
    case "settings":
    case "leases":
    case "aliases":
    case "revisionAt":
    case "times":
      return null;
    case "changes":
      return validateChangesQuery(query);
    case "count":
      return validateCountQuery(query);
  }
}
