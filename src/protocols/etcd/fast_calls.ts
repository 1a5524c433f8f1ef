/** Fast paths for the two most frequent calls, a plain put and a single-key get. They skip decoding into objects. */
import { type ByteWriter, written } from "../../lib/byte_writer.ts";
import { CorruptError, ProaError } from "../../lib/errors.ts";
import { aliasedIdMin, type KeyState, leaseError, readGetResponse, writeGet, writePut } from "../../wire/mod.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { etcdError, statusOfError, statusOfFailure } from "./errors.ts";
import { keyValueOf, noBytes } from "./key_values.ts";
import { reportsLeaderChange } from "./leader_change.ts";
import { resolveLeaseIds } from "./lease_ids.ts";
import { varintBytes, writeMessage, writeVarint } from "./proto/binary.ts";
import { type KeyValue, RangeResponse } from "./proto/kv_messages.ts";
import { writeItem, writeNumber } from "./proto/stored_key_value.ts";
import { fitsRequestSize } from "./request_size.ts";
import type { FastCall, Reply } from "./rpc.ts";
import { fitsQuota } from "./quota.ts";

/** The first fields of a message that has no other fields. */
interface SimpleFields {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Parses a message that has only bytes field 1, or bytes fields 1 and 2. Returns null for any other message. */
function parseSimpleFields(message: Uint8Array, fieldsMax: 1 | 2): SimpleFields | null {
  const key = fieldAt(message, 0, 1);
  if (key === null || key.length === 0) return null;
  const keyEnd = key.byteOffset - message.byteOffset + key.length;
  if (keyEnd === message.length) return { key, value: new Uint8Array(0) };
  const value = fieldsMax === 2 ? fieldAt(message, keyEnd, 2) : null;
  if (value === null || value.byteOffset - message.byteOffset + value.length !== message.length) return null;
  return { key, value };
}

function fieldAt(message: Uint8Array, start: number, number: number): Uint8Array | null {
  if (message[start] !== number * 8 + 2) return null;
  let at = start + 1;
  let length = 0;
  for (let shift = 0; shift <= 21; shift += 7) {
    const byte = message[at++] ?? 0;
    length |= (byte & 0x7f) << shift;
    if (byte < 0x80) return at + length > message.length ? null : message.subarray(at, at + length);
  }
  return null;
}

/** Returns false, and does nothing, for a put with any field besides key and value. */
export function fastPut(): FastCall {
  const header = headerWriter();
  return (message, call, context) => {
    const { store, settings } = context;
    const put = parseSimpleFields(message, 2);
    if (put === null || !fitsRequestSize(settings, message.length)) return false;
    if (!fitsQuota(context, message.length)) return false;
    try {
      store.write(
        (writer) => writePut(writer, { key: put.key, value: put.value, ifRevision: null }),
        (result) => {
          const error = result instanceof ProaError ? result : leaseError("put", result);
          if (error !== null || result instanceof ProaError) return fail(call, context, error);
          call.respond((writer) => header(writer, context, result.revision));
        },
      );
    } catch (error) {
      fail(call, context, error);
    }
    return true;
  };
}

/** The suffix of a get that any node may serve locally: field 7, `serializable`, is true. */
const serializable = [0x38, 1] as const;

/** The message without the `serializable` suffix, if it has that suffix. */
function withoutSerializable(message: Uint8Array): Uint8Array {
  const at = message.length - serializable.length;
  return message[at] === serializable[0] && message[at + 1] === serializable[1] ? message.subarray(0, at) : message;
}

/** The fast path for a linearizable or serializable get of one key. */
export function fastRange(): FastCall {
  const header = headerWriter();
  return (message, call, context) => {
    const { store } = context;
    const term = context.currentTerm();
    // A key can end with the same bytes, so the whole message is tried first.
    const fields = parseSimpleFields(message, 1);
    const get = fields ?? parseSimpleFields(withoutSerializable(message), 1);
    if (get === null) return false;
    const { key } = get;
    try {
      store.get(
        (writer) => writeGet(writer, key),
        fields === null ? "stale" : "linearizable",
        (reader) => {
          if (reader instanceof ProaError) return fail(call, context, reader);
          if (fields !== null && reportsLeaderChange(call, context, term)) return call.end(etcdError("leaderChanged"));
          const { revision, state } = readGetResponse(reader);
          if (state !== null && state.lease >= aliasedIdMin)
            return respondWithAlias(
              call,
              context,
              revision,
              keyValueOf(key, { ...state, value: new Uint8Array(state.value) }),
            );
          call.respond((writer) => {
            header(writer, context, revision);
            if (state === null) return;
            writeOnly(writer, key, state);
          });
        },
      );
    } catch (error) {
      fail(call, context, error);
    }
    return true;
  };
}

function respondWithAlias(call: Reply, context: EtcdContext, revision: number, kv: KeyValue): void {
  const response = { header: headerOf(context, revision), kvs: [kv], count: 1 };
  Promise.resolve() // The store cannot be read while it delivers a batch of answers.
    .then(() => resolveLeaseIds(context, response.kvs))
    .then(() => call.respond((writer) => writeMessage(writer, RangeResponse, response)))
    .catch((error: unknown) => call.end(statusOfFailure(error, context.user)));
}

function fail(call: Reply, { user }: EtcdContext, error: unknown): void {
  if (!(error instanceof ProaError) && !(error instanceof CorruptError)) throw error;
  call.end(statusOfError(error, user) ?? undefined);
}

/** Writes the key as a range result with one entry: the fields `kvs` and `count`. */
function writeOnly(writer: ByteWriter, key: Uint8Array, state: KeyState): void {
  const { createRevision, modRevision, version, lease, value } = state;
  const stored = {
    createRevision,
    modRevision,
    version,
    lease,
    slab: { bytes: value },
    offset: 0,
    length: value.length,
  };
  writeItem(writer, { bytes: key, start: 0, end: key.length }, stored, lease, false);
  writeNumber(writer, 0x20, 1);
}

/** Writes a response header. The bytes around the revision rarely change. */
function headerWriter(): (writer: ByteWriter, context: EtcdContext, revision: number) => void {
  let ids: Uint8Array | null = null;
  let headerParts = { start: noBytes, end: noBytes, term: -1, revisionBytes: 0 };
  return (writer, context, revision) => {
    const term = context.currentTerm();
    const revisionBytes = varintBytes(revision);
    if (headerParts.term !== term || headerParts.revisionBytes !== revisionBytes) {
      ids ??= idsOf(context);
      headerParts = { ...headerPartsOf(ids, term, revisionBytes), term, revisionBytes };
    }
    writer.bytes(headerParts.start);
    writeVarint(writer, revision);
    writer.bytes(headerParts.end);
  };
}

/** The bytes of a header before and after a revision of the given encoded length. */
function headerPartsOf(
  ids: Uint8Array,
  term: number,
  revisionBytes: number,
): { readonly start: Uint8Array; readonly end: Uint8Array } {
  const end = written(writeNumber, 0x20, term);
  const start = written((writer) => {
    writer.u8(0x0a);
    writer.u8(ids.length + 1 + revisionBytes + end.length);
    writer.bytes(ids);
    writer.u8(0x18);
  });
  return { start, end };
}

function idsOf(context: EtcdContext): Uint8Array {
  const { cluster_id, member_id } = headerOf(context);
  return written((writer) => {
    writer.u8(0x08);
    writeVarint(writer, cluster_id);
    writer.u8(0x10);
    writeVarint(writer, member_id);
  });
}
