/**
 * The encoding of query responses.
 *
 *     answer                 u32 length of what follows, u8 status, u53 revision of the store, body
 *     body for a get         key state, value; nothing if the key was not found
 *     body for a range       u8 more, u32 count, items: u16 keyLength, key, key state, u32 valueLength, value
 *     body for a history     u53 compactedRevision, u8 more, u32 count, versions: key state, u32 valueLength, value
 *     body for the settings  settings (settings_codec)
 *     body, if the requested revision is unavailable   u53 asked, u53 compactedRevision,
 *                            [u8 1 if a restore skipped it], which clients up to 0.3.0 ignore
 *     key state              u53 createRevision, u53 modRevision, u53 version, u53 lease
 */
import type { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { CorruptError, ProaError } from "../lib/errors.ts";
import { type Settings, decodeSettings, defaultSettings, storedSettings, writeSettings } from "./settings_codec.ts";

/** The state of one key in the store. */
export interface KeyState {
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** The lease that the key is attached to; 0 for none. */
  readonly lease: number;
}

/** A key's state as the store holds it, with the value in a shared slab. */
export interface StoredState extends Omit<KeyState, "value"> {
  /** The value is the `length` bytes of this slab at `offset`. */
  readonly slab: { readonly bytes: Uint8Array };
  readonly offset: number;
  readonly length: number;
}

export interface GetResponse {
  /** The store's revision. */
  readonly revision: number;
  /** Null if the key does not exist. */
  readonly state: KeyState | null;
}

export interface RangeResponse {
  /** The store's revision. */
  readonly revision: number;
  /**
   * Whether the query's limit or {@link rangeResponseBytesMax} truncated the response. The next page starts after the
   * last key.
   */
  readonly more: boolean;
  /** In key order. */
  readonly items: readonly RangeItem[];
}

export interface RangeItem {
  readonly key: Uint8Array;
  readonly state: KeyState;
}

/** The versions of one key. Version 0 means that the key was deleted at that mod revision. */
export interface HistoryResponse {
  /** The store's revision. */
  readonly revision: number;
  /** Revisions below this one cannot be read. */
  readonly compactedRevision: number;
  /** Whether older versions were left out. */
  readonly more: boolean;
  /** The newest first. */
  readonly versions: readonly KeyState[];
}

/** A requested revision that is compacted or in the future. */
export interface UnavailableRevision {
  /** The store's revision. */
  readonly revision: number;
  readonly requested: number;
  /** For a revision that a restore skipped, the next readable one. */
  readonly compactedRevision: number;
  readonly isSkipped?: boolean;
}

/** The maximum size of one page of a range. A single larger item gets its own page. */
export const rangeResponseBytesMax = 8 * 1024 * 1024;

/** Bytes of an item of a range besides its key and value. */
const itemOverheadBytes = 2 + 32 + 4;

const statusOk = 0;
const statusNotFound = 1;
const statusCompacted = 2;
const statusFuture = 3;

/** Appends the response to a get, at store revision `revision`. `state` is null if the key does not exist. */
export function writeGetResponse(writer: ByteWriter, revision: number, state: StoredState | null): void {
  writer.u32(getResponseBytes(state) - 4);
  writer.u8(state === null ? statusNotFound : statusOk);
  writer.u53(revision);
  if (state === null) return;
  writeKeyState(writer, state);
  writer.copy(state.slab.bytes, state.offset, state.offset + state.length);
}

export function getResponseBytes(state: StoredState | null): number {
  return 4 + 9 + (state === null ? 0 : 32 + state.length);
}

/** The encoded size of one item in a range response. */
export function rangeItemBytes(item: { readonly keyLength: number; readonly valueLength: number }): number {
  return itemOverheadBytes + item.keyLength + item.valueLength;
}

/** The size of a range response without its items. */
export const rangeHeadBytes = 4 + 1 + 8 + 1 + 4;

/** Starts a range response. Append the items, then pass the return value to {@link endRangeResponse}. */
export function beginRangeResponse(writer: ByteWriter, revision: number): number {
  const start = writer.length;
  writer.u32(0);
  writer.u8(statusOk);
  writer.u53(revision);
  writer.u8(0);
  writer.u32(0);
  return start;
}

/** Appends one item of a range response, without its value if `keysOnly`. */
export function writeRangeItem(
  writer: ByteWriter,
  key: { readonly bytes: Uint8Array; readonly start: number; readonly end: number },
  state: StoredState,
  { keysOnly }: { readonly keysOnly: boolean },
): void {
  writer.u16(key.end - key.start);
  writer.copy(key.bytes, key.start, key.end);
  writeKeyState(writer, state);
  writer.u32(keysOnly ? 0 : state.length);
  if (!keysOnly) writer.copy(state.slab.bytes, state.offset, state.offset + state.length);
}

export function endRangeResponse(
  writer: ByteWriter,
  start: number,
  { count, more }: { readonly count: number; readonly more: boolean },
): void {
  writer.patchU32(start, writer.length - start - 4);
  writer.patchU32(start + rangeHeadBytes - 4, count);
  if (more) writer.peek()[start + rangeHeadBytes - 5] = 1;
}

/** The encoded size of one version in a history response. */
export function historyItemBytes(valueLength: number): number {
  return 32 + 4 + valueLength;
}

export function writeHistoryResponse(writer: ByteWriter, response: HistoryResponse): void {
  const start = writer.length;
  writer.u32(0); // patched when the length is known
  writer.u8(statusOk);
  writer.u53(response.revision);
  writer.u53(response.compactedRevision);
  writer.u8(response.more ? 1 : 0);
  writer.u32(response.versions.length);
  for (const state of response.versions) {
    writeKeyState(writer, state);
    writer.u32(state.value.length);
    writer.bytes(state.value);
  }
  writer.patchU32(start, writer.length - start - 4);
}

export function writeSettingsResponse(writer: ByteWriter, response: { revision: number; settings: Settings }): void {
  const start = writer.length;
  writer.u32(0); // patched when the length is known
  writer.u8(statusOk);
  writer.u53(response.revision);
  writeSettings(writer, storedSettings(response.settings));
  writer.patchU32(start, writer.length - start - 4);
}

/** Appends the response to any query for an unavailable revision. */
export function writeUnavailableRevision(
  writer: ByteWriter,
  { revision, requested, compactedRevision, isSkipped = false }: UnavailableRevision,
): void {
  writer.u32(1 + 3 * 8 + (isSkipped ? 1 : 0));
  writer.u8(requested > revision ? statusFuture : statusCompacted);
  writer.u53(revision);
  writer.u53(requested);
  writer.u53(compactedRevision);
  if (isSkipped) writer.u8(1);
}

/** Reads the rest of that response. Throws COMPACTED if a restore skipped the revision. */
export function readUnavailableRevision(body: ByteReader, revision: number, action: string): UnavailableRevision {
  const [requested, compactedRevision] = [body.u53(), body.u53()];
  if (body.remaining === 0) return { revision, requested, compactedRevision };
  const reason = "the cluster was restored or recovered from an earlier state";
  throw new ProaError("COMPACTED", `Cannot ${action} revision ${requested}: ${reason}`, {
    reason: "other_history",
    hint: `read the current keys; the history continues at revision ${compactedRevision}`,
    revision: compactedRevision,
  });
}

function writeKeyState(writer: ByteWriter, state: Omit<KeyState, "value">): void {
  writer.u53(state.createRevision);
  writer.u53(state.modRevision);
  writer.u53(state.version);
  writer.u53(state.lease);
}

/** Reads a get response; the value is a view. Throws {@link CorruptError}, COMPACTED or FUTURE_REVISION. */
export function readGetResponse(reader: ByteReader): GetResponse {
  const { status, revision, body } = readResponseEnvelope(reader);
  const state = status === statusNotFound ? null : readKeyState(body, { isLast: true });
  expectEnd(body);
  return { revision, state };
}

/** Reads a range response; keys and values are views. Throws as {@link readGetResponse}. */
export function readRangeResponse(reader: ByteReader): RangeResponse {
  const { status, revision, body } = readResponseEnvelope(reader);
  if (status !== statusOk) throw new CorruptError(`unknown response status ${status} for a range`);
  const more = readFlag(body);
  const count = body.u32();
  const items: RangeItem[] = [];
  for (let i = 0; i < count; i++) {
    const key = body.bytes(body.u16());
    items.push({ key, state: readKeyState(body) });
  }
  expectEnd(body);
  return { revision, more, items };
}

/** Reads a history response; values are views. Throws {@link CorruptError}. */
export function readHistoryResponse(reader: ByteReader): HistoryResponse {
  const { status, revision, body } = readResponseEnvelope(reader);
  if (status !== statusOk) throw new CorruptError(`unknown response status ${status} for a history`);
  const compactedRevision = body.u53();
  const more = readFlag(body);
  const count = body.u32();
  const versions: KeyState[] = [];
  for (let i = 0; i < count; i++) versions.push(readKeyState(body));
  expectEnd(body);
  return { revision, compactedRevision, more, versions };
}

/** Reads a settings response. Throws {@link CorruptError}. */
export function readSettingsResponse(reader: ByteReader): Settings {
  const { body } = readResponseEnvelope(reader);
  return { ...defaultSettings, ...decodeSettings(body.bytes(body.remaining)) };
}

/** Splits a response into its common header and its body. Throws {@link CorruptError}, COMPACTED or FUTURE_REVISION. */
export function readResponseEnvelope(reader: ByteReader): { status: number; revision: number; body: ByteReader } {
  const body = reader.section(reader.u32());
  const status = body.u8();
  const revision = body.u53();
  if (status === statusCompacted || status === statusFuture)
    throw unavailableRevisionError(readUnavailableRevision(body, revision, "read at"));
  if (status > statusNotFound) throw new CorruptError(`unknown response status ${status}`);
  return { status, revision, body };
}

function unavailableRevisionError({ revision, requested, compactedRevision }: UnavailableRevision): ProaError {
  if (requested > revision) {
    return new ProaError(
      "FUTURE_REVISION",
      `Cannot read at revision ${requested}: the store is at revision ${revision}`,
      {
        hint: "omit the revision to read the current state",
        revision,
      },
    );
  }
  return new ProaError(
    "COMPACTED",
    `Cannot read at revision ${requested}: the history before ${compactedRevision} is compacted`,
    {
      hint: `read at revision ${compactedRevision} or later; proa cluster set shows the retention settings`,
      revision: compactedRevision,
    },
  );
}

function readFlag(reader: ByteReader): boolean {
  const flag = reader.u8();
  if (flag > 1) throw new CorruptError("a flag that is neither 0 nor 1");
  return flag === 1;
}

/** A value that ends its response has no length. */
function readKeyState(reader: ByteReader, { isLast } = { isLast: false }): KeyState {
  return {
    createRevision: reader.u53(),
    modRevision: reader.u53(),
    version: reader.u53(),
    lease: reader.u53(),
    value: reader.bytes(isLast ? reader.remaining : reader.u32()),
  };
}

function expectEnd(reader: ByteReader): void {
  if (reader.remaining > 0) throw new CorruptError("unexpected trailing bytes");
}
