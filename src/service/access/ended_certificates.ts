/**
 * Decides whether a certificate has ended with the removal of its user or its host. The removal also revokes the listed
 * certificates; these rules need no list, and no room in it.
 */
import { ProaError } from "../../lib/errors.ts";
import { hostName } from "../../net/tls/host_subject.ts";
import { type NodeService, removalOf, removedUserPrefix } from "../../store/groups/mod.ts";
import { groupZero } from "../group.ts";
import type { Records } from "../join/join_records.ts";
import { subjectsOf } from "./certificate_subject.ts";
import { issuedIn } from "./certificate_records.ts";
import type { CertificateSubject } from "./forwarded_certificates.ts";
import type { PresentedCertificates } from "./caller.ts";

interface RemovedName {
  /** Infinity if only listed certificates count. */
  readonly removedAt: number;
  /** The keys of the certificates that were listed since the removal. */
  readonly keyIds: Set<string>;
}

interface Removals {
  readonly records: Records;
  readonly users: ReadonlyMap<string, RemovedName>;
  /** The node of each removed host, by its `hostName` and by the keys of its listed certificates. */
  readonly hosts: ReadonlyMap<string, number>;
}

export class EndedCertificates {
  private removals: Removals | null = null;
  private retired: readonly number[] = [];
  private removalsText = "";

  constructor(private readonly node: Pick<NodeService, "id" | "clusterId" | "records" | "status">) {
    this.refresh();
  }

  /** Call it after each change of `default`. Returns whether more certificates may have ended. */
  refresh(): boolean {
    const { node } = this;
    // The newest configuration counts, because a new leader accepts writes before it knows that a removal is committed.
    // A removed node keeps answering its own host, so that commands there can report the removal.
    const retired = node.status(groupZero).members.retired.filter((id) => id !== node.id);
    if (retired.join() !== this.retired.join()) [this.retired, this.removals] = [retired, null];
    const before = this.removalsText;
    this.removalsText = [...retired, node.records.list(removedUserPrefix).at(-1)?.value ?? []].join();
    return this.removalsText !== before;
  }

  /** The denial for an ended certificate of the connection or an earlier hop, as far as this node has applied the log. */
  check(credentials: PresentedCertificates): ProaError | null {
    const { users, hosts } = this.current;
    if (users.size + hosts.size === 0) return null;
    for (const subject of subjectsOf(credentials)) {
      const node = this.removedHostOf(subject);
      if (node !== null) return removedHostError(node);
      if (this.isOfRemovedUser(subject)) return removedUserError(subject.name);
    }
    return null;
  }

  isOfRemovedUser({ name, issuedAt, keyId }: Omit<CertificateSubject, "host">): boolean {
    const removal = this.current.users.get(name);
    return removal !== undefined && issuedAt <= removal.removedAt && !removal.keyIds.has(keyId);
  }

  private removedHostOf({ host, keyId }: CertificateSubject): number | null {
    const { hosts } = this.current;
    return hosts.get(host) ?? hosts.get(keyId) ?? null;
  }

  private get current(): Removals {
    const { node } = this;
    const { records } = node;
    if (this.removals?.records !== records) this.removals = removalsIn(records, this.retired, node);
    return this.removals;
  }
}

function removalsIn(records: Records, retired: readonly number[], node: Pick<NodeService, "clusterId">): Removals {
  const users = new Map<string, RemovedName>();
  for (const record of records.list(removedUserPrefix)) {
    const name = record.name.slice(removedUserPrefix.length);
    users.set(name, { removedAt: removalOf(records, name)?.removedAt ?? Infinity, keyIds: new Set() });
  }
  const hosts = new Map(retired.map((id) => [hostName({ id, clusterId: node.clusterId }), id]));
  for (const { name = "", host, admittedKey, keyId = admittedKey } of users.size + hosts.size === 0
    ? []
    : issuedIn(records)) {
    if (keyId !== undefined) users.get(name)?.keyIds.add(keyId);
    if (host?.clusterId === node.clusterId && retired.includes(host.node)) hosts.set(host.keyId, host.node);
  }
  return { records, users, hosts };
}

function removedHostError(node: number): ProaError {
  const reason = `its certificate was revoked with the removal of node ${node}, whose host it belongs to`;
  return new ProaError("UNAUTHORIZED", `Cannot serve this client: ${reason}`, {
    reason: "certificate_revoked",
    hint: "run the command on a host of the cluster, or get a new certificate there: see proa help context export",
  });
}

function removedUserError(name: string): ProaError {
  const reason = `its certificate was revoked with the removal of the user ${JSON.stringify(name)}`;
  return new ProaError("UNAUTHORIZED", `Cannot serve this client: ${reason}`, {
    reason: "certificate_revoked",
    hint:
      "ask an administrator for a new certificate: see proa help context export; if your own CA has issued this one " +
      "since the removal, an administrator can list it with POST /v1/certificates",
  });
}
