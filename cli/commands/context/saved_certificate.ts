/** Reads the certificate of a saved context, and says what becomes of it when the context is replaced or removed. */
import type { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { serialOf } from "./connection_details.ts";
import type { Connection } from "../../../src/client/connection_file.ts";
import { checksumOf, type ContextState } from "../../../src/client/context/state.ts";
import type { SavedContext } from "../../../src/client/contexts.ts";
import { unlessFailed } from "../../../src/lib/errors.ts";
import { orNull } from "../../../src/lib/system_errors.ts";
import { readMaterial } from "../../../src/net/tls/files.ts";
import {
  type CertificateDetails,
  certificateDetails,
  parseCertificate,
  parseCertificates,
} from "../../../src/net/tls/inspect.ts";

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
 * `connection` with the certificate, the CA and the endpoints of `saved`, if that context has developed from `connection`;
 * otherwise null. A provisioning tool imports the same file again and again, and must not undo what the context has learned.
 */
export function withProgressOf(
  saved: SavedContext,
  state: ContextState | null,
  connection: Connection,
): Connection | null {
  const [ca, cert, key] = [saved.ca, saved.cert, saved.key].map(savedText);
  const present = { ...connection, endpoints: saved.endpoints, ca: ca ?? connection.ca, cert };
  const isFollowed =
    state !== null && state.origin === checksumIn(connection) && state.checksum === checksumIn({ ...present, ca, key });
  return isFollowed || hasRenewed(saved, connection) ? present : null;
}

/** As a keeper computes it from the files. Null if they are unusable. */
function checksumIn({ endpoints, ca, cert, key }: Connection): string | null {
  const inline = { source: "a context", ca, cert, key };
  const material = unlessFailed(() => readMaterial({ ca: null, cert: null, key: null, inline }));
  return material && checksumOf({ endpoints, ca: material.ca ?? null, cert: material.cert ?? null });
}

function hasRenewed(saved: SavedContext, { cert }: Connection): boolean {
  const present = savedCertificate(saved);
  if (present === null || cert === undefined) return false;
  const offered = parseCertificate(cert, "the file");
  return (
    present.publicKey.equals(offered.publicKey) &&
    present.subject === offered.subject &&
    present.serialNumber !== offered.serialNumber &&
    certificateDetails(present).from >= certificateDetails(offered).from
  );
}

/** The serial number of the valid certificate that the machine gives up with `saved`, unless `next` has the same key. */
export function abandonedSerial(saved: SavedContext, next?: Connection): string | null {
  const present = savedCertificate(saved);
  if (present === null || certificateDetails(present).until.getTime() < Date.now()) return null;
  const isKept =
    next?.cert !== undefined && parseCertificate(next.cert, "the file").publicKey.equals(present.publicKey);
  return isKept || hasEndedCa(saved, next) ? null : serialOf(present.toString());
}

/** A connection file has all CAs that were valid at its export. */
function hasEndedCa(saved: SavedContext, next: Connection | undefined): boolean {
  const parse = (pem = ""): readonly X509Certificate[] => unlessFailed(() => parseCertificates(pem, "a context")) ?? [];
  const chain = parse(savedText(saved.cert));
  const isIssuer = (ca: X509Certificate): boolean => chain.some((each) => each.verify(ca.publicKey));
  // With the operator's CA, the clients may have another CA than the nodes.
  return next?.ca !== undefined && parse(savedText(saved.ca)).some(isIssuer) && !parse(next.ca).some(isIssuer);
}

/** The cluster cannot tell an abandoned certificate from the secret of a CI job, so only the operator can end it. */
export function revocationAdvice(subject: string, serial: string): string {
  return `${subject} stays valid until it is revoked, and can hold up a rotation of the CA; unless another client has it, run as root: proa cert revoke ${serial}`;
}
