/** Decides which valid certificates of the cluster's own CA a managed node accepts. The membership is the revocation list. */
import { memberIds } from "../../api/cluster_view.ts";
import { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate, ClientConnection } from "../../net/http/client_connection.ts";
import { type MemberName, parseMemberName } from "../../net/tls/member_certificate.ts";
import type { Node } from "../../store/groups/mod.ts";
import { authorityIn, caRecord } from "../../service/join/join_records.ts";
import { noCertificate } from "../../service/access/tls.ts";
import { type CaFiles, CaTrust, removalReason } from "../../service/access/ca_trust.ts";
import type { Cryptography } from "../../service/join/cryptography.ts";
import { clientRejected, newCertificateHint } from "../../service/access/access_errors.ts";
import { hasCertificate } from "../../service/join/adoption_records.ts";

export class CertificatePolicy {
  readonly trust: CaTrust;

  constructor(
    private readonly clusterId: string,
    private readonly node: () => Node,
    files: () => CaFiles,
    private readonly cryptography: Cryptography,
  ) {
    this.trust = new CaTrust(
      () => node().records,
      files,
      (certificate) => {
        const member = parseMemberName(certificate);
        return member !== null && this.isRemoved(member);
      },
      cryptography,
    );
  }

  /** Why `certificate` is not accepted as member `id` on a peer connection; null if it is. */
  checkPeer(certificate: ClientCertificate, id: number): string | null {
    const member = parseMemberName(certificate);
    if (member?.id !== id) return `the certificate of ${certificate.commonName} was not issued to node ${id}`;
    return this.checkMember(member) ?? this.checkSuperseded(certificate, id) ?? this.checkCa(certificate);
  }

  /** Why a client is rejected on the service port or the etcd port; null if it may proceed to authentication. */
  checkClient({ certificate, certificateError }: ClientConnection, path: string): ProaError | null {
    const member = certificate === null ? null : parseMemberName(certificate);
    const reason =
      certificate === null ? certificateError : ((member && this.checkMember(member)) ?? this.checkCa(certificate));
    if (reason !== null) return this.trust.denyRemoved(certificate) ?? clientRejected(reason, newCertificateHint);
    const node = this.node();
    if (member !== null || node.rules(0).enabled || (certificate !== null && path === "/api/status")) return null;
    // Users are enabled by the entry that stores the CA. Until then this node cannot authorize; clients try another one.
    if (node.records.get(caRecord) === null)
      return new ProaError("NO_LEADER", `Node ${node.id} is still catching up with the cluster`);
    return certificate === null ? noCertificate() : null;
  }

  private checkCa(certificate: ClientCertificate): string | null {
    if (this.trust.statusOf(certificate) !== "ended") return null;
    return `the certificate of ${certificate.commonName} was signed by a CA that has ended`;
  }

  /**
   * Peers must connect before there is a leader to confirm the overlap. The old CA therefore counts only for the members
   * that have no other certificate yet.
   */
  private checkSuperseded({ chain }: ClientCertificate, id: number): string | null {
    const { records } = this.node();
    const authority = authorityIn(records);
    if (authority?.previous === undefined) return null;
    const { chainLeadsTo } = this.cryptography;
    if (chainLeadsTo(chain, authority.cert) || !chainLeadsTo(chain, authority.previous.cert)) return null;
    const { members } = this.node().status(0);
    // The removal of a retired member may not be committed yet.
    if (![...memberIds(members), ...members.retired].includes(id))
      return `node ${id} is not a member, and its certificate was signed by the old CA`;
    if (!hasCertificate(records, id)) return null;
    return `node ${id} has a certificate of the new CA, but this certificate was signed by the old CA`;
  }

  private checkMember(member: MemberName): string | null {
    const { id, clusterId } = member;
    if (clusterId !== this.clusterId) return `the certificate of node ${id} belongs to another cluster`;
    return this.isRemoved(member) ? removalReason(id) : null;
  }

  private isRemoved({ id, clusterId }: MemberName): boolean {
    // A removal that is not committed can still be undone, and the removed leader may be needed to commit it.
    return clusterId === this.clusterId && this.node().inspect(0).hasLeft(id);
  }
}
