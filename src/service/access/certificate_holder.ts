/** Whose certificate a client has presented: the fields that decide whether it has ended with a user or a host. */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { earliestIssueOf } from "../../net/tls/issue_time.ts";
import { hostIn } from "../../net/tls/host_subject.ts";
import { isMemberCertificate } from "./ca_trust.ts";
import type { CertificateHolder } from "./forwarded_certificates.ts";
import type { PresentedCertificates } from "./caller.ts";

const nameBytesMax = 128;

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
