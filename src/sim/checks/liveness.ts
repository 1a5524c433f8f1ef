/**
 * The second phase of a run: a majority is healed and the rest stays broken. Within a time bound, the healed nodes must
 * agree on a leader, accept a write, converge, and keep their leader (I12).
 */
import type { Random } from "../../lib/random.ts";
import type { EntryId, Millis, NodeId, Term, GroupId } from "../../raft/mod.ts";
import { happens, pick, shuffled, streamOf } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import { type HealedCluster, leaderOf, membersAmong, ProbeWriter } from "./healed_cluster.ts";
import type { Host } from "../world/host.ts";
import { type Link, linksWhere } from "../world/links.ts";
import { healthyConditions } from "../world/network.ts";
import { isQuorum, halvesOf } from "./quorums.ts";
import { checkTransfer } from "./leadership_transfer.ts";
import { check } from "../run/violation.ts";

/** The bound, in election timeouts. It is many times what a good run needs, because votes can split by chance. */
const boundTimeouts = 60;
/** The time to deliver and acknowledge one snapshot chunk, in multiples of network delay plus turn time. */
const chunkDelayFactor = 4;
/** How long a healed cluster must remain stable, in election timeouts. */
const stabilityTimeouts = 3;
/**
 * How long scrubs may wait for a corrupt replica that has no majority, in election timeouts. A pass waits 30 each for
 * the log, the snapshot and the state. A running pass is followed by one that repairs and one that confirms.
 */
const futileScrubTimeouts = 3 * 3 * 30;

/** Heals a majority and checks that it works. */
export function checkLiveness(cluster: Cluster): void {
  const { plan, timeline, safety } = cluster;
  const random = streamOf(plan.seed, "liveness");
  const healedHosts = chooseHealthy(cluster, random);
  const reconnect = heal(cluster, healedHosts, random);
  // Slow disks still have to catch up, because writes that started during the fault keep their latency.
  const backlogMs = Math.max(0, ...healedHosts.map(({ disk }) => disk.backlogMs));
  const healedAt = timeline.now;
  let deadline = healedAt + backlogMs + boundTimeouts * plan.limits.electionTimeoutMs + snapshotMs(cluster);
  const eventually = (condition: () => boolean, message: string): void => {
    const names = healedHosts.map(({ id }) => `n${id}`).join(", ");
    check(
      cluster.runUntil(condition, deadline),
      "I12",
      () => `${message} ${Math.round(deadline - healedAt)} ms after ${names} were healed`,
    );
  };
  const hasLeader = cluster.runUntil(() => leaderOf(healedHosts) !== null, deadline);
  if (!hasLeader && isDeadEnd(healedHosts)) return;
  eventually(() => leaderOf(healedHosts) !== null, "there is no leader");
  // A membership change that was requested during the faults may only begin now.
  eventually(
    () => healedHosts.every((host) => host.hasResponded([0])) && leaderOf(healedHosts) !== null,
    "requests are not answered",
  );
  const { membership } = safety.configurations.current;
  const healthy = membersAmong(healedHosts, membership);
  const healed = { cluster, healthy, membership, random, eventually, writer: new ProbeWriter(cluster, 0) };
  checkWrite(healed, 0, healed.writer);
  eventually(() => cluster.groups.of(0).reference.store.leases.size === 0, "a lease has not ended");
  checkConvergence(healed, 0);
  const groups = [0, ...checkSpaces(healed)];
  eventually(() => healedHosts.every((host) => host.hasResponded(groups)), "requests are not answered");
  eventually(() => healthy.every((host) => host.disk.isIdle), "a disk has writes in flight");
  deadline += futileScrubMs(healed, groups);
  const leak = (): string | undefined => healthy.map((host) => host.leakOf(groups)).find((text) => text !== null);
  check(
    cluster.runUntil(() => leak() === undefined, deadline),
    "I14",
    () => `${leak()} after it was healed`,
  );
  dropStaleMessages(cluster);
  eventually(() => leaderOf(healthy) !== null, "there is no leader");
  const terms = new Map(cluster.up.map(({ id, state }) => [id, state.term]));
  checkTransfer(healed);
  eventually(() => leaderOf(healthy) !== null, "there is no leader");
  checkLeaderStability(healed, reconnect, terms);
}

/** A message from the time of the faults could still end a term, through no fault of the leader. */
export function dropStaleMessages(cluster: Cluster): void {
  const { plan, timeline, network } = cluster;
  // The datagram transport also holds old messages: for one lifetime in its queue and one more in retransmission.
  if (plan.datagrams !== null) cluster.runUntil(() => false, timeline.now + 2 * plan.datagrams.limits.urgentTtlMs);
  network.dropAll();
}

/** The time allowed for sending the largest snapshot, one chunk after the other. */
function snapshotMs({ plan, up }: Cluster): Millis {
  const bytes = Math.max(0, ...up.map(({ state }) => state.snapshot?.bytes ?? 0));
  return Math.ceil(bytes / plan.limits.chunkBytesMax) * chunkDelayFactor * (plan.delayMs + plan.turnMs);
}

