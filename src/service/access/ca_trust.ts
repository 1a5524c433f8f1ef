/**
 * Judges certificates by the cluster's record of its CAs. A handshake proves only that the node's files trusted a CA when
 * the connection was opened, and the files may be older or newer than the record that the node has applied.
 */
import { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import { parseMemberName } from "../../net/tls/member_certificate.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import type { Cryptography } from "../join/cryptography.ts";
import { type Authority, authorityIn, caRecord, guardRecord, replacedKeyIds } from "../join/join_records.ts";
import { type Credentials, hasPassword } from "./caller.ts";
import { clientRejected, newCertificateHint } from "./access_errors.ts";

export const removalReason = (id: number): string =>
  `node ${id} was removed from the cluster, so its certificate is revoked`;

/**
 * - `current`: issued by the newest CA that this node knows.
 * - `previous`: issued by a CA that is being replaced. It is valid until the rotation ends.
 * - `ended`: issued by no CA of the record, or to a node by a CA that is no longer valid for nodes.
 * - `unknown`: issued by no CA of the record, which may be older than this node's files, as while the log is replayed.
 */
export type CertificateStatus = "current" | "previous" | "ended" | "unknown";

/** The CAs in this node's files, in PEM. Unlike the applied record, they never return to an earlier state. */
export interface CaFiles {
  /** The CA of this node's own certificate. */
  readonly ownCa: string;
  /** The CAs that are valid for nodes, while the old CA is trusted only for clients; otherwise null. */
  readonly memberCas: readonly string[] | null;
}

/** What follows from one revision of the record and one state of the files. */
interface TrustState {
  readonly revision: number | undefined;
  readonly files: CaFiles;
  readonly authority: Authority | null;
  /** Whether the record does not mention the CA that this node signs with. */
  readonly isRecordBehind: boolean;
  readonly statuses: WeakMap<ClientCertificate, CertificateStatus>;
}

export class CaTrust {
  private cached: TrustState | null = null;

  constructor(
    private readonly records: () => NodeService["records"],
    readonly files: () => CaFiles,
    /** Whether the certificate belongs to a member that was removed. */
    private readonly isRemoved: (certificate: ClientCertificate) => boolean,
    private readonly cryptography: Cryptography,
  ) {}

  statusOf(certificate: ClientCertificate): CertificateStatus {
    const { state } = this;
    return state.statuses.getOrInsertComputed(certificate, () => statusIn(state, certificate, this.cryptography));
  }

  /**
   * Whether the credentials end with a rotation that has begun. Only the leader can tell that it has not ended yet. Tokens
   * end too, unless the rotation has replaced their secret already. Also true for a removed member.
   */
  mayHaveEnded({ certificate, authorization }: Credentials): boolean {
    if (certificate !== undefined && (this.statusOf(certificate) !== "current" || this.isRemoved(certificate)))
      return true;
    if (isMemberCertificate(certificate)) return false; // a node has checked the client whose token it forwards
    const { authority, isRecordBehind } = this.state;
    const hasOldSecret =
      isRecordBehind || (authority?.previous !== undefined && this.records().get(guardRecord) === null);
    return hasOldSecret && authorization !== null && !hasPassword(authorization);
  }

  /** Why an open connection may start no request. The requests in flight of a removed member may still complete. */
  admit(credentials: Credentials): ProaError | null {
    return this.checkRemoval(credentials) ?? this.authorize(credentials);
  }

  /** The denial of a client that presents the certificate of a removed member; null for any other client. */
  denyRemoved(certificate: ClientCertificate | null | undefined): ProaError | null {
    const member = certificate && this.isRemoved(certificate) ? parseMemberName(certificate) : null;
    return member && clientRejected(removalReason(member.id), newCertificateHint, "certificate_revoked");
  }

  /** The retryable error for an open connection of a removed member; null for any other connection. */
  checkRemoval({ certificate }: Credentials): ProaError | null {
    if (certificate === undefined || !this.isRemoved(certificate)) return null;
    return new ProaError("NO_LEADER", "Cannot serve this connection: its certificate belongs to a removed node");
  }

  /**
   * Why a request that a port has admitted may not continue. The error is retryable, because the client may have a new
   * certificate by now. The port denies a new connection with the old certificate.
   */
  authorize({ certificate }: Credentials): ProaError | null {
    const status = certificate === undefined ? "current" : this.statusOf(certificate);
    if (status === "current" || status === "previous") return null;
    return new ProaError("NO_LEADER", "Cannot serve this connection: the CA of its certificate has ended", {
      hint: "connect again with a certificate of the new CA",
    });
  }

  private get state(): TrustState {
    const records = this.records();
    const files = this.files();
    const revision = records.get(caRecord)?.revision;
    if (
      this.cached?.files.ownCa === files.ownCa &&
      this.cached.files.memberCas === files.memberCas &&
      this.cached.revision === revision
    )
      return this.cached;
    const authority = authorityIn(records);
    const { keyIdOf } = this.cryptography;
    const isRecordBehind =
      authority !== null &&
      ![keyIdOf(authority.cert), ...replacedKeyIds(authority, this.cryptography)].includes(keyIdOf(files.ownCa));
    return (this.cached = { revision, files, authority, isRecordBehind, statuses: new WeakMap() });
  }
}

/** Whether `certificate` was issued to a node. */
export function isMemberCertificate(certificate: ClientCertificate | undefined): boolean {
  return certificate !== undefined && parseMemberName(certificate) !== null;
}

/**
 * The first matching row decides. The handshake has already verified the certificate against this node's files.
 *
 * | the certificate's CA | condition | status |
 * |---|---|---|
 * | is trusted only for clients | the certificate is a node's | ended |
 * | is trusted only for clients | there is no record of the CA | previous |
 * | any | there is no record, or no rotation has happened | current |
 * | is the CA of the files | the files have a newer CA than the record | current |
 * | is the record's CA | the files have a newer CA than the record | previous |
 * | is the record's CA | | current |
 * | is the one that the record is replacing | | previous |
 * | is not in the record | the files have a newer CA than the record | unknown |
 * | is not in the record | | ended |
 */
function statusIn(
  { authority, files, isRecordBehind }: TrustState,
  certificate: ClientCertificate,
  { chainLeadsTo }: Cryptography,
): CertificateStatus {
  const { ownCa, memberCas } = files;
  const { chain } = certificate;
  if (memberCas !== null && !memberCas.some((ca) => chainLeadsTo(chain, ca))) {
    if (isMemberCertificate(certificate)) return "ended";
    if (authority === null) return "previous";
  }
  if (authority === null || (authority.unknownTo === undefined && !isRecordBehind)) return "current";
  if (isRecordBehind && chainLeadsTo(chain, ownCa)) return "current";
  if (chainLeadsTo(chain, authority.cert)) return isRecordBehind ? "previous" : "current";
  if (authority.previous !== undefined && chainLeadsTo(chain, authority.previous.cert)) return "previous";
  return isRecordBehind ? "unknown" : "ended";
}
