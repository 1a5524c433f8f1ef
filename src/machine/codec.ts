/** The default codec: MessagePack, extended for the JavaScript values that it would otherwise lose or reject. */
import { Decoder, Encoder, ExtensionCodec } from "@msgpack/msgpack";
import type { Codec } from "./types.ts";

const extensionCodec = new ExtensionCodec();
const encoder = new Encoder({ extensionCodec, ignoreUndefined: true });
const decoder = new Decoder({ extensionCodec });

/** Supports JSON values, `Uint8Array`, `Date`, `Map`, `Set` and `bigint`. Class instances decode as plain objects. */
export const messagePack: Codec = {
  encode: (value) => (value === undefined ? new Uint8Array(0) : encoder.encode(value)),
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
    return Object.hasOwn(value, "__proto__") ? encoder.encode(Object.entries(value)) : null;
  },
  decode: (bytes) => Object.fromEntries(decoder.decode(bytes) as [string, unknown][]),
});

/** Built-in objects such as promises, iterators and `Float64Array` would silently decode as something else. */
function rejectLossy(value: object): void {
  if (Array.isArray(value) || value instanceof Uint8Array) return;
  const tag = Object.prototype.toString.call(value);
  if (tag !== "[object Object]") throw new TypeError(`The default codec does not support ${tag.slice(8, -1)} values`);
}
