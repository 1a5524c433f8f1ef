/** The request ids with which a program repeats a write whose outcome is unknown (rule C1). */
import { crc32 } from "../lib/checksum.ts";
import { keyBytes, parseRequestId, type RequestId } from "../wire/mod.ts";
import type { RepeatOptions } from "./calls.ts";
import type { Operation } from "./operation.ts";
import { invalidCall } from "./outcomes.ts";

/** Null if the options have no id. `action` follows "Cannot" in the error for a malformed id. */
export function requestIdOf({ requestId }: RepeatOptions, action: string): RequestId | null {
  const given: unknown = requestId;
  if (given === undefined || given === null) return null;
  const id = typeof given === "string" ? parseRequestId(given) : null;
  if (id !== null) return id;
  throw invalidCall(`Cannot ${action}: requestId is malformed; it is the requestId of an error, or INDEX-NAME`);
}

/** `operation` under the request id of `options`, if they have one. */
export function underRequestId<T>(operation: Operation<T>, options: RepeatOptions): Operation<T> {
  if (options.requestId === undefined) return operation;
  const { kind, consistency, operationName, bytes, hasLargeValue = false } = operation;
  return {
    kind,
    consistency,
    operationName,
    bytes,
    hasLargeValue,
    once: { id: requestIdOf(options, operationName), fingerprint: null },
    encode: (writer) => operation.encode(writer),
    decode: (reader) => operation.decode(reader),
  };
}

/**
 * The id of the attempt after a conflict. It depends on nothing but `id`, so a repeated call meets the stored result of each
 * earlier attempt, whichever of their ids it begins with.
 */
export function followingId(id: RequestId): RequestId {
  return { ...id, session: `${id.session.slice(0, 40)}_${crc32(keyBytes(id.session)).toString(36)}` };
}
