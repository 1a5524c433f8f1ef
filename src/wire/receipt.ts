/** The receipt that ends the stored response to a request with an id. It records the origin of the first request. */
import { ByteReader } from "../lib/bytes/byte_reader.ts";
import type { ByteWriter } from "../lib/bytes/byte_writer.ts";
import { crc32 } from "../lib/bytes/checksum.ts";
import { decodeStart, encode, fields, u53 } from "../lib/bytes/codec.ts";
import { fingerprintLeaseIdMin, isFingerprintLeaseId } from "./lease_codec.ts";
import type { RequestOrigin } from "./once_codec.ts";
import { readResult, resultsEnd, writeResult } from "./result_codec.ts";

export interface StoredResponse {
  /** One result for each command. A view. */
  readonly results: Uint8Array;
  /** Null if the build that accepted the request recorded none. */
  readonly origin: RequestOrigin | null;
}

const receipt = fields({ fingerprint: u53, owner: u53 });

export function writeReceipt(writer: ByteWriter, origin: RequestOrigin): void {
  writeResult(writer, { status: "receipt", revision: 0, modRevision: 0, changed: 0, body: encode(receipt, origin) });
}

/**
 * Separates the results from the receipt. Format (0.1.0): below feature level 4, a request ended with the renewal of a
 * lease that cannot exist, whose id holds the fingerprint. The result of that renewal takes the place of the receipt.
 */
export function readStoredResponse(stored: Uint8Array): StoredResponse {
  if (stored.length === 0) return { results: stored, origin: null };

  let last = 0;
  for (let at = 0; at < stored.length; at = resultsEnd(stored, at, 1)) last = at;
  const { status, body } = readResult(new ByteReader(stored.subarray(last)));
  const results = stored.subarray(0, last);
  if (status === "receipt" && body !== undefined) return { results, origin: decodeStart(receipt, body) };
  const id = status === "leaseNotFound" && body !== undefined ? decodeStart(u53, body) : 0;
  if (!isFingerprintLeaseId(id)) return { results: stored, origin: null };
  return { results, origin: { fingerprint: id - fingerprintLeaseIdMin, owner: 0 } };
}

/** Whether two requests are known to come from different users. */
export function haveDifferentOwners(first: RequestOrigin | null, second: RequestOrigin): boolean {
  return first !== null && first.owner !== 0 && second.owner !== 0 && first.owner !== second.owner;
}

/**
 * The checksum and the low 20 bits of the length. Every build must compute the same value. Only its id identifies a request:
 * records of one size that end with their own CRC-32 have the same fingerprint, so the reuse of an id for them is not noticed.
 */
export function fingerprintOf(bytes: Uint8Array): number {
  return crc32(bytes) * 2 ** 20 + (bytes.length % 2 ** 20);
}
