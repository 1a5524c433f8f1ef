/** Optional restrictions on the TLS connections that a listener accepts, beyond a certificate from a trusted CA. */
import type { PeerCertificate, TlsOptions, TLSSocket } from "node:tls";
import type { ClientCertificate, ClientConnection } from "../http/client_connection.ts";
import { hostError } from "./host_match.ts";

export interface TlsRestrictions {
  readonly handshake: Pick<TlsOptions, "minVersion" | "maxVersion" | "ciphers">;
  /** If not empty, a certificate must have one of these common names. */
  readonly commonNames: readonly string[];
  /** If not empty, a certificate must be valid for one of these hosts. */
  readonly hosts: readonly string[];
  /** Returns why a certificate counts as revoked, or null. */
  readonly checkRevocation: ((certificate: ClientCertificate) => string | null) | null;
  /** Whether a certificate must also be valid for a server, as the certificate of a node is. */
  readonly needsServerUsage: boolean;
  /** Whether the common name of a certificate authenticates the user of that name. */
  readonly authenticatesUser: boolean;
}

/** Returns `client` without its certificate if the restrictions exclude that certificate. */
export function applyRestrictions(
  client: ClientConnection,
  socket: TLSSocket,
  restrictions?: TlsRestrictions,
): ClientConnection {
  const { certificate } = client;
  if (certificate === null || restrictions === undefined) return client;
  const violation = findViolation(certificate, socket, restrictions);
  if (violation !== null)
    return {
      ...client,
      certificate: null,
      certificateError: `the certificate of ${certificate.commonName} ${violation}`,
    };
  return restrictions.authenticatesUser ? client : { ...client, certificate: { ...certificate, commonName: "" } };
}

function findViolation(
  certificate: ClientCertificate,
  socket: TLSSocket,
  { commonNames, hosts, checkRevocation, needsServerUsage }: TlsRestrictions,
): string | null {
  const { commonName, isServer } = certificate;
  if (needsServerUsage && !isServer) return "is for a client, and this port accepts only peers";
  if (commonNames.length > 0 && !commonNames.includes(commonName)) return "does not have an allowed common name";
  const isValidFor = (host: string): boolean => hasAlternativeName(socket.getPeerCertificate(), host);
  if (hosts.length > 0 && !hosts.some(isValidFor)) return "is not valid for an allowed host name";
  return checkRevocation?.(certificate) ?? null;
}

/** Whether an alternative name of the certificate matches `host`. `hostError` also tries the common name. */
export function hasAlternativeName(presented: PeerCertificate, host: string): boolean {
  return hostError(host, { ...presented, subject: { ...presented.subject, CN: "" } }) === undefined;
}