/** A scrub covers the whole node, so it also waits for the repair of each replica outside the `available` groups. */
function futileScrubMs({ cluster, healthy }: HealedCluster, available: readonly GroupId[]): Millis {
  const counts = healthy
    .filter(({ disk }) => disk.hasCorruptValues)
    .map(({ node }) => node?.hostedGroups.filter((group) => !available.includes(group)).length ?? 0);
  return Math.max(0, ...counts) * futileScrubTimeouts * cluster.plan.limits.electionTimeoutMs;
}

/**
 * Whether none of `hosts` can ever win an election, under the configuration that it knows and with the votes of nodes
 * whose logs are no newer than its own. Raft can reach this state if a leader is lost permanently during a membership
 * change: a required voter that does not know of the change holds entries that only the lost leader had. It cannot
 * happen if all nodes know the same configuration.
 */
function isDeadEnd(hosts: readonly Host[]): boolean {
  const [first, ...others] = hosts.map(({ state }) => state.log.memberships.currentIndex);
  if (others.every((index) => index === first)) return false;
  const logOf = ({ state }: Host): EntryId => state.log.last;
  const isNewer = (one: EntryId, other: EntryId): boolean =>
    one.term > other.term || (one.term === other.term && one.index > other.index);
  const canWin = (host: Host): boolean => {
    const { membership } = host.state;
    const votes = (id: NodeId): boolean =>
      hosts.some((other) => other.id === id && !isNewer(logOf(other), logOf(host)));
    return halvesOf(membership).some((half) => half.includes(host.id)) && isQuorum(membership, votes);
  };
  return !hosts.some(canWin);
}

/**
 * Chooses the machines to heal: a quorum under every configuration that may turn out to be in force. The others may be
 * members, non-members or removed nodes.
 */
function chooseHealthy(cluster: Cluster, random: Random): readonly Host[] {
  const usable = cluster.hosts.filter((host) => !host.isLost);
  if (usable.some(({ disk }) => disk.hasScatteredRot)) return usable; // any of them may have the only intact copy
  const wanted = random.integer(1, usable.length);
  let healedHosts = usable;
  for (const host of shuffled(random, usable)) {
    if (healedHosts.length <= wanted) break;
    const rest = healedHosts.filter((other) => other !== host);
    if (cluster.survives((other) => !rest.includes(other))) healedHosts = rest;
  }
  // A node with corrupt values is healed in addition, unless it may stop as the only voter of a space.
  const configurations = [...cluster.groups.all].flatMap(({ safety }) => safety.configurations.inEffect);
  const isRepairable = ({ id, disk, isWiped }: Host): boolean =>
    disk.hasCorruptValues &&
    !disk.hasBitRot &&
    !isWiped &&
    configurations.every(({ voters }) => voters.some((other) => other !== id));
  return [...healedHosts, ...cluster.hosts.filter(isRepairable)];
}

/**
 * A leader in contact with a majority keeps leading, even if another node returns, was removed (rule M11), or is cut
 * off from the leader alone (rules E2 and E3). It steps down only for a node whose term in `terms` was already higher,
 * because that node won a vote and was then cut off (rule E4).
 */
function checkLeaderStability(
  healed: HealedCluster,
  reconnect: () => readonly NodeId[],
  terms: ReadonlyMap<NodeId, Term>,
): void {
  const { cluster, healthy, random } = healed;
  const { ids, network, plan, timeline } = cluster;
  const leader = leaderOf(healthy);
  const term = leader?.state.term;
  const reachable = healthy.filter((host) => host !== leader && happens(random, 0.7)).map(({ id }) => id);
  const reconnected = reconnect();
  const isAhead = cluster.up.some(({ id, state }) => {
    return reconnected.includes(id) && state.term > (term ?? 0) && state.term === terms.get(id);
  });
  const isCut = ({ from, to }: Link): boolean =>
    reconnected.includes(from) ? !reachable.includes(to) : reconnected.includes(to) && !reachable.includes(from);
  network.cuts.add(linksWhere(ids, isCut));
  const disconnected = leader === null ? null : disconnectFollower(healed, leader);
  cluster.runUntil(() => false, timeline.now + stabilityTimeouts * plan.limits.electionTimeoutMs);
  const others = healthy.filter((host) => host !== disconnected);
  const isStable = leader !== null && leaderOf(others) === leader && leader.state.term === term;
  // A leader hands over if a snapshot for a returning node reveals corruption.
  check(
    isStable || isAhead || leader?.disk.hasCorruptValues === true,
    "I12",
    () => `n${leader?.id} lost term ${term} although a majority heard it all the time`,
  );
}

