/** Wakes quiescent groups when a peer is lost or returns. Those groups send no heartbeats that would show it. */
import type { Clock, HostedGroup } from "../../driver/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { HostedGroups } from "./hosted_groups.ts";

export interface QuiescentGroupsPorts {
  readonly clock: Clock;
  readonly groups: HostedGroups;
  readonly wake: (hosted: HostedGroup) => void;
  readonly isLost: (peer: NodeId) => boolean;
}

export class QuiescentGroups {
  constructor(private readonly ports: QuiescentGroupsPorts) {}

  /** The groups that the peer led elect a new leader. Those that this node leads check their quorum. */
  onPeerLost(peer: NodeId): void {
    const { clock, groups, wake } = this.ports;
    for (const hosted of groups.all) {
      const { raft } = hosted.group;
      const { quiescent, leader, role } = raft.view;
      if (quiescent && leader === peer) raft.suspectLeader(clock.now());
      else if (quiescent && role.kind === "leader" && role.progress.has(peer)) raft.wake(clock.now());
      else continue;
      wake(hosted);
    }
  }

  /**
   * Wakes a group that has quiesced against the node's heartbeats, which report each change only once. A delayed heartbeat
   * can quiesce a follower after its leader was lost. A leader gives up on a member that does not respond, although the node
   * of that member may run, and be reachable or ready a moment later. A member without a replica cannot ask for that leader.
   */
  wakeIfMistaken(hosted: HostedGroup): void {
    const { clock, wake, isLost } = this.ports;
    const { raft } = hosted.group;
    const { quiescent, leader, role } = raft.view;
    if (!quiescent || leader === null) return;
    if (role.kind === "leader") {
      if (!role.progress.entries().some(([id, progress]) => progress.isLost && !isLost(id))) return;
      raft.wake(clock.now());
    } else if (isLost(leader)) raft.suspectLeader(clock.now());
    else return;
    wake(hosted);
  }

  /** The peer may be missing entries of the groups that this node leads. */
  onPeerReturned(peer: NodeId): void {
    const { clock, groups, wake } = this.ports;
    for (const hosted of groups.all) {
      const { raft } = hosted.group;
      const { role, quiescent } = raft.view;
      if (!quiescent || role.kind !== "leader" || !role.progress.has(peer)) continue;
      raft.wake(clock.now());
      wake(hosted);
    }
  }
}
