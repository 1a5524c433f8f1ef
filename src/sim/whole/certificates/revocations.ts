/** Follows the committed log, and knows which credentials have ended, since when, and for which nodes (U16 to U18, U21). */
import type { NodeId } from "../../../raft/mod.ts";
import { revokedIn } from "../../../service/access/certificate_records.ts";
import { adoptedRecordPrefix, authorityIn, type Rotation, rotationIn } from "../../../service/join/join_records.ts";
import type { Store } from "../../../store/mod.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { isMajority } from "../../checks/quorums.ts";
import { check } from "../../run/violation.ts";
import type { Host } from "../../world/host.ts";
import type { ManagedCluster } from "./managed_cluster.ts";
import { hasCertificate } from "../../../service/join/adoption_records.ts";

export interface Revocation {
  readonly invariant: "U16" | "U17" | "U21" | "K3";
  /** Completes "although …". */
  readonly reason: string;
  /** The number of the first value that the node must withhold. */
  firstValueAt(host: Host): number;
  /** Whether the node must reject a request that is sent now. */
  binds(host: Host): boolean;
}

interface EndedCa extends Revocation {
  /**
   * The nodes that were removed before the end, or that `--force` has left out. They may serve their stale data, as "A node
   * that missed a rotation" in docs/operating/security.md says.
   */
  readonly exempt: Set<NodeId>;
}

export class Revocations {
  /** By the certificate of the CA. */
  readonly endedCas = new Map<string, EndedCa>();
  readonly removals = new Map<NodeId, Revocation>();
  /** By the serial number of the client certificate. */
  readonly certificates = new Map<string, Revocation>();
  /** The least that the operator has asked of the present rotation. */
  requested: Rotation = { endsAt: Infinity, isForced: false };
  /** The nodes whose new certificates the leader knew of when it ended the last CA. */
  certified: readonly NodeId[] = [];
  policyRevision = 0;
  onRevoked: () => void = () => undefined;
  /** The CA that is being replaced. */
  private previous: string | undefined;
  /** For each value, the removed ids and the revoked serial numbers that the nodes knew of when it was written. */
  private readonly values: ReadonlyMap<Host, readonly (NodeId | string)[]>[] = [];

  constructor(private readonly cluster: ManagedCluster) {
    cluster.entryListeners.add((store) => this.onEntry(store));
  }

  /** A value that can be recognized in the bytes of any response. */
  newValue(): string {
    const knownTo = (host: Host): (NodeId | string)[] => [
      ...host.state.committedMembership.retired,
      ...serialsAt(host),
    ];
    this.values.push(new Map(this.cluster.up.map((host) => [host, knownTo(host)])));
    return `value-${this.values.length - 1}.`;
  }

  /** The operator has copied `cas` to a node, which must now reject all other CAs. */
  onCopied({ id }: Host, cas: readonly string[]): void {
    for (const [ca, { exempt }] of this.endedCas) if (!cas.includes(ca)) exempt.delete(id);
  }

  private onEntry({ records, rules, spaces }: Store): void {
    this.policyRevision = rules.revision;
    for (const id of this.cluster.membership.retired) if (!this.removals.has(id)) this.onRemoved(id);
    for (const { serial } of revokedIn(records)) if (!this.certificates.has(serial)) this.onCertificateRevoked(serial);
    const { previous, missedBy = [] } = authorityIn(records) ?? {};
    const isWhole = (previous === undefined) === (rotationIn(records) === null);
    check(isWhole, "U18", () => "the records of the CA and of its rotation disagree");
    if (this.previous !== undefined && this.previous !== previous?.cert) this.onEnded(this.previous, missedBy, spaces);
    if (previous !== undefined) this.certified = this.cluster.ids.filter((id) => hasCertificate(records, id));
    // The end deletes the reports that the leader had applied. Others were still in flight.
    else if (this.previous !== undefined)
      this.certified = this.certified.filter((id) => records.list(`${adoptedRecordPrefix}${id}`).length === 0);
    this.previous = previous?.cert;
  }

  /** Unlike the end of a CA, a removal takes effect on each node when that node learns of it. */
  private onRemoved(id: NodeId): void {
    const binds = ({ node }: Host): boolean => node?.inspect(0).hasLeft(id) === true;
    const firstValueAt = (host: Host): number => this.firstValueKnowing(host, id);
    this.removals.set(id, { invariant: "U17", reason: `n${id} was removed`, firstValueAt, binds });
    this.onRevoked();
  }

  /** In `default`, a node that has later data also has the revocation. */
  private onCertificateRevoked(serial: string): void {
    const firstValue = this.values.length;
    this.certificates.set(serial, {
      invariant: "U21",
      reason: `the certificate ${serial} was revoked`,
      firstValueAt: (host) => (this.cluster.space === defaultSpace ? firstValue : this.firstValueKnowing(host, serial)),
      binds: (host) => serialsAt(host).includes(serial),
    });
  }

  private firstValueKnowing(host: Host, revoked: NodeId | string): number {
    const first = this.values.findIndex((known) => known.get(host)?.includes(revoked));
    return first === -1 ? Infinity : first;
  }

  private onEnded(ca: string, missedBy: readonly NodeId[], spaces: Store["spaces"]): void {
    const { cluster, requested } = this;
    const reason = `the CA ${cluster.cryptography.keyIdOf(ca)} has ended`;
    cluster.trace.note(missedBy.length, () => `${reason}, without [${missedBy.join()}]`);
    check(cluster.wallTime() >= (requested.endsAt ?? 0), "U18", () => `${reason} during its overlap`);
    check(
      requested.isForced || missedBy.length === 0,
      "U18",
      () => `${reason} without n${missedBy[0]}, and without --force`,
    );
    for (const voters of [cluster.membership.voters, ...spaces.list.map((space) => space.voters ?? [])]) {
      const keepsMajority = voters.length === 0 || isMajority(voters, (id) => !missedBy.includes(id));
      check(keepsMajority, "U18", () => `${reason} without a majority of the voters ${voters.join()}`);
    }
    const firstValue = this.values.length;
    const exempt = new Set([...missedBy, ...cluster.membership.retired]);
    this.endedCas.set(ca, {
      invariant: "U16",
      reason,
      firstValueAt: () => firstValue,
      exempt,
      binds: ({ id }) => !exempt.has(id),
    });
    this.onRevoked();
  }
}

function serialsAt({ node }: Host): readonly string[] {
  return node === null ? [] : revokedIn(node.records).map(({ serial }) => serial);
}

/** The number of the newest value in `text`; -1 if it has none. */
export function newestValueIn(text: string): number {
  return Math.max(-1, ...Array.from(text.matchAll(/value-(\d+)\./g), ([, number]) => Number(number)));
}
