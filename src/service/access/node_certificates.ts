/**
 * The certificates that the members use. With the operator's CA the cluster has no record of them, so this node reads
 * them from a handshake with each member's client port. That needs no permission.
 */
import { parseHost } from "../../lib/hosts.ts";
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import type { NodeId, Server } from "../../raft/mod.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { certificateIds, type StoredCertificate } from "./certificate_records.ts";

/** The verified certificate of a client port, or of this node for null. Resolves to null if the port presents none. */
export type CertificateProbe = (endpoint: string | null, timeoutMs: number) => Promise<StoredCertificate | null>;

const probeTimeoutMs = 2000;

export class NodeCertificates {
  /** A member that does not respond keeps its last certificate. */
  private readonly idsOf = new Map<NodeId, readonly string[]>();

  constructor(
    private readonly node: Pick<NodeService, "id" | "servers">,
    private readonly probe: CertificateProbe,
  ) {}

  /** Whether a member used the certificate with this id when it last responded. */
  has(certificateId: string): boolean {
    return this.node.servers.some(({ id }) => this.idsOf.get(id)?.includes(certificateId));
  }

  /** Contacts every member. */
  async read(): Promise<void> {
    const { node, idsOf } = this;
    const reads = node.servers.map(async ({ id, service }) => {
      const certificate = await this.probe(id === node.id ? null : service, probeTimeoutMs);
      if (certificate !== null) idsOf.set(id, certificateIds(certificate));
    });
    await Promise.all(reads);
  }
}

/**
 * A node may start before it is added, so any host name counts. A certificate without key usages is valid for servers
 * even if it belongs to a user, so a common name counts only if it is the host of a member.
 */
export function isNodeCertificate(certificate: ClientCertificate | null, servers: readonly Server[]): boolean {
  if (certificate?.isServer !== true) return false;
  if (certificate.alternativeNames.some((name) => /^(?:DNS|IP):/.test(name))) return true;
  return servers.some(({ replicate }) => parseHost(replicate)?.name === certificate.commonName.toLowerCase());
}
