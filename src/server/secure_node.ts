/** Sets up a node's TLS: one set of certificates for both ports and for its requests to other nodes. */
import { X509Certificate } from "node:crypto";
import { type ServiceTls, tlsHeader } from "../service/access/tls.ts";
import { probe } from "../client/http/exchange.ts";
import { plainHttp } from "../client/security.ts";
import type { Logger } from "../lib/logger.ts";
import { NodeTls, type NodeTlsSettings } from "../net/tls/node_tls.ts";
import { PeerTls } from "../net/tls/peer_tls.ts";
import type { CertificatePolicy } from "./managed/certificate_policy.ts";
import type { ClientMaterial, TlsCredentials, TlsMaterial } from "../net/tls/credentials.ts";
import { hostError } from "../net/tls/host_match.ts";
import { readPemFile } from "../net/tls/pem.ts";
import { verifiedCertificateOf } from "../net/tls/explain.ts";
import { x509Cryptography } from "../service/join/cryptography.ts";

export interface NodeSecurity {
  readonly tls: NodeTls;
  /** For the replicate port. */
  readonly peers: PeerTls;
  /** For the service port. */
  readonly service: ServiceTls;
}

/** The parts of the cluster's state that TLS depends on. */
export interface TlsClusterState {
  readonly hasPeers?: () => boolean;
  readonly policy?: CertificatePolicy | undefined;
}

/** The timeout for probing whether a node supports TLS. Milliseconds. */
const probeTimeoutMs = 500;

/** Throws TLS_FAILED for certificates that cannot be used. */
export function secureNode(
  settings: NodeTlsSettings,
  logger: Logger,
  { hasPeers, policy }: TlsClusterState = {},
): NodeSecurity {
  const tls = new NodeTls(settings, logger, hasPeers);
  const { credentials } = tls;
  const acceptsPlain = settings.mode === "both";
  return {
    tls,
    peers: new PeerTls({
      credentials,
      connections: tls.connections,
      paths: tls.settings,
      restrictions: settings.restrictions,
      acceptsPlain,
      isUnverified: settings.isUnverified,
      logger,
      verifyMember: policy?.checkPeer.bind(policy),
    }),
    service: {
      ...serviceRulesOf(settings, credentials, policy),
      listen: tls.listener(),
      certificates: () => tls.certificates(),
      trustedCas: () => credentials.current().ca,
      async probeCertificate(endpoint, timeoutMs) {
        const material = credentials.current();
        const pem = endpoint === null ? material.cert : await verifiedCertificateOf(endpoint, material, timeoutMs);
        return pem === null ? null : x509Cryptography.identityOf(pem);
      },
    },
  };
}

/** Which clients the service port accepts, and which service ports this node trusts. */
export function serviceRulesOf(
  { mode, clientCertificates }: Pick<NodeTlsSettings, "mode" | "clientCertificates">,
  credentials: TlsCredentials,
  policy: CertificatePolicy | undefined,
): Omit<ServiceTls, "listen" | "certificates"> {
  const acceptsPlain = mode === "both";
  return {
    security: new PeerSecurity(
      policy === undefined ? credentials : credentialsForMembers(credentials, policy),
      acceptsPlain,
    ),
    acceptsPlain,
    needsCertificate: clientCertificates === "required",
    checkClient: policy?.checkClient.bind(policy),
    trust: policy?.trust,
  };
}

/** Trusts only the CAs that are valid for nodes, so that an old disk gets no forwarded request and names no peer. */
function credentialsForMembers(credentials: TlsCredentials, { trust }: CertificatePolicy): TlsCredentials {
  const restricted = new WeakMap<TlsMaterial, TlsMaterial>();
  return {
    current() {
      const material = credentials.current();
      const ca = trust.files().memberCas?.join("");
      if (ca === undefined) return material;
      let result = restricted.get(material);
      if (result?.ca !== ca) restricted.set(material, (result = { ...material, ca }));
      return result;
    },
  };
}

/** Queries a node over plain HTTP whether it supports TLS; null if it does not respond. */
async function probeTls(endpoint: string): Promise<boolean | null> {
  return (await probe(endpoint, "GET /livez", probeTimeoutMs, { security: plainHttp }))?.headers.has(tlsHeader) ?? null;
}

/** How long a result is cached, because a node may restart with another configuration. Milliseconds. */
const validMs = 5000;

/** Chooses how a node connects to other service ports: with TLS or, during a migration, as each peer supports. */
class PeerSecurity {
  private readonly known = new Map<string, { readonly isSecure: boolean; readonly untilMs: number }>();

  /** Without `allowsPlain`, all nodes must use TLS. */
  constructor(
    private readonly credentials: TlsCredentials,
    private readonly allowsPlain: boolean,
  ) {}

  materialFor(endpoint: string): ClientMaterial | null | Promise<ClientMaterial | null> {
    if (!this.allowsPlain) return this.credentials.current();
    const known = this.known.get(endpoint);
    if (known !== undefined && known.untilMs > performance.now())
      return known.isSecure ? this.credentials.current() : null;
    return this.probe(endpoint);
  }

  /** The transport logs a peer's certificate problems. Requests report only that they failed. */
  explain(): Promise<null> {
    return Promise.resolve(null);
  }

  private async probe(endpoint: string): Promise<ClientMaterial | null> {
    const supportsTls = await probeTls(endpoint);
    const isSecure = supportsTls ?? this.known.get(endpoint)?.isSecure ?? false;
    if (supportsTls !== null) this.known.set(endpoint, { isSecure, untilMs: performance.now() + validMs });
    return isSecure ? this.credentials.current() : null;
  }
}

export function isValidForHost(tls: NodeTlsSettings, host: string): boolean {
  if (tls.isUnverified === true) return true;
  const certificate = new X509Certificate(readPemFile(tls.cert ?? "").certificates[0] ?? "");
  return hostError(host, certificate.toLegacyObject()) === undefined;
}