/** Cuts the leader off from one node of `healthy`, if a majority remains. No node has a longer log than that one. */
function disconnectFollower({ cluster, healthy, membership, random }: HealedCluster, leader: Host): Host | null {
  const { ids, network, trace } = cluster;
  const candidates = healthy.filter(
    (host) =>
      host !== leader && isQuorum(membership, (id) => healthy.some((other) => other.id === id && other !== host)),
  );
  if (candidates.length === 0 || happens(random, 0.3)) return null;
  const victim = pick(random, candidates);
  trace.note(victim.id, () => `n${victim.id} no longer hears from n${leader.id}`);
  const bothWays = happens(random, 0.5);
  const isCut = ({ from, to }: Link): boolean =>
    (from === leader.id && to === victim.id) || (bothWays && from === victim.id && to === leader.id);
  network.cuts.add(linksWhere(ids, isCut));
  return victim;
}

/** Heals `healthy` and breaks the others. Returns a function that reconnects the isolated nodes and lists them. */
function heal(cluster: Cluster, healthy: readonly Host[], random: Random): () => readonly NodeId[] {
  const { plan, network, hosts, ids, trace } = cluster;
  network.conditions = healthyConditions(plan.delayMs);
  for (const host of healthy) {
    if (!host.isUp) host.boot();
  }
  trace.note(healthy.length, () => `healed: n${healthy.map(({ id }) => id).join(", n")} of ${ids.length}`);
  const cuts = new Map<NodeId, () => void>();
  for (const host of hosts) {
    // A node that has lost its data directory may come back at any time.
    if (healthy.includes(host) || (host.isWiped && happens(random, 0.5))) continue;
    const fault = pick(random, ["down", "cut off", "cut off", "deaf", "mute", "asleep"] as const);
    trace.note(host.id, () => `n${host.id} is ${fault} permanently`);
    if (fault === "asleep") {
      cluster.disableRestart(host); // a power cut would wake it up
      host.sleep();
    } else if (fault === "down") cluster.failPermanently(host);
    else {
      const isCut = ({ from, to }: Link): boolean =>
        (from === host.id && fault !== "deaf") || (to === host.id && fault !== "mute");
      const restoreLinks = network.cuts.add(linksWhere(ids, isCut));
      if (fault === "cut off") cuts.set(host.id, restoreLinks);
    }
  }
  return () => {
    for (const restoreLinks of cuts.values()) restoreLinks();
    return [...cuts.keys()];
  };
}

/** Each space that still has a majority elects a leader, accepts a write and converges. Returns their groups. */
function checkSpaces(healed: HealedCluster): readonly GroupId[] {
  const { cluster, healthy, eventually } = healed;
  const newest = healthy.toSorted((a, b) => b.state.log.commitIndex - a.state.log.commitIndex)[0];
  const spaces = newest?.node?.spaces;
  eventually(
    () => healthy.every(({ node }) => node?.spaces.revision === spaces?.revision),
    "the directories of spaces differ",
  );
  const available = (spaces?.list ?? []).map(({ id }) => id).filter((id) => hasMajority(cluster, id, healthy));
  for (const id of available) {
    checkWrite(healed, id, new ProbeWriter(cluster, id));
    checkConvergence(healed, id);
  }
  return available;
}

/** Whether `healthy` alone is a quorum of the group, in every configuration that may be in force. */
function hasMajority({ groups }: Cluster, group: GroupId, healthy: readonly Host[]): boolean {
  const watched = [...groups.all].find((one) => one.group === group);
  if (watched === undefined) return false; // no founder is left
  const isIn = (id: number): boolean => healthy.some((host) => host.id === id && !host.isLost);
  return watched.safety.configurations.inEffect.every((membership) => isQuorum(membership, isIn));
}

/** The current leader must accept a write. The write is retried, as a client would retry it. */
function checkWrite({ cluster, healthy, eventually }: HealedCluster, group: GroupId, writer: ProbeWriter): void {
  const { timeline, plan } = cluster;
  let retryAt = timeline.now;
  eventually(() => {
    if (writer.hasSucceeded || timeline.now < retryAt) return writer.hasSucceeded;
    retryAt = timeline.now + plan.limits.electionTimeoutMs / 2;
    const leader = cluster.leadersOf(group).find((host) => healthy.includes(host));
    if (leader !== undefined) writer.put(leader);
    return false;
  }, `no write was accepted in group ${group}`);
}

/** All healthy replicas apply the same entries, until nothing is left to apply. */
function checkConvergence({ healthy, eventually }: HealedCluster, group: GroupId): void {
  eventually(() => {
    const replicas = healthy.filter(({ node }) => group === 0 || node?.hosts(group) === true);
    const statuses = replicas.map(({ node }) => node?.status(group));
    const [first] = statuses;
    return (
      first !== undefined &&
      statuses.every(
        (status) =>
          status?.applied_index === first.applied_index &&
          status.last_index === first.applied_index &&
          status.state_hash === first.state_hash,
      )
    );
  }, `the states of group ${group} differ`);
}
