/**
 * How logs below feature level 4 store a request's fingerprint: as a trailing renewal of a lease that cannot exist.
 * From level 4 on, these marks are only read; once_codec.ts has the field that replaces them.
 *
 * Compatibility (0.1.0): its clusters stay below level 4.
 */
import { ByteReader } from "../lib/byte_reader.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import { writeLease } from "./command_table.ts";
import { fingerprintLeaseIdMin, isFingerprintLeaseId } from "./lease_codec.ts";
import type { CommandResult } from "./result_codec.ts";

/** Appends the fingerprint to the commands of a request, for a cluster below feature level 4. */
export function writeLegacyFingerprint(writer: ByteWriter, fingerprint: number): void {
  writeLease(writer, { kind: "renew", id: fingerprintLeaseIdMin + fingerprint });
}

/** The digest that a mark left in its result; null for any other result. */
export function readLegacyFingerprint({ status, body }: CommandResult): number | null {
  const id = status === "leaseNotFound" && body !== undefined ? new ByteReader(body).u53() : 0;
  return isFingerprintLeaseId(id) ? id - fingerprintLeaseIdMin : null;
}
