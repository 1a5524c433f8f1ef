/**
 * How logs below feature level 4 represent the origin of a request: as trailing renewals of leases that cannot exist.
 * The last mark is the fingerprint. The mark before it, if any, is the owner; older builds pass its result through,
 * and clients ignore it. A cluster that may still contain such builds cannot use the field in once_codec.ts.
 */
import { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { writeLease } from "./lease_codec.ts";
import type { RequestOrigin } from "./once_codec.ts";
import type { CommandResult } from "./result_codec.ts";

/** Stores never grant a lease id from this number up. */
const markMin = 2 ** 52;

export function isPayloadMark(leaseId: number): boolean {
  return leaseId >= markMin;
}

/** Appends `origin` to the commands of a request, for a cluster below feature level 4. */
export function writeMarks(writer: ByteWriter, { fingerprint, owner }: RequestOrigin): void {
  if (owner !== 0) writeLease(writer, { kind: "renew", id: markMin + owner });
  writeLease(writer, { kind: "renew", id: markMin + fingerprint });
}

/** The digest that a mark left in its result; null for any other result. */
export function markIn({ status, body }: CommandResult): number | null {
  const id = status === "leaseNotFound" && body !== undefined ? new ByteReader(body).u53() : 0;
  return isPayloadMark(id) ? id - markMin : null;
}
