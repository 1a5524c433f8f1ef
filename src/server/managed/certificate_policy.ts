/** Decides which valid certificates of the cluster's own CA a managed node accepts. The membership is the revocation list. */
import { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate, ClientConnection } from "../../net/http/client_connection.ts";
import { type MemberName, parseMemberName } from "../../net/tls/member_certificate.ts";
import type { Node } from "../../store/groups/mod.ts";
import { unauthorized } from "../../service/access/access_errors.ts";
import { caRecord } from "../../service/join/join_records.ts";

export class CertificatePolicy {
  private removed: readonly number[] = [];

  constructor(
    private readonly clusterId: string,
    private readonly node: () => Node,
  ) {}

  /** Why `certificate` is not accepted as member `id` on a peer connection; null if it is. */
  checkPeer(certificate: ClientCertificate, id: number): string | null {
    const member = parseMemberName(certificate);
    if (member?.id !== id) return `the certificate of ${certificate.commonName} was not issued to node ${id}`;
    return this.checkMember(member);
  }

  /** Why a client is rejected on the service port or the etcd port; null if it may proceed to authentication. */
  checkClient({ certificate, certificateError }: ClientConnection, path: string): ProaError | null {
    const member = certificate === null ? null : parseMemberName(certificate);
    const reason = member === null ? certificateError : this.checkMember(member);
    const hint = "use a current client certificate: see docs/start/cluster.md";
    if (reason !== null) return unauthorized(reason, hint);
    const node = this.node();
    if (member !== null || node.rules(0).enabled || (certificate !== null && path === "/api/status")) return null;
    // Users are enabled by the entry that stores the CA. Until then this node cannot authorize; clients try another one.
    if (node.records.get(caRecord) === null)
      return new ProaError("NO_LEADER", `Node ${node.id} is still catching up with the cluster`);
    return certificate === null
      ? unauthorized("a client certificate is required while users are disabled", hint)
      : null;
  }

  private checkMember({ id, clusterId }: MemberName): string | null {
    if (clusterId !== this.clusterId) return `the certificate of node ${id} belongs to another cluster`;
    // A removal that is not committed can still be undone, and the removed leader may be needed to commit it.
    const { memberships, commitIndex } = this.node().inspect(0).log;
    if (memberships.changedIndex <= commitIndex) this.removed = memberships.current.retired;
    return this.removed.includes(id) ? revocationOf(id) : null;
  }
}

/** Why members reject the removed node `id`. That node recognizes its removal by this text. */
export function revocationOf(id: number): string {
  return `node ${id} was removed from the cluster, so its certificate is revoked`;
}
