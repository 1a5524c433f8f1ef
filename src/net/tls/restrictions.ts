/** Optional restrictions on the TLS connections that a listener accepts, beyond a certificate from a trusted CA. */
import { checkServerIdentity, type PeerCertificate, type TlsOptions, type TLSSocket } from "node:tls";
import type { ClientCertificate, ClientConnection } from "../http/client_connection.ts";

export interface TlsRestrictions {
  readonly handshake: Pick<TlsOptions, "minVersion" | "maxVersion" | "ciphers">;
  /** If not empty, a certificate must have one of these common names. */
  readonly commonNames: readonly string[];
  /** If not empty, a certificate must be valid for one of these hosts. */
  readonly hosts: readonly string[];
  /** Returns why a certificate counts as revoked, or null. */
  readonly revocationProblem: ((serialNumber: string) => string | null) | null;
  /** Whether a certificate must also be valid for a server, as the certificate of a node is. */
  readonly needsServerUsage: boolean;
  /** Whether the common name of a certificate authenticates the user of that name. */
  readonly namesUser: boolean;
}

/** Returns `client` without its certificate if the restrictions exclude that certificate. */
export function restricted(client: ClientConnection, socket: TLSSocket, rules?: TlsRestrictions): ClientConnection {
  const { certificate } = client;
  if (certificate === null || rules === undefined) return client;
  const problem = problemOf(certificate, socket, rules);
  if (problem !== null)
    return {
      ...client,
      certificate: null,
      certificateProblem: `the certificate of ${certificate.commonName} ${problem}`,
    };
  return rules.namesUser ? client : { ...client, certificate: { ...certificate, commonName: "" } };
}

function problemOf(
  { commonName, serialNumber, isServer }: ClientCertificate,
  socket: TLSSocket,
  { commonNames, hosts, revocationProblem, needsServerUsage }: TlsRestrictions,
): string | null {
  if (needsServerUsage && !isServer) return "is for a client, and this port accepts only peers";
  if (commonNames.length > 0 && !commonNames.includes(commonName)) return "does not have an allowed common name";
  const isValidFor = (host: string): boolean => hasAlternativeName(socket.getPeerCertificate(), host);
  if (hosts.length > 0 && !hosts.some(isValidFor)) return "is not valid for an allowed host name";
  return revocationProblem?.(serialNumber) ?? null;
}

/** Whether an alternative name of the certificate matches `host`. `checkServerIdentity` also tries the common name. */
export function hasAlternativeName(shown: PeerCertificate, host: string): boolean {
  return checkServerIdentity(host, { ...shown, subject: { ...shown.subject, CN: "" } }) === undefined;
}
