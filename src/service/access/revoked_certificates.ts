/** Decides whether a request uses a client certificate that the cluster has revoked, or that has expired or ended. */
import type { ProaError } from "../../lib/errors.ts";
import type { ClientCertificate, ClientConnection } from "../../net/http/client_connection.ts";
import { reportInternalError } from "../../net/http/failure_boundary.ts";
import type { Revocations } from "../../net/http/types.ts";
import { firstSerialOf, isDrawnSerial, serialOf } from "../../net/tls/serial_number.ts";
import type { Clock, NodeService } from "../../store/groups/mod.ts";
import { groupZero } from "../group.ts";
import type { Records } from "../join/join_records.ts";
import { isMemberCertificate } from "./ca_trust.ts";
import type { PresentedCertificates } from "./caller.ts";
import { subjectsOf } from "./certificate_subject.ts";
import { certificateIds, keyOf, revokedIn, revokedRecordPrefix } from "./certificate_records.ts";
import type { EndedCertificates } from "./ended_certificates.ts";
import type { ExpiredCertificates } from "./expired_certificates.ts";
import { writeForwardedCertificates, subjectText } from "./forwarded_certificates.ts";
import type { NodeCertificates } from "./node_certificates.ts";
import { clientRejected } from "./access_errors.ts";

/** How often the certificates of the members are read while a revoked number is rejected or exempt. Milliseconds. */
const probeIntervalMs = { rejected: 1000, exempt: 10_000 };

const ids = new WeakMap<ClientCertificate, readonly string[]>();

export class RevokedCertificates implements Revocations {
  /** Never shrinks: the record of an expired certificate may be deleted while a connection with it is still open. */
  private readonly revoked = new Set<string>();
  /** The keys and the first serial numbers of the revoked certificates, which their renewals share. */
  private readonly inherited = new Set<string>();
  private lastRead: Records | null = null;
  private readonly listeners = new Set<() => void>();
  private probedAt = -Infinity;

  constructor(
    private readonly node: Pick<NodeService, "records" | "onChange">,
    private readonly clock: Clock,
    /** Set if the nodes use the CA of the operator. */
    private readonly members: NodeCertificates | null = null,
    private readonly expired: ExpiredCertificates | null = null,
    private readonly ended: EndedCertificates | null = null,
  ) {
    let announced = 0;
    node.onChange((group) => {
      this.readRecords();
      const hasEnded = group === groupZero && ended?.refresh() === true;
      const count = this.revoked.size + this.inherited.size;
      if (count === announced && !hasEnded) return;
      announced = count;
      for (const listener of this.listeners) listener();
    });
  }

  onRevoked(listener: () => void): () => void {
    this.listeners.add(listener);
    const stopExpiries = this.expired?.onRevoked(listener);
    return () => {
      this.listeners.delete(listener);
      stopExpiries?.();
    };
  }

  isRevoked({ certificate }: ClientConnection): boolean {
    return certificate !== null && this.check({ certificate }) !== null;
  }

  isOverdue(client: ClientConnection): boolean {
    return this.expired?.isOverdue(client) === true;
  }

  /** The error for a certificate that is revoked, as far as this node has applied the log, or has expired; otherwise null. */
  check(credentials: PresentedCertificates): ProaError | null {
    const expiry = this.expired?.check(credentials.certificate) ?? null;
    return this.checkEnded(credentials) ?? this.checkRecords(credentials) ?? expiry;
  }

  /** The removal of a user must not stop a node of the same name, which has a certificate of the operator's CA. */
  private checkEnded(credentials: PresentedCertificates): ProaError | null {
    const { ended } = this;
    const { certificate } = credentials;
    if (ended === null || (certificate === undefined && credentials.forwarded === undefined)) return null;
    const denial = ended.check(credentials);
    if (denial === null || certificate?.isServer !== true || this.members === null) return denial;
    const isOfNode = credentials.commonName === null || idsOf(certificate).some((id) => this.isExempt(id, credentials));
    return isOfNode ? ended.check({ forwarded: credentials.forwarded }) : denial;
  }

  private checkRecords(credentials: PresentedCertificates): ProaError | null {
    this.readRecords();
    const { revoked, inherited } = this;
    if (revoked.size === 0) return null;
    const id = certificateIdsOf(credentials).find(
      (one) =>
        revoked.has(one) ||
        inherited.has(firstSerialOf(serialIn(one)) ?? serialIn(one)) ||
        (revoked.has(serialIn(one)) && !this.isExempt(one, credentials)),
    );
    if (id === undefined && !subjectsOf(credentials).some(({ keyId }) => inherited.has(keyId))) return null;
    return clientRejected(
      id === undefined ? "the key of its certificate was revoked" : `its certificate ${serialIn(id)} was revoked`,
      "ask an administrator for a new certificate: see proa help context export",
      "certificate_revoked",
    );
  }

  /**
   * A number alone does not revoke a certificate while a member uses it, because that member could forward no request.
   * Format (0.7.0): a record of a revocation may hold only the number.
   */
  private isExempt(id: string, { certificate }: PresentedCertificates): boolean {
    const { members, clock } = this;
    if (members === null || certificate?.isServer !== true) return false;
    const isExempt = members.has(id);
    if (clock.now() >= this.probedAt + probeIntervalMs[isExempt ? "exempt" : "rejected"]) {
      this.probedAt = clock.now();
      members.read().catch((error: unknown) => reportInternalError("request", error));
    }
    return isExempt;
  }

  private readRecords(): void {
    const { records } = this.node;
    if (records === this.lastRead) return;
    this.lastRead = records;
    for (const { name } of records.list(revokedRecordPrefix)) this.revoked.add(name.slice(revokedRecordPrefix.length));
    for (const certificate of revokedIn(records)) {
      const key = keyOf(certificate);
      if (key !== undefined) this.inherited.add(key);
      // The number also covers the renewals that a restore has lost together with the key.
      if (certificate.ca !== undefined && isDrawnSerial(certificate.serial)) this.inherited.add(certificate.serial);
    }
  }
}

/** The certificates of the connection and of the earlier hops, the nearest first. */
export function certificateIdsOf({ certificate, forwarded }: PresentedCertificates): readonly string[] {
  const own = certificate === undefined ? [] : idsOf(certificate);
  return forwarded === undefined ? own : [...own, ...forwarded.ids];
}

/** Appends the certificates of `credentials` to a delegation token. Null if there is neither. */
export function withCertificateIds(token: string | null, credentials: PresentedCertificates): string | null {
  const { certificate, forwarded, commonName } = credentials;
  // A node that has forwarded the request is no subject, although it may have the name of a removed user.
  const subjects = subjectsOf(commonName === null && certificate?.isServer === true ? { forwarded } : credentials);
  return writeForwardedCertificates(token, [...certificateIdsOf(credentials), ...subjects.map(subjectText)]);
}

/** Empty for a member of a cluster with its own CA, whose certificate ends with its membership. */
function idsOf(certificate: ClientCertificate): readonly string[] {
  let found = ids.get(certificate);
  if (found === undefined) {
    const named = { ...serialOf(certificate.serialNumber), issuer: certificate.issuer ?? "" };
    ids.set(certificate, (found = isMemberCertificate(certificate) ? [] : certificateIds(named)));
  }
  return found;
}

function serialIn(id: string): string {
  return id.slice(0, id.indexOf("-"));
}
