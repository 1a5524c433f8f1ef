/** Reads the certificate of a saved context, and says what becomes of it when the context is replaced or removed. */
import type { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { serialOf } from "./connection_details.ts";
import type { Connection } from "../../../src/client/connection_file.ts";
import type { SavedContext } from "../../../src/client/contexts.ts";
import { unlessFailed } from "../../../src/lib/errors.ts";
import { orNull } from "../../../src/lib/system_errors.ts";
import { type CertificateDetails, certificateDetails, parseCertificate } from "../../../src/net/tls/inspect.ts";

/** Undefined if there is no such file, or if it cannot be read. */
export function savedText(path: string | undefined): string | undefined {
  return path === undefined ? undefined : (orNull(() => readFileSync(path, "utf8")) ?? undefined);
}

/** Null if the context has no readable certificate. */
export function savedDetails(saved: SavedContext): CertificateDetails | null {
  const present = savedCertificate(saved);
  return present && certificateDetails(present);
}

function savedCertificate({ cert }: SavedContext): X509Certificate | null {
  const text = savedText(cert);
  return text === undefined ? null : unlessFailed(() => parseCertificate(text, "a context"));
}

/**
 * `connection` with the certificate, the CA and the endpoints of `saved`, if that context has renewed the certificate of
 * `connection`; otherwise null. A provisioning tool imports the same file again and again, and must not undo a renewal.
 */
export function withRenewalOf(saved: SavedContext, connection: Connection): Connection | null {
  const present = savedCertificate(saved);
  if (present === null || connection.cert === undefined) return null;
  const offered = parseCertificate(connection.cert, "the file");
  if (!present.publicKey.equals(offered.publicKey) || present.subject !== offered.subject) return null;
  if (
    present.serialNumber === offered.serialNumber ||
    certificateDetails(present).from < certificateDetails(offered).from
  )
    return null;
  return {
    ...connection,
    endpoints: saved.endpoints,
    ca: savedText(saved.ca) ?? connection.ca,
    cert: savedText(saved.cert),
  };
}

/** The serial number of the valid certificate that the machine gives up with `saved`, unless `next` has the same key. */
export function abandonedSerial(saved: SavedContext, next?: Connection): string | null {
  const present = savedCertificate(saved);
  if (present === null || certificateDetails(present).until.getTime() < Date.now()) return null;
  const isKept =
    next?.cert !== undefined && parseCertificate(next.cert, "the file").publicKey.equals(present.publicKey);
  return isKept ? null : serialOf(present.toString());
}

/** The cluster cannot tell an abandoned certificate from the secret of a CI job, so only the operator can end it. */
export function revocationAdvice(subject: string, serial: string): string {
  return `${subject} stays valid, and can hold up a rotation of the CA; unless another client has it, run as root: proa cert revoke ${serial}`;
}
