/**
 * The certificates that the members use. With the operator's CA the cluster has no record of them, so this node reads
 * them from a handshake with each member's client port. That needs no permission, and works with every release.
 */
import type { NodeId } from "../../raft/mod.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { certificateIds, type StoredCertificate } from "./certificate_records.ts";

/** The verified certificate of a client port, or of this node for null. Resolves to null if the port presents none. */
export type CertificateProbe = (endpoint: string | null, timeoutMs: number) => Promise<StoredCertificate | null>;

export const probeTimeoutMs = 2000;

export class NodeCertificates {
  /** A member that does not respond keeps its last certificate. */
  private readonly seen = new Map<
    NodeId,
    { readonly certificate: StoredCertificate; readonly ids: readonly string[] }
  >();

  constructor(
    private readonly node: Pick<NodeService, "id" | "servers">,
    private readonly probe: CertificateProbe,
  ) {}

  /** Whether a member used the certificate with this id when it last responded. */
  has(certificateId: string): boolean {
    return this.node.servers.some(({ id }) => this.seen.get(id)?.ids.includes(certificateId));
  }

  /** Contacts every member. Resolves to the certificates that are known afterwards. */
  async read(timeoutMs = probeTimeoutMs): Promise<readonly StoredCertificate[]> {
    const { node, seen } = this;
    const reads = node.servers.map(async ({ id, service }) => {
      const certificate = await this.probe(id === node.id ? null : service, timeoutMs);
      if (certificate !== null) seen.set(id, { certificate, ids: certificateIds(certificate) });
      return seen.get(id)?.certificate ?? [];
    });
    return (await Promise.all(reads)).flat();
  }
}
