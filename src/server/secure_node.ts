/** Sets up a node's TLS: one set of certificates for both ports and for its requests to other nodes. */
import type { ServiceTls } from "../service/access/tls.ts";
import { tlsHeader } from "../service/access/tls.ts";
import { exchange } from "../client/http/exchange.ts";
import { plainHttp } from "../client/security.ts";
import type { Logger } from "../lib/logger.ts";
import { NodeTls, type NodeTlsSettings } from "../net/tls/node_tls.ts";
import { PeerSecurity } from "../net/tls/peer_security.ts";
import { PeerTls } from "../net/tls/peer_tls.ts";
import type { CertificatePolicy } from "./managed/certificate_policy.ts";

export interface SecureNode {
  readonly tls: NodeTls;
  /** For the replicate port. */
  readonly peers: PeerTls;
  /** For the service port. */
  readonly service: ServiceTls;
}

/** The parts of the cluster's state that TLS depends on. */
export interface Membership {
  readonly hasPeers?: () => boolean;
  readonly policy?: CertificatePolicy | undefined;
}

/** The timeout for probing whether a node supports TLS. Milliseconds. */
const answerMs = 500;

/** Throws TLS_FAILED for certificates that cannot be used. */
export function secureNode(
  settings: NodeTlsSettings,
  logger: Logger,
  { hasPeers, policy }: Membership = {},
): SecureNode {
  const tls = new NodeTls(settings, logger, hasPeers);
  const { credentials } = tls;
  const acceptsPlain = settings.mode === "both";
  return {
    tls,
    peers: new PeerTls({
      credentials,
      paths: tls.settings,
      restrictions: settings.restrictions,
      acceptsPlain,
      logger,
      memberProblem: policy?.peerProblem.bind(policy),
    }),
    service: {
      listen: tls.listener({ answersPlain: true }),
      security: new PeerSecurity(credentials, acceptsPlain ? speaksTls : null),
      acceptsPlain,
      needsCertificate: settings.clientCertificates === "required",
      clientProblem: policy?.clientProblem.bind(policy),
      certificates: () => tls.certificates(),
    },
  };
}

async function speaksTls(endpoint: string): Promise<boolean | null> {
  const limits = { beginWithinMs: answerMs, endWithinMs: answerMs };
  const result = await exchange(endpoint, { method: "GET", path: "/livez" }, limits, plainHttp);
  return result.kind === "failed" ? null : result.answer.headers.has(tlsHeader);
}
