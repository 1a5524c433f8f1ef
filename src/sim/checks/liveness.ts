/**
 * The second phase of a run: a majority is healed and the rest stays broken. Within a time bound, the healed nodes must
 * agree on a leader, accept a write, converge, and keep their leader (I12).
 */
import type { Random } from "../../lib/random.ts";
import type { EntryId, Millis, NodeId, Term } from "../../raft/mod.ts";
import { happens, pick, shuffled, streamOf } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import { type Healed, leaderOf, membersAmong, ProbeWriter, type RunUntil } from "./healed.ts";
import type { Host } from "../world/host.ts";
import { type Link, linksWhere } from "../world/links.ts";
import { calm } from "../world/network.ts";
import { decides, halvesOf } from "./quorums.ts";
import { proveSpaces } from "./spaces.ts";
import { proveTransfer } from "./leadership_transfer.ts";
import { check } from "../run/violation.ts";

/** The bound, in election timeouts. It is many times what a good run needs, because votes can split by chance. */
const boundTimeouts = 60;
/** The time to deliver and acknowledge one snapshot chunk, in multiples of network delay plus turn time. */
const pieceTimes = 4;
/** How long a healed cluster must remain stable, in election timeouts. */
const peaceTimeouts = 3;

/**
 * Heals a majority and checks that it works. `runUntil` advances time until a condition holds, and returns false at the
 * deadline.
 */
export function proveLiveness(cluster: Cluster, runUntil: RunUntil): void {
  const { plan, timeline, network, safety } = cluster;
  const random = streamOf(plan.seed, "liveness");
  const whole = chooseWhole(cluster, random);
  const mend = heal(cluster, whole, random);
  // Slow disks still have to catch up, because writes that started during the fault keep their latency.
  const backlogMs = Math.max(0, ...whole.map(({ disk }) => disk.backlogMs));
  const boundMs = backlogMs + boundTimeouts * plan.limits.electionTimeoutMs + snapshotMs(cluster);
  const deadline = timeline.now + boundMs;
  const must = (condition: () => boolean, what: string): void => {
    const names = whole.map(({ id }) => `n${id}`).join(", ");
    check(
      runUntil(condition, deadline),
      "I12",
      () => `${what} ${Math.round(boundMs)} ms after ${names} were healed (I12)`,
    );
  };
  const isLed = runUntil(() => leaderOf(whole) !== null, deadline);
  if (!isLed && isDeadEnd(whole)) return;
  must(() => leaderOf(whole) !== null, "there is no leader");
  // A membership change that was requested during the faults may only begin now.
  must(() => whole.every((host) => host.hasAnswered([0])) && leaderOf(whole) !== null, "requests are not answered");
  const { membership } = safety.configurations.current;
  const core = membersAmong(whole, membership);
  const healed = { cluster, core, membership, random, runUntil, writer: new ProbeWriter(cluster) };
  writeOnce(healed, must);
  must(() => cluster.reference.leaseCount === 0, "a lease has not ended");
  must(() => isConverged(core), "the states differ");
  const groups = [0, ...proveSpaces(healed, must)];
  must(() => whole.every((host) => host.hasAnswered(groups)), "requests are not answered");
  must(() => core.every((host) => host.disk.isIdle), "a disk has writes in flight");
  // The datagram transport also holds old messages: for one lifetime in its queue and one more in retransmission.
  if (plan.datagrams !== null) runUntil(() => false, timeline.now + 2 * plan.datagrams.limits.urgentLifeMs);
  network.loseAll(); // a stale message could still end a term, through no fault of the leader
  must(() => leaderOf(core) !== null, "there is no leader");
  const terms = new Map(cluster.up.map(({ id, state }) => [id, state.term]));
  proveTransfer(healed);
  must(() => leaderOf(core) !== null, "there is no leader");
  keepPeace(healed, mend, terms);
}

/** The time allowed for sending the largest snapshot, one chunk after the other. */
function snapshotMs({ plan, up }: Cluster): Millis {
  const bytes = Math.max(0, ...up.map(({ state }) => state.snapshot?.bytes ?? 0));
  return Math.ceil(bytes / plan.limits.chunkBytesMax) * pieceTimes * (plan.delayMs + plan.turnMs);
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
    return halvesOf(membership).some((half) => half.includes(host.id)) && decides(membership, votes);
  };
  return !hosts.some(canWin);
}

/**
 * Chooses the machines to heal: a quorum under every configuration that may turn out to be in force. The others may be
 * members, non-members or removed nodes.
 */
function chooseWhole(cluster: Cluster, random: Random): readonly Host[] {
  const sound = cluster.hosts.filter((host) => !host.isLost);
  const wanted = random.integer(1, sound.length);
  let whole = sound;
  for (const host of shuffled(random, sound)) {
    if (whole.length <= wanted) break;
    const rest = whole.filter((other) => other !== host);
    if (cluster.survives((other) => !rest.includes(other))) whole = rest;
  }
  return whole;
}

