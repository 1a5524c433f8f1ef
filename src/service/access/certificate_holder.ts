/** Whose certificate a client has presented: the fields that decide whether it has ended with a user or a host. */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { earliestIssueOf } from "../../net/tls/issue_time.ts";
import { hostIn } from "../../net/tls/host_subject.ts";
import { isMemberCertificate } from "./ca_trust.ts";
import type { PresentedCertificates } from "./revoked_certificates.ts";

export interface CertificateHolder {
  /** The name of the user; empty if no user can have the certificate's name. */
  readonly name: string;
  /** The certificate was not issued before this time. Milliseconds since 1970. */
  readonly issuedAt: number;
  readonly keyId: string;
  /** The `hostName` in the certificate of root on a host; otherwise empty. */
  readonly host: string;
}

const nameBytesMax = 128;
const holderPattern = /^~([\w-]{0,171})~(\d{1,15})~([\w-]{0,64})~([\w-]{0,64})$/;

const holders = new WeakMap<ClientCertificate, CertificateHolder>();

/** The holders of the certificates of the connection and of the earlier hops, except the members of a cluster with its own CA. */
export function holdersOf({ certificate, forwarded }: PresentedCertificates): readonly CertificateHolder[] {
  const own = certificate === undefined || isMemberCertificate(certificate) ? [] : [holderOf(certificate)];
  return forwarded === undefined ? own : [...own, ...forwarded.holders];
}

function holderOf(certificate: ClientCertificate): CertificateHolder {
  return holders.getOrInsertComputed(certificate, ({ commonName, serialNumber, validFrom, keyId, organizations }) => ({
    name: Buffer.byteLength(commonName) > nameBytesMax ? "" : commonName,
    issuedAt: Math.max(0, Math.floor(earliestIssueOf({ serial: serialNumber, validFrom }))),
    keyId,
    host: hostIn(organizations),
  }));
}

/** Safe in a header, and without dots and commas. Compatibility (0.7.0): a node ignores it among the ids of certificates. */
export function holderText({ name, issuedAt, keyId, host }: CertificateHolder): string {
  return `~${Buffer.from(name).toString("base64url")}~${issuedAt}~${keyId}~${host}`;
}

/** The inverse of {@link holderText}. Null for any other text. */
export function parseHolder(text: string): CertificateHolder | null {
  const [match, name = "", issuedAt, keyId = "", host = ""] = holderPattern.exec(text) ?? [];
  if (match === undefined) return null;
  return { name: Buffer.from(name, "base64url").toString(), issuedAt: Number(issuedAt), keyId, host };
}
