/** Shared by the liveness checks: the healed machines, their leader, and a dedicated client. */
import type { Random } from "../../lib/random.ts";
import { type GroupId, type Membership, membersOf } from "../../raft/mod.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import { noLease } from "../workload/operations.ts";
import { valueIdBytes } from "../workload/versions.ts";
import { Requester } from "../workload/requests.ts";

export interface HealedCluster {
  readonly cluster: Cluster;
  /** The healthy members: a majority of the voters, and possibly learners. */
  readonly healthy: readonly Host[];
  /** The final configuration: no more changes are requested. */
  readonly membership: Membership;
  readonly random: Random;
  readonly writer: ProbeWriter;
  /** Advances time until the condition holds, and fails at the bound of the recovery. */
  readonly eventually: (condition: () => boolean, message: string) => void;
}

/**
 * The leader that all members among `hosts` follow, once it knows the commit index and no membership change is in
 * progress. Non-members are ignored.
 */
export function leaderOf(hosts: readonly Host[]): Host | null {
  const leaders = hosts.filter((host) => host.isUp && host.state.role.kind === "leader");
  const leader = leaders.toSorted((a, b) => b.state.term - a.state.term)[0];
  if (leader === undefined || leader.node?.view(0).ready !== true) return null;
  const { term, log, membership } = leader.state;
  const isSettled = membership.outgoing.length === 0 && log.memberships.currentIndex <= log.commitIndex;
  if (!isSettled || !membership.voters.includes(leader.id)) return null;
  const agreed = membersAmong(hosts, membership).every(
    (host) => host.isUp && host.state.term === term && host.state.leader === leader.id,
  );
  return agreed ? leader : null;
}

export function membersAmong(hosts: readonly Host[], membership: Membership): readonly Host[] {
  const members = membersOf(membership);
  return hosts.filter(({ id }) => members.includes(id));
}

/** Values from here on are reserved for probe writes, which prove that the cluster works. */
const probeValue = 0xffff_0000;

/** Puts values that no client uses, and records the outcomes in the history like any client. */
export class ProbeWriter {
  /** Whether any of its writes was applied. */
  hasSucceeded = false;
  private value = probeValue;
  private readonly requester: Requester;

  constructor(cluster: Cluster, group: GroupId) {
    this.requester = new Requester(cluster, cluster.groups.of(group), 0);
  }

  /** Puts the next value through `host`. */
  put(host: Host): void {
    const value = this.value++;
    const put = { kind: "put", key: "a", value, length: valueIdBytes, ifRevision: null, ...noLease } as const;
    this.requester.write([put], { host, onEnd: () => undefined }, () => (this.hasSucceeded = true));
  }
}
