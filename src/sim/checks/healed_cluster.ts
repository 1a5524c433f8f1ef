/** Shared by the liveness checks: the healed machines, their leader, and a dedicated client. */
import type { Random } from "../../lib/random.ts";
import type { Node } from "../../store/groups/mod.ts";
import { type GroupId, type Membership, membersOf, type Millis } from "../../raft/mod.ts";
import type { Cluster } from "../world/cluster.ts";
import { type Command, encodeCommands } from "../workload/commands.ts";
import type { Host } from "../world/host.ts";
import { noLease } from "../workload/operations.ts";
import { valueIdBytes } from "../workload/versions.ts";

/** Advances time until a condition holds. Returns false if the deadline passes first. */
export type RunUntil = (condition: () => boolean, deadline: Millis) => boolean;

export interface HealedCluster {
  readonly cluster: Cluster;
  /** The healthy members: a majority of the voters, and possibly learners. */
  readonly healthy: readonly Host[];
  /** The final configuration: no more changes are requested. */
  readonly membership: Membership;
  readonly random: Random;
  readonly runUntil: RunUntil;
  readonly writer: ProbeWriter;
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
  private value = probeValue;

  constructor(
    private readonly cluster: Cluster,
    private readonly group: GroupId = 0,
  ) {}

  /** Puts the next value through `host` and tells `onEnd` whether it was applied. False if the machine is down. */
  put(host: Host | null, onEnd: (applied: boolean) => void): boolean {
    const { history } = this.cluster.groups.of(this.group);
    const commands: readonly Command[] = [
      { kind: "put", key: "a", value: this.value++, length: valueIdBytes, ifRevision: null, ...noLease },
    ];
    const record = history.beginWrite(commands);
    const request = { commands: encodeCommands(commands), count: 1 };
    const send = (node: Node, onResponse: () => void): void => {
      node.write(this.group, request, (outcome) => {
        onResponse();
        if (outcome.kind === "notApplied") history.rejectWrite(record);
        onEnd(outcome.kind === "applied");
      });
    };
    const wasSent = host?.request(send, () => onEnd(false), this.group) ?? false;
    if (!wasSent) history.rejectWrite(record);
    return wasSent;
  }
}
