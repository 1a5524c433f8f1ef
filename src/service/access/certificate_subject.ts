/** Whose certificate a client has presented: the fields that decide whether it has ended with a user or a host. */
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { earliestIssueOf } from "../../net/tls/issue_time.ts";
import { hostIn } from "../../net/tls/host_subject.ts";
import { isMemberCertificate } from "./ca_trust.ts";
import type { CertificateSubject } from "./forwarded_certificates.ts";
import type { PresentedCertificates } from "./caller.ts";

const nameBytesMax = 128;

const subjects = new WeakMap<ClientCertificate, CertificateSubject>();

/** The subjects of the certificates of the connection and of the earlier hops, except the members of a cluster with its own CA. */
export function subjectsOf({ certificate, forwarded }: PresentedCertificates): readonly CertificateSubject[] {
  const own = certificate === undefined || isMemberCertificate(certificate) ? [] : [subjectOf(certificate)];
  return forwarded === undefined ? own : [...own, ...forwarded.subjects];
}

function subjectOf(certificate: ClientCertificate): CertificateSubject {
  return subjects.getOrInsertComputed(certificate, ({ commonName, serialNumber, validFrom, keyId, organizations }) => ({
    name: Buffer.byteLength(commonName) > nameBytesMax ? "" : commonName,
    issuedAt: Math.max(0, Math.floor(earliestIssueOf({ serial: serialNumber, validFrom }))),
    keyId,
    host: hostIn(organizations),
  }));
}
