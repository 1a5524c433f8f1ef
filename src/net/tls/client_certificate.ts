/** Identifies a client by the certificate that it presented in the handshake. */
import { createHash } from "node:crypto";
import type { DetailedPeerCertificate, PeerCertificate, TLSSocket } from "node:tls";
import type { ClientCertificate, ClientConnection } from "../http/client_connection.ts";
import { alternativeNamesOf, certificateDetails, parseCertificate, usagesIn } from "./inspect.ts";
import { namesIn } from "./names.ts";
import { serialNumberIn } from "./serial_number.ts";
import { invalidityOf } from "./checks.ts";

/** Bounds the signatures that are checked for one connection. Certificates. */
const chainLengthMax = 10;

/** The client at the other end of a server's `socket`, once its handshake is done. */
export function clientOf(socket: TLSSocket): ClientConnection {
  const presented = socket.getPeerCertificate(true) as DetailedPeerCertificate | undefined;
  const base = { address: socket.remoteAddress ?? "", isEncrypted: true };
  if (presented?.raw === undefined) return { ...base, certificate: null, certificateError: null };
  if (socket.authorized) return { ...base, certificate: certificateOf(presented), certificateError: null };
  return {
    ...base,
    certificate: null,
    certificateError: describeVerifyError(presented, String(socket.authorizationError)),
  };
}

function certificateOf(presented: DetailedPeerCertificate): ClientCertificate {
  const { subjectaltname = "", raw } = presented;
  const { subject, issuer } = namesIn(raw);
  const chain = chainOf(presented);
  return {
    commonName: subject.commonName ?? "",
    organizations: subject.organizations,
    alternativeNames: alternativeNamesOf(subjectaltname),
    issuer: issuer.commonName,
    serialNumber: serialNumberIn(raw),
    chain,
    chainDigest: createHash("sha256").update(chain.join()).digest("base64"),
    isServer: usagesIn(raw)?.includes("server") ?? true,
  };
}

/** A self-signed certificate is its own issuer. */
function chainOf(leaf: DetailedPeerCertificate): readonly string[] {
  const chain: string[] = [];
  let link: Partial<DetailedPeerCertificate> | undefined = leaf;
  for (; link?.raw !== undefined && chain.length < chainLengthMax; link = link.issuerCertificate) {
    const der = link.raw.toString("base64");
    if (chain.includes(der)) break;
    chain.push(der);
  }
  return chain;
}

/** Describes why the TLS library rejected a certificate with `code`, with the subject and the relevant date. */
function describeVerifyError({ raw }: PeerCertificate, code: string): string {
  const certificate = parseCertificate(raw, "the client");
  const { name, issuer, usages } = certificateDetails(certificate);
  const invalidity = invalidityOf(certificate);
  if (invalidity !== null) return `the certificate of ${name} ${invalidity.reason}`;
  if (usages?.includes("client") === false) return `the certificate of ${name} is for a server, and not for a client`;
  if (/ISSUER|VERIFY|SELF_SIGNED|SIGNATURE/i.test(code))
    return `the certificate of ${name} was signed by ${issuer}, which this node does not trust, even if its own CA has the same name`;
  return `the certificate of ${name} is refused: ${code}`;
}
