/** Checks and describes the certificates of a connection file. */
import type { Connection } from "../../../src/client/connection_file.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { certificateDetails, parseCertificate, parseKey, parseCertificates } from "../../../src/net/tls/inspect.ts";

/** Throws TLS_FAILED for a corrupt certificate or key, and USAGE if the key does not match the certificate. */
export function checkCertificates({ ca = "", cert, key }: Connection, source: string): void {
  parseCertificates(ca, source);
  if (cert === undefined || parseCertificate(cert, source).checkPrivateKey(parseKey(key, source))) return;
  throw new ProaError("USAGE", `Cannot import ${source}: its key does not match its certificate`, {
    hint: "create the file with proa context export, and copy all of it",
  });
}

/** The endpoints and credentials in one line, without secrets. */
export function connectionSummary({ endpoints, user, password, cert }: Connection): string {
  const details = cert === undefined ? null : certificateDetails(parseCertificate(cert, "the certificate"));
  const credentials = [
    details && `certificate of ${details.name} until ${details.until.toISOString().slice(0, 10)}`,
    user && `user ${user} ${password === undefined ? "without" : "with"} password`,
  ].filter(Boolean);
  return `${endpoints.join(",")}, ${credentials.join(", ") || "no credentials"}`;
}
