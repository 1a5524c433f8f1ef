/**
 * The receipt that ends the stored response to a request with an id. It records the origin of the first request.
 *
 *     receipt   a result with the status `receipt` and the body u53 fingerprint, u53 owner
 */
import { ByteReader } from "../lib/byte_reader.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { crc32 } from "../lib/checksum.ts";
import type { RequestOrigin } from "./once_codec.ts";
import { readLegacyFingerprint } from "./legacy_fingerprint.ts";
import { readResult, resultsEnd, writeResult } from "./result_codec.ts";

export interface StoredResponse {
  /** One result for each command. A view. */
  readonly results: Uint8Array;
  /** Null if the build that accepted the request recorded none. */
  readonly origin: RequestOrigin | null;
}

export function writeReceipt(writer: ByteWriter, { fingerprint, owner }: RequestOrigin): void {
  const body = new ByteWriter(16);
  body.u53(fingerprint);
  body.u53(owner);
  writeResult(writer, { status: "receipt", revision: 0, modRevision: 0, changed: 0, body: body.peek() });
}

/** Separates the results from the receipt, or from the mark that is used below feature level 4. */
export function readStoredResponse(stored: Uint8Array): StoredResponse {
  if (stored.length === 0) return { results: stored, origin: null };

  let last = 0;
  for (let at = 0; at < stored.length; at = resultsEnd(stored, at, 1)) last = at;
  const result = readResult(new ByteReader(stored.subarray(last)));
  if (result.status === "receipt" && result.body !== undefined) {
    const reader = new ByteReader(result.body);
    return { results: stored.subarray(0, last), origin: { fingerprint: reader.u53(), owner: reader.u53() } };
  }
  const fingerprint = readLegacyFingerprint(result);
  if (fingerprint === null) return { results: stored, origin: null };
  return { results: stored.subarray(0, last), origin: { fingerprint, owner: 0 } };
}

/** Whether two requests are known to come from different users. */
export function haveDifferentOwners(first: RequestOrigin | null, second: RequestOrigin): boolean {
  return first !== null && first.owner !== 0 && second.owner !== 0 && first.owner !== second.owner;
}

/** The checksum and the low 20 bits of the length. Every build must compute the same value. */
export function fingerprintOf(bytes: Uint8Array): number {
  return crc32(bytes) * 2 ** 20 + (bytes.length % 2 ** 20);
}
