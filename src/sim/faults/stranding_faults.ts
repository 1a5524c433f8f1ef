/**
 * A leader is stranded with a minority, while the other nodes replace it before it steps down. Clients then read through
 * the nodes that still follow it. Other faults rarely get there, because an election usually takes longer than the old
 * leader needs to notice the partition.
 */
import type { Random } from "../../lib/random.ts";
import { membersOf, type NodeId, sameIds, votersOf } from "../../raft/mod.ts";
import { isQuorum } from "../checks/quorums.ts";
import { between, pick, sample } from "../run/random_draws.ts";
import { DirectedClient } from "../workload/directed_client.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";
import type { FaultContext, Faults } from "./fault.ts";
import { allowsConcurrentChanges, requestVoters } from "./member_faults.ts";

export const strandingFaults = {
  strandings: (context) => {
    const { cluster, random, intervalMs, repeat } = context;
    const client = new DirectedClient(cluster, random);
    const mayChange = cluster.plan.faults.has("members") && allowsConcurrentChanges(cluster);
    const scenes = mayChange ? [afterWrite, beforeShrinking, afterDemotion, afterRemoval] : [afterWrite];
    repeat(intervalMs / 2, () => {
      const { leader } = cluster;
      if (leader !== null) pick(random, scenes)({ ...context, client, leader });
    });
  },
} satisfies Faults;

interface Scene extends FaultContext {
  readonly client: DirectedClient;
  readonly leader: Host;
}

/** The successor does not know that the last write is committed. */
function afterWrite(scene: Scene): void {
  scene.client.put(scene.leader, () => scene.after(0, () => strand(scene)));
}

/** The stranded voters are a quorum of the incoming half of a joint configuration, which the others never receive. */
function beforeShrinking(scene: Scene): void {
  const minority = strand(scene);
  if (minority.length < 2) return;
  const voters = scene.leader.state.membership.voters.filter((id) => minority.includes(id));
  if (voters.length > 0) requestVoters(scene, { voters, demote: true });
}

/** With three voters, the leader and a learner would be a quorum if the learner counted. */
function afterDemotion(scene: Scene): void {
  const { leader } = scene;
  withThreeVoters(scene, [leader.id], () => {
    const { log } = leader.state;
    if (log.memberships.changedIndex > log.commitIndex) return false;
    beforeShrinking(scene);
    return true;
  });
}

/** The leader is no longer a voter, and has not handed over yet. It would form a quorum with a voter if it counted. */
function afterRemoval(scene: Scene): void {
  withThreeVoters(scene, [], () => {
    strand(scene);
    return true;
  });
}

/** Fills `kept` up to three voters with other members. Polls `tryStrike` once the leader uses that configuration. */
function withThreeVoters(scene: Scene, kept: readonly NodeId[], tryStrike: () => boolean): void {
  const { leader, random } = scene;
  const others = membersOf(leader.state.membership).filter((id) => id !== leader.id);
  if (others.length < 3) return afterWrite(scene);
  const voters = [...kept, ...sample(random, others, 3 - kept.length)].sort((a, b) => a - b);
  requestVoters(scene, { voters, demote: kept.includes(leader.id) });
  poll(scene, () => !leader.isUp || (sameIds(votersOf(leader.state.membership), voters) && tryStrike()));
}

/** Returns the stranded nodes; none if the leader has already been replaced. */
function strand(scene: Scene): readonly NodeId[] {
  const { cluster, random, timeoutMs, leader, client, after, undoAfter } = scene;
  if (cluster.leader !== leader) return [];
  const { term } = leader.state;
  const minority = drawMinority(leader, random);
  const { heal, others } = cutOff(cluster, minority);
  undoAfter(between(random, 1, 2) * timeoutMs, heal);
  // A message of the leader that is still in flight would cancel the report.
  after(2 * cluster.plan.delayMs, () => others.forEach((host) => host.reportDown(leader.id)));

  // Each node gets a read as soon as it follows the successor, which may not have committed in its term yet.
  const unread = new Set(others);
  poll(scene, () => {
    for (const host of unread) {
      if (!host.isUp || host.state.term <= term || host.state.leader === null) continue;
      unread.delete(host);
      if (host.state.leader !== host.id) client.get(host);
      else client.put(host, () => after(0, () => minority.forEach((id) => client.get(cluster.host(id)))));
    }
    return unread.size === 0;
  });
  return minority;
}

/** The leader, one other voter if the remaining voters are a quorum, and the learners. */
export function drawMinority(leader: Host, random: Random): readonly NodeId[] {
  const { membership } = leader.state;
  const isDispensable = (voter: NodeId): boolean =>
    voter !== leader.id && isQuorum(membership, (id) => id !== leader.id && id !== voter);
  const voters = sample(random, votersOf(membership).filter(isDispensable), 1);
  return [...new Set([leader.id, ...voters, ...membership.learners])];
}

/** Partitions `minority` from the other machines until `heal` is called. */
export function cutOff(
  cluster: Cluster,
  minority: readonly NodeId[],
): { readonly heal: () => void; readonly others: readonly Host[] } {
  const others = cluster.hosts.filter(({ id }) => !minority.includes(id));
  const otherIds = others.map(({ id }) => id);
  return { heal: cluster.network.cuts.add(linksBetween(minority, otherIds)), others };
}

/** Calls `isDone` 100 times in each election timeout until it returns true, for at most two timeouts. */
function poll(context: FaultContext, isDone: () => boolean, callsLeft = 200): void {
  if (callsLeft > 0 && !isDone()) context.after(context.timeoutMs / 100, () => poll(context, isDone, callsLeft - 1));
}
