/**
 * The encoding of lease queries and their responses. Only the leader serves them, because only it knows the remaining
 * time.
 *
 *     lease                u53 id, u32 limit of keys, first key: to the end
 *     leases               u53 after grant, u32 limit
 *     answer               as in answer_codec; body for a lease: lease, u8 more, u32 count, keys: u16 length, key;
 *                          nothing if it was not found; body for leases: u53 all, u8 more, u32 count, leases
 *     lease in an answer   u53 id, u53 ttlMs, u53 remainingMs, u53 granted, u8 bound, u53 number of its keys
 */
import { assert } from "../lib/assert.ts";
import type { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError } from "../lib/errors.ts";
import { validateBoundLength, throwIfInvalid } from "./limits.ts";

export interface LeaseQuery {
  readonly kind: "lease";
  readonly id: number;
  /** The maximum number of keys in the response. */
  readonly limit: number;
  /** The first key to return. */
  readonly start: Uint8Array;
}

export interface LeasesQuery {
  readonly kind: "leases";
  /** Only leases that were granted after this one; 0: from the first. */
  readonly after: number;
  /** The maximum number of leases in the response. */
  readonly limit: number;
}

export interface LeaseView {
  readonly id: number;
  /** As granted. */
  readonly ttlMs: number;
  /** The remaining time by the leader's clock; 0 if the lease is about to expire. */
  readonly remainingMs: number;
  /** The number of its grant, for the next page. */
  readonly granted: number;
  /** Whether it was granted with a put, and ends with its last key. */
  readonly bound: boolean;
  /** The number of attached keys. */
  readonly keyCount: number;
}

export interface LeaseResponse {
  /** The store's revision. */
  readonly revision: number;
  /** Null if the lease does not exist. */
  readonly lease: LeaseView | null;
  /** In byte order. */
  readonly keys: readonly Uint8Array[];
  readonly more: boolean;
}

export interface LeasesResponse {
  readonly revision: number;
  /** The total number of leases. */
  readonly count: number;
  /** In grant order. */
  readonly leases: readonly LeaseView[];
  readonly more: boolean;
}

/** The maximum number of leases, or of one lease's keys, in a response. */
export const leasesPageMax = 10_000;

const statusOk = 0;
const statusNotFound = 1;

/** Appends the body of the query. Throws a {@link ProaError} when the bound is too long. */
export function writeLeaseBody(writer: ByteWriter, { id, limit, start }: Omit<LeaseQuery, "kind">): void {
  throwIfInvalid(validateBoundLength("list the keys of a lease", "start", start.length));
  writer.u53(id);
  writer.u32(limit);
  writer.bytes(start);
}

export function writeLeasesBody(writer: ByteWriter, { after, limit }: Omit<LeasesQuery, "kind">): void {
  writer.u53(after);
  writer.u32(limit);
}

/** Reads the body of a query; bytes are views. Throws {@link CorruptError}. */
export function decodeLeaseBody(reader: ByteReader): LeaseQuery {
  return { kind: "lease", id: reader.u53(), limit: readLimit(reader), start: reader.bytes(reader.remaining) };
}

export function decodeLeasesBody(reader: ByteReader): LeasesQuery {
  const query = { kind: "leases", after: reader.u53(), limit: readLimit(reader) } as const;
  if (reader.remaining > 0) throw new CorruptError("unexpected trailing bytes");
  return query;
}

function readLimit(reader: ByteReader): number {
  return Math.min(reader.u32(), leasesPageMax);
}

export function writeLeaseResponse(writer: ByteWriter, response: LeaseResponse): void {
  const { lease, keys } = response;
  const start = writer.length;
  writer.u32(0); // patched when the length is known
  writer.u8(lease === null ? statusNotFound : statusOk);
  writer.u53(response.revision);
  if (lease !== null) {
    writeView(writer, lease);
    writer.u8(response.more ? 1 : 0);
    writer.u32(keys.length);
    for (const key of keys) {
      writer.u16(key.length);
      writer.bytes(key);
    }
  } else assert(keys.length === 0, "no lease has no keys");
  writer.patchU32(start, writer.length - start - 4);
}

export function writeLeasesResponse(writer: ByteWriter, response: LeasesResponse): void {
  const start = writer.length;
  writer.u32(0); // patched when the length is known
  writer.u8(statusOk);
  writer.u53(response.revision);
  writer.u53(response.count);
  writer.u8(response.more ? 1 : 0);
  writer.u32(response.leases.length);
  for (const lease of response.leases) writeView(writer, lease);
  writer.patchU32(start, writer.length - start - 4);
}

function writeView(writer: ByteWriter, lease: LeaseView): void {
  writer.u53(lease.id);
  writer.u53(lease.ttlMs);
  writer.u53(lease.remainingMs);
  writer.u53(lease.granted);
  writer.u8(lease.bound ? 1 : 0);
  writer.u53(lease.keyCount);
}

/** Keys are views. Throws {@link CorruptError}. */
export function readLeaseResponse(reader: ByteReader): LeaseResponse {
  const end = readEndOffset(reader);
  const status = reader.u8();
  const revision = reader.u53();
  if (status === statusNotFound) return expectEnd({ revision, lease: null, keys: [], more: false }, reader, end);
  if (status !== statusOk) throw new CorruptError(`unknown response status ${status} for a lease`);
  const lease = readView(reader);
  const more = readFlag(reader);
  const count = reader.u32();
  const keys: Uint8Array[] = [];
  for (let i = 0; i < count; i++) keys.push(reader.bytes(reader.u16()));
  return expectEnd({ revision, lease, keys, more }, reader, end);
}

/** Throws {@link CorruptError}. */
export function readLeasesResponse(reader: ByteReader): LeasesResponse {
  const end = readEndOffset(reader);
  const status = reader.u8();
  if (status !== statusOk) throw new CorruptError(`unknown response status ${status} for leases`);
  const head = { revision: reader.u53(), count: reader.u53(), more: readFlag(reader) };
  const length = reader.u32();
  const leases: LeaseView[] = [];
  for (let i = 0; i < length; i++) leases.push(readView(reader));
  return expectEnd({ ...head, leases }, reader, end);
}

function readView(reader: ByteReader): LeaseView {
  return {
    id: reader.u53(),
    ttlMs: reader.u53(),
    remainingMs: reader.u53(),
    granted: reader.u53(),
    bound: readFlag(reader),
    keyCount: reader.u53(),
  };
}

function readFlag(reader: ByteReader): boolean {
  const flag = reader.u8();
  if (flag > 1) throw new CorruptError("a flag that is neither 0 nor 1");
  return flag === 1;
}

function readEndOffset(reader: ByteReader): number {
  const length = reader.u32();
  return reader.position + length;
}

function expectEnd<Result>(response: Result, reader: ByteReader, end: number): Result {
  if (reader.position !== end) throw new CorruptError("a response shorter than its declared length");
  return response;
}
