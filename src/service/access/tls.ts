/** The TLS checks of the service port, which run before a request is processed. */
import type { Security } from "../../client/security.ts";
import type { ProaError } from "../../lib/errors.ts";
import type { ClientConnection } from "../../net/http/client_connection.ts";
import type { Listen } from "../../net/http/stream.ts";
import type { Credentials } from "./caller.ts";
import type { CaTrust } from "./ca_trust.ts";
import type { CertificateProbe } from "./node_certificates.ts";
import type { UsedCertificate } from "../../net/tls/node_tls.ts";
import { clientRejected, newCertificateHint } from "./access_errors.ts";

export interface ServiceTls {
  readonly listen: Listen;
  /** How this node connects to the service ports of other nodes. */
  readonly security: Security;
  /** Whether clients without TLS are served, too. */
  readonly acceptsPlain: boolean;
  readonly needsCertificate: boolean;
  /** Further reasons to reject a client, such as the certificate of a removed node. */
  readonly checkClient?: ((client: ClientConnection, path: string) => ProaError | null) | undefined;
  /** Set in a cluster with its own CA. */
  readonly trust?: CaTrust | undefined;
  readonly certificates?: () => readonly UsedCertificate[];
  readonly trustedCas?: () => string;
  readonly probeCertificate?: CertificateProbe;
}

/** Tells plain clients that this port also supports TLS. Nodes check it during a migration to TLS. */
export const tlsHeader = "x-proa-tls";

/** Probes and joining hosts have no certificate. These paths reveal no stored data. */
const openPaths: ReadonlySet<string> = new Set(["/livez", "/readyz", "/v1/join"]);

/** Throws UNAUTHORIZED for a client that this node does not serve. */
export function checkClient(client: ClientConnection, path: string, tls: Omit<ServiceTls, "security">): void {
  if (!client.isEncrypted) {
    if (tls.acceptsPlain) return;
    throw clientRejected(
      "this node requires TLS",
      "specify the cluster's CA with --ca ca.crt, or use https://",
      "tls_required",
    );
  }
  if (openPaths.has(path)) return;
  const rejection = tls.checkClient?.(client, path) ?? null;
  if (rejection !== null) throw rejection;
  if (!tls.needsCertificate || client.certificate !== null) return;
  if (client.certificateError !== null)
    throw clientRejected(
      client.certificateError,
      "issue a new certificate with the cluster's CA: proa cert client NAME",
    );
  throw clientRejected(
    "the client presented no certificate",
    "issue one with the cluster's CA (proa cert client NAME), and pass it with --cert",
  );
}

/** Throws UNAUTHORIZED for a connection with a revoked certificate, also on the routes that need no user. */
export function checkRevocation(
  { certificate }: ClientConnection,
  path: string,
  { revoked }: { readonly revoked: { check(credentials: Pick<Credentials, "certificate">): ProaError | null } },
): void {
  const denial = certificate === null || openPaths.has(path) ? null : revoked.check({ certificate });
  if (denial !== null) throw denial;
}

/** For a cluster with its own CA, where a certificate is the only credential while users are disabled. */
export function noCertificate(): ProaError {
  return clientRejected("a client certificate is required while users are disabled", newCertificateHint);
}