/**
 * A leader in contact with a majority keeps leading, even if another node returns, was removed (rule M11), or is cut
 * off from the leader alone (rules E2 and E3). It steps down only for a node whose term in `terms` was already higher,
 * because that node won a vote and was then cut off (rule E4).
 */
function keepPeace(healed: Healed, mend: () => readonly NodeId[], terms: ReadonlyMap<NodeId, Term>): void {
  const { cluster, core, random, runUntil } = healed;
  const { ids, network, plan, timeline } = cluster;
  const leader = leaderOf(core);
  const term = leader?.state.term;
  const friends = core.filter((host) => host !== leader && happens(random, 0.7)).map(({ id }) => id);
  const back = mend();
  const isAhead = cluster.up.some(({ id, state }) => {
    return back.includes(id) && state.term > (term ?? 0) && state.term === terms.get(id);
  });
  const isCut = ({ from, to }: Link): boolean =>
    back.includes(from) ? !friends.includes(to) : back.includes(to) && !friends.includes(from);
  network.cuts.add(linksWhere(ids, isCut));
  const estranged = leader === null ? null : estrange(healed, leader);
  runUntil(() => false, timeline.now + peaceTimeouts * plan.limits.electionTimeoutMs);
  const others = core.filter((host) => host !== estranged);
  const isCalm = leader !== null && leaderOf(others) === leader && leader.state.term === term;
  check(
    isCalm || isAhead,
    "I12",
    () => `n${leader?.id} lost term ${term} although a majority heard it all the time (I12)`,
  );
}

/** Cuts the leader off from one node of `core`, if a majority remains. No node has a longer log than that one. */
function estrange({ cluster, core, membership, random }: Healed, leader: Host): Host | null {
  const { ids, network, trace } = cluster;
  const dispensable = core.filter(
    (host) => host !== leader && decides(membership, (id) => core.some((other) => other.id === id && other !== host)),
  );
  if (dispensable.length === 0 || happens(random, 0.3)) return null;
  const victim = pick(random, dispensable);
  trace.note(victim.id, () => `n${victim.id} no longer hears from n${leader.id}`);
  const bothWays = happens(random, 0.5);
  const isCut = ({ from, to }: Link): boolean =>
    (from === leader.id && to === victim.id) || (bothWays && from === victim.id && to === leader.id);
  network.cuts.add(linksWhere(ids, isCut));
  return victim;
}

/** Heals `core` and breaks the others. Returns a function that reconnects the isolated nodes and lists them. */
function heal(cluster: Cluster, core: readonly Host[], random: Random): () => readonly NodeId[] {
  const { plan, network, hosts, ids, trace } = cluster;
  network.conditions = calm(plan.delayMs);
  for (const host of core) {
    if (!host.isUp) host.boot();
  }
  trace.note(core.length, () => `healed: n${core.map(({ id }) => id).join(", n")} of ${ids.length}`);
  const cuts = new Map<NodeId, () => void>();
  for (const host of hosts) {
    // A node that has lost its data directory may come back at any time.
    if (core.includes(host) || (host.isWiped && happens(random, 0.5))) continue;
    const defect = pick(random, ["down", "cut off", "cut off", "deaf", "mute", "asleep"] as const);
    trace.note(host.id, () => `n${host.id} is ${defect} permanently`);
    if (defect === "asleep") {
      cluster.abandon(host); // a power cut would wake it up
      host.sleep();
    } else if (defect === "down") cluster.lose(host);
    else {
      const isCut = ({ from, to }: Link): boolean =>
        (from === host.id && defect !== "deaf") || (to === host.id && defect !== "mute");
      const mendOne = network.cuts.add(linksWhere(ids, isCut));
      if (defect === "cut off") cuts.set(host.id, mendOne);
    }
  }
  return () => {
    for (const mendOne of cuts.values()) mendOne();
    return [...cuts.keys()];
  };
}

/** The current leader must accept a write. The write is retried, as a client would retry it. */
function writeOnce({ cluster, core, writer }: Healed, must: (condition: () => boolean, what: string) => void): void {
  const { timeline, plan } = cluster;
  let applied = false;
  let waits = false;
  let retryAt = timeline.now;
  must(() => {
    if (applied || waits || timeline.now < retryAt) return applied;
    retryAt = timeline.now + plan.limits.electionTimeoutMs / 2;
    waits = true; // until the write ends, which may be synchronous
    const wasSent = writer.put(leaderOf(core), (wasApplied) => {
      waits = false;
      applied ||= wasApplied;
    });
    if (!wasSent) waits = false;
    return false;
  }, "no write was accepted");
}

/** Whether all of `core` have applied the same entries, and nothing is left to apply. */
function isConverged(core: readonly Host[]): boolean {
  const statuses = core.map((host) => host.node?.status(0));
  const [first] = statuses;
  if (first === undefined) return false;
  return statuses.every(
    (status) =>
      status !== undefined &&
      status.applied_index === first.applied_index &&
      status.last_index === first.applied_index &&
      status.state_hash === first.state_hash,
  );
}
