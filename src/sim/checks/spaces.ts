/**
 * Checks the spaces of a healed cluster: each that still has a majority elects a leader, accepts a write and converges
 * (I12).
 */
import type { GroupId } from "../../raft/mod.ts";
import { check } from "../run/violation.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import { type HealedCluster, ProbeWriter } from "./healed_cluster.ts";
import { isQuorum } from "./quorums.ts";

/** Rule G5: every space that holds data keeps a quorum if all removed nodes are wiped now. */
export function checkSpacesKeepQuorum({ groups, safety, up }: Cluster): void {
  const { index, membership } = safety.configurations.current;
  const { retired } = membership;
  const directory = up.find(({ node }) => node !== null && node.view(0).appliedIndex >= index)?.node?.spaces;
  for (const { group, safety: space } of groups.all) {
    if (directory === undefined || directory.wasRemoved(group) || group === 0 || space.commitIndex === 0) continue;
    const survives = isQuorum(space.configurations.current.membership, (id) => !retired.includes(id));
    check(survives, "G5", () => `group ${group} has no quorum without the removed n${retired.join(", n")} (G5)`);
  }
}

/** Returns the groups that were checked. */
export function checkSpaces(
  { cluster, healthy }: HealedCluster,
  eventually: (condition: () => boolean, message: string) => void,
): readonly GroupId[] {
  const newest = healthy.toSorted((a, b) => b.state.log.commitIndex - a.state.log.commitIndex)[0];
  const spaces = newest?.node?.spaces;
  eventually(
    () => healthy.every(({ node }) => node?.spaces.revision === spaces?.revision),
    "the directories of spaces differ",
  );
  const available = (spaces?.list ?? []).map(({ id }) => id).filter((id) => hasMajority(cluster, id, healthy));
  for (const id of available) checkSpace(cluster, id, { healthy, eventually });
  return available;
}

/** Whether `healthy` alone is a quorum of the group, in every configuration that may be in force. */
function hasMajority({ groups }: Cluster, group: GroupId, healthy: readonly Host[]): boolean {
  const watched = [...groups.all].find((one) => one.group === group);
  if (watched === undefined) return false; // no founder is left
  const isIn = (id: number): boolean => healthy.some((host) => host.id === id);
  return watched.safety.configurations.inEffect.every((membership) => isQuorum(membership, isIn));
}

function checkSpace(
  cluster: Cluster,
  group: GroupId,
  {
    healthy,
    eventually,
  }: { readonly healthy: readonly Host[]; readonly eventually: (condition: () => boolean, message: string) => void },
): void {
  const { timeline, plan } = cluster;
  const writer = new ProbeWriter(cluster, group);
  const leaderNow = (): Host | null =>
    healthy.find(({ node }) => node?.hosts(group) === true && node.view(group).role === "leader") ?? null;
  let applied = false;
  let retryAt = timeline.now;
  eventually(() => {
    if (applied || timeline.now < retryAt) return applied;
    retryAt = timeline.now + plan.limits.electionTimeoutMs / 2;
    const leader = leaderNow();
    if (leader !== null) writer.put(leader, (wasApplied) => (applied ||= wasApplied));
    return false;
  }, `no write was accepted in group ${group}`);
  eventually(() => {
    const statuses = healthy.flatMap(({ node }) => (node?.hosts(group) === true ? [node.status(group)] : []));
    const states = new Set(statuses.map(({ applied_index, state_hash }) => `${applied_index} ${state_hash}`));
    return states.size === 1;
  }, `the states of group ${group} differ`);
}
