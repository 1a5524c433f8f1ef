/**
 * Decides which credentials are limited during a rotation of the CA. An old disk or backup can forge any certificate of the
 * old CA, so such a certificate administers the cluster only if the cluster has recorded its key.
 * "Rotation of the CA" in docs/internals/design.md has the argument.
 */
import { isSameSecret } from "../../auth/join_token.ts";
import { voucherOf } from "../../auth/tokens.ts";
import type { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { parseMemberName } from "../../net/tls/member_certificate.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import { guardRecord, type Records, requireAuthority } from "../join/join_records.ts";
import { groupZero } from "../group.ts";
import type { ServicePlatform } from "../platform.ts";
import { limitedCertificate, unvouchedRequest } from "./access_errors.ts";
import { type CaTrust, isMemberCertificate } from "./ca_trust.ts";
import type { Credentials } from "./caller.ts";
import { isHostKey, lastExpiryOf } from "./certificate_records.ts";
import { withVoucher } from "./forwarded_certificates.ts";
import { validRecordOf } from "./valid_record.ts";
import { hasCertificate } from "../join/adoption_records.ts";

/** What follows from one state of the records. */
interface GuardState {
  readonly voucher: string;
  readonly unlimitedUntil: WeakMap<ClientCertificate, number>;
}

export class RotationGuard {
  private cached: { readonly records: Records; readonly guard: GuardState | null } | null = null;

  constructor(
    private readonly node: Pick<NodeService, "records" | "rules">,
    /** Null with the operator's CA. */
    private readonly trust: CaTrust | null,
    private readonly platform: Pick<ServicePlatform, "wallTime" | "cryptography">,
  ) {}

  /** Whether `credentials` are good only for keys, and for the routes that need no more than `limitedRoot`. */
  isLimited(credentials: Credentials): boolean {
    const { certificate, forwarded } = credentials;
    if (certificate === undefined) return false;
    const { guard } = this;
    if (guard === null) return false;
    // The sender may be a forger, or a member that has missed the start and forwards for one.
    if (isMemberCertificate(certificate)) return !isSameSecret(forwarded?.voucher ?? "", guard.voucher);
    if (this.isSignedIn(credentials)) return false;
    if (this.trust?.statusOf(certificate) === "current") return false;
    const until = guard.unlimitedUntil.getOrInsertComputed(certificate, () => this.unlimitedUntil(certificate));
    return until < this.platform.wallTime();
  }

  /** Whether a rotation that starts now limits a client with `credentials`. */
  wouldLimit(credentials: Credentials): boolean {
    const { certificate } = credentials;
    if (certificate === undefined || this.isSignedIn(credentials)) return false;
    return this.unlimitedUntil(certificate) < this.platform.wallTime();
  }

  /** The denial of an administrative request with `credentials`; null if they are not limited. */
  check(credentials: Credentials): ProaError | null {
    if (!this.isLimited(credentials)) return null;
    return isMemberCertificate(credentials.certificate) ? unvouchedRequest() : limitedCertificate();
  }

  /** The delegation token `token`, which during a rotation also tells the next node that `credentials` are not limited. */
  vouch(token: string | null, credentials: Credentials): string | null {
    const { guard } = this;
    return guard === null || this.isLimited(credentials) ? token : withVoucher(token, guard.voucher);
  }

  /**
   * The member that presents `credentials`, if it has no certificate of the new CA yet; otherwise null. Such a member can
   * neither sign a token nor vouch. It is still accepted as a peer, so an announcement of its address gives it nothing more.
   */
  awaitedMember({ certificate }: Credentials): NodeId | null {
    const member = certificate === undefined || this.guard === null ? null : parseMemberName(certificate);
    return member === null || hasCertificate(this.node.records, member.id) ? null : member.id;
  }

  /** A password or a token identifies the client, and the start of a rotation ends the old tokens. */
  private isSignedIn({ authorization }: Credentials): boolean {
    return authorization !== null && this.node.rules(groupZero).enabled;
  }

  /** Until when the records show that no old disk has the key of `certificate`. Milliseconds since 1970. */
  private unlimitedUntil(certificate: ClientCertificate): number {
    const { records } = this.node;
    const record = validRecordOf({ node: this.node, platform: this.platform }, certificate);
    if (record === null) return -Infinity;
    return isHostKey(records, certificate.keyId) ? -Infinity : lastExpiryOf(record);
  }

  /** Null unless a guarded rotation is in progress. */
  private get guard(): GuardState | null {
    if (this.trust === null) return null;
    const { records } = this.node;
    if (this.cached?.records !== records) {
      const guard =
        records.get(guardRecord) === null
          ? null
          : {
              voucher: voucherOf(requireAuthority(records).key),
              unlimitedUntil: new WeakMap<ClientCertificate, number>(),
            };
      this.cached = { records, guard };
    }
    return this.cached.guard;
  }
}
