/** The default codec: MessagePack, extended for the JavaScript values that it would otherwise lose or reject. */
import { Decoder, Encoder, ExtData, ExtensionCodec } from "@msgpack/msgpack";
import { Buffer } from "node:buffer";
import type { Codec } from "./types.ts";

/** A snapshot nests the commands that the state stores, so commands must stay well below the encoder's limit. */
const depthMax = { command: 100, any: 1000 };
const escapedStringType = 4;
/**
 * Wraps an array with escaped items, a `Buffer`, or `undefined`. Format (0.2.0): entries and snapshots hold the last
 * two as `Uint8Array` and null. A cluster with such data keeps that encoding through {@link encodePlain}.
 */
const wrapperType = 5;

const exact = createCodec({ isExact: true, isCanonical: false });
const plain = createCodec({ isExact: false, isCanonical: false });
let active = exact;

/**
 * Supports JSON values, `Uint8Array`, `Buffer`, `Date`, `Map`, `Set` and `bigint`. Class instances decode as plain objects.
 * Functions and other built-in objects are rejected, and so is a command that is nested more than 100 levels deep.
 * Properties that are `undefined` are dropped, an invalid `Date` becomes `new Date(0)`, and an object that is referenced
 * twice decodes as two objects.
 */
export const messagePack: Codec = { encode: (value) => active.encode(value), decode: (bytes) => exact.decode(bytes) };

/** For comparing states. It ignores the order of properties, which can change when a state is restored. */
export const canonicalMessagePack: Codec = createCodec({ isExact: false, isCanonical: true });

/**
 * Format (0.2.0): encodes while {@link messagePack} writes `Buffer` as `Uint8Array`, and `undefined` as null. The switch
 * is not an argument because an application's codec may call `messagePack` itself, for example to compress its output.
 */
export function encodePlain(codec: Codec, value: unknown): Uint8Array {
  active = plain;
  try {
    return codec.encode(value);
  } finally {
    active = exact;
  }
}

function createCodec({ isExact, isCanonical }: { readonly isExact: boolean; readonly isCanonical: boolean }): Codec {
  const extensionCodec = new ExtensionCodec();
  const encoder = new Encoder({ extensionCodec, ignoreUndefined: true, maxDepth: depthMax.any, sortKeys: isCanonical });
  const decoder = new Decoder({ extensionCodec, maxDepth: depthMax.any });
  const changesInArray = (item: unknown): boolean => needsEscape(item) || (item === undefined && isExact);
  /** The encoder offers neither strings nor `undefined` to extensions, so their containers call this. */
  const escaped = (value: unknown): unknown => {
    if (!changesInArray(value)) return value;
    if (value === undefined) return new ExtData(wrapperType, encoder.encode(null));
    return new ExtData(escapedStringType, encoder.encode(JSON.stringify(value)));
  };
  extensionCodec.register({
    type: 0,
    encode: (value) => (value instanceof Map ? encoder.encode([...value]) : null),
    decode: (bytes) => new Map(decoder.decode(bytes) as [unknown, unknown][]),
  });
  extensionCodec.register({
    type: 1,
    encode: (value) => (value instanceof Set ? encoder.encode([...value]) : null),
    decode: (bytes) => new Set(decoder.decode(bytes) as unknown[]),
  });
  extensionCodec.register({
    type: 2,
    encode: (value) => (typeof value === "bigint" ? encoder.encode(String(value)) : null),
    decode: (bytes) => BigInt(decoder.decode(bytes) as string),
  });
  // The decoder rejects the key "__proto__", so one such key from a user would make a snapshot unreadable.
  extensionCodec.register({
    type: 3,
    encode: (value) => {
      if (typeof value !== "object" || value === null) return null;
      rejectLossy(value);
      if (Array.isArray(value) || value instanceof Uint8Array || !needsEntries(value)) return null;
      const entries = Object.entries(value).filter(([, item]) => item !== undefined);
      return encoder.encode(isCanonical ? entries.sort(([a], [b]) => (a < b ? -1 : 1)) : entries);
    },
    decode: (bytes) => Object.fromEntries(decoder.decode(bytes) as [string, unknown][]),
  });
  extensionCodec.register({
    type: escapedStringType,
    encode: () => null,
    decode: (bytes) => JSON.parse(decoder.decode(bytes) as string) as unknown,
  });
  extensionCodec.register({
    type: wrapperType,
    encode: (value) => {
      if (Array.isArray(value))
        return value.findIndex(changesInArray) === -1 ? null : encoder.encode(Array.from(value, escaped));
      if (!isExact || !Buffer.isBuffer(value)) return null;
      return encoder.encode(new Uint8Array(value.buffer, value.byteOffset, value.length));
    },
    decode: (bytes) => {
      const value = decoder.decode(bytes) ?? undefined;
      return value instanceof Uint8Array ? Buffer.from(value.buffer, value.byteOffset, value.length) : value;
    },
  });
  return {
    encode: (value) => (value === undefined ? new Uint8Array(0) : encoder.encode(escaped(value))),
    decode: (bytes) => (bytes.length === 0 ? undefined : decoder.decode(bytes)),
  };
}

/** Throws if a decoded command is nested so deeply that a snapshot might not hold it. */
export function checkCommandDepth(value: unknown, depth = 1): void {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return;
  if (depth > depthMax.command) throw new RangeError(`The command is nested more than ${depthMax.command} levels deep`);
  for (const item of value instanceof Map || value instanceof Set ? value : Object.values(value))
    checkCommandDepth(item, depth + 1);
}

/** In long strings the library drops a leading BOM and replaces lone surrogates, so a restored replica would diverge. */
function needsEscape(value: unknown): boolean {
  return typeof value === "string" && (value.startsWith("\ufeff") || !value.isWellFormed());
}

function needsEntries(value: object): boolean {
  return Object.keys(value).some(
    (key) => key === "__proto__" || needsEscape(key) || needsEscape(Reflect.get(value, key)),
  );
}

/** Built-in objects such as promises, iterators and `Float64Array` would silently decode as something else. */
function rejectLossy(value: object): void {
  if (Array.isArray(value) || value instanceof Uint8Array) return;
  const tag = Object.prototype.toString.call(value);
  if (tag !== "[object Object]") throw new TypeError(`The default codec does not support ${tag.slice(8, -1)} values`);
}
