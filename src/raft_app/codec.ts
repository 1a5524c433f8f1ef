/** The default codec: MessagePack, extended for the JavaScript values that it would otherwise lose or reject. */
import { Decoder, Encoder, ExtData, ExtensionCodec } from "@msgpack/msgpack";
import type { Codec } from "./types.ts";

/** A snapshot nests the commands that the state stores, so commands must stay well below the encoder's limit. */
const depthMax = { command: 100, any: 1000 };
const escapedStringType = 4;

const extensionCodec = new ExtensionCodec();
const encoder = new Encoder({ extensionCodec, ignoreUndefined: true, maxDepth: depthMax.any });
const decoder = new Decoder({ extensionCodec });

/** Supports JSON values, `Uint8Array`, `Date`, `Map`, `Set` and `bigint`. Class instances decode as plain objects. */
export const messagePack: Codec = {
  encode: (value) => (value === undefined ? new Uint8Array(0) : encoder.encode(escaped(value))),
  decode: (bytes) => (bytes.length === 0 ? undefined : decoder.decode(bytes)),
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
    return encoder.encode(Object.entries(value).filter(([, item]) => item !== undefined));
  },
  decode: (bytes) => Object.fromEntries(decoder.decode(bytes) as [string, unknown][]),
});
extensionCodec.register({
  type: escapedStringType,
  encode: () => null, // the encoder offers no strings to extensions, so their containers call `escaped`
  decode: (bytes) => JSON.parse(decoder.decode(bytes) as string) as unknown,
});
extensionCodec.register({
  type: 5,
  encode: (value) => (Array.isArray(value) && value.some(needsEscape) ? encoder.encode(value.map(escaped)) : null),
  decode: (bytes) => decoder.decode(bytes),
});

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

function escaped(value: unknown): unknown {
  return needsEscape(value) ? new ExtData(escapedStringType, encoder.encode(JSON.stringify(value))) : value;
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
