/**
 * The fault `accepted-losses`: several nodes lose the ends of their logs, and an operator accepts that on each of them, in any
 * order (rule P19). The usual invariants demand every write that a reachable machine has. If one machine is gone with the
 * only copy of a write, the checkers give that write up, and no revision or lease id may be issued again.
 */
import { mark } from "../../lib/simulation.ts";
import type { GroupId } from "../../raft/mod.ts";
import { featureLevels } from "../../wire/mod.ts";
import { MissedStepError } from "../episodes/scene.ts";
import type { Plan } from "../run/plan.ts";
import { between, happens, pick, sample, shuffled, streamOf } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { Cluster } from "../world/cluster.ts";
import type { DiskFiles } from "../world/disk.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";
import { acceptLossOnDisk } from "./acceptance.ts";
import { withLostEnd } from "./damage.ts";
import { Director, idsOf } from "./director.ts";
import { forForgetting } from "./episodes.ts";
import { floorOf } from "./loss.ts";
import { repairDisk } from "./repair.ts";
import type { Script } from "./script.ts";

/** Longer than a node waits for a silent one, in election timeouts. */
const silenceTimeouts = 9;
const recoveryTimeouts = 80;

export function forAcceptedLosses(plan: Plan): Pick<Plan, "nodes" | "limits"> {
  return { ...forForgetting(plan), nodes: pick(streamOf(plan.seed, "nodes that accept"), [1, 2, 3, 3, 3, 4, 5]) };
}

export function* acceptLosses(cluster: Cluster): Script {
  const director = new Director(cluster, "accepted-losses");
  const { random } = director;
  const [holder, ...others] = shuffled(random, cluster.hosts) as [Host, ...Host[]];
  const victims = others.length === 0 ? [holder] : sample(random, others, random.integer(1, others.length));
  const laggards = others.filter((host) => !victims.includes(host));
  const isHolderLost = others.length === 0 || happens(random, 0.35);
  const copies = yield* playHistory(director, { holder, victims, laggards, isHolderLost });
  const issued = new Map(director.groups.map((group) => [group, cluster.groups.of(group).reference.store]));
  for (const victim of victims) {
    const unsynced = victim.disk.copyFiles();
    director.switchOff([victim]);
    const earlier = pick(random, copies.get(victim) ?? []);
    victim.disk.replaceFiles(withLostEnd({ earlier, unsynced, present: victim.disk.copyFiles() }, random));
  }

  const gone = isHolderLost ? cluster.hosts.filter((host) => host === holder && !victims.includes(host)) : [];
  const reachable = cluster.hosts.filter((host) => !gone.includes(host));
  if (others.length > 0 && happens(random, 0.3)) yield* loseHolderAfterCommands(director, holder, victims);
  if (isHolderLost) giveUpWrites(director, reachable);
  yield* pick(random, [acceptOneByOne, acceptWhileStopped])(director, victims, reachable);

  // A node that was to be refilled may wait for one that is gone, and one without a note finds a lost space only later.
  for (let runs = 0; !(yield* director.within(recoveryTimeouts, () => hasRecovered(director, reachable))); runs++) {
    check(runs < 1, "I12", () => "the cluster has not recovered, although every loss was accepted twice");
    yield* acceptOneByOne(director, victims, reachable);
  }
  for (const [group, before] of issued) {
    const { revision, leaseSequence } = cluster.groups.of(group).reference.store;
    const isAbove = revision >= before.revision && leaseSequence >= before.leaseSequence;
    check(isAbove, "P19", () => `group ${group} continues at revision ${revision}, and had reached ${before.revision}`);
  }
  yield* repairGone(director, gone);
}

interface Cast {
  /** Has every write. It is a victim only in a cluster of one. */
  readonly holder: Host;
  readonly victims: readonly Host[];
  /** Intact, but cut off from the last writes. */
  readonly laggards: readonly Host[];
  readonly isHolderLost: boolean;
}

/** Returns the earlier states of each victim's disk. The holder and the laggards may be voters or learners. */
function* playHistory(director: Director, cast: Cast): Script<ReadonlyMap<Host, readonly DiskFiles[]>> {
  const { cluster, random } = director;
  const { holder, victims, laggards, isHolderLost } = cast;
  const copies = new Map(victims.map((victim): [Host, DiskFiles[]] => [victim, []]));
  const copy = (): void => copies.forEach((states, victim) => states.push(victim.disk.copyFiles()));
  director.note(`n${idsOf(victims).join(", n")} will forget writes that n${holder.id} holds`);
  yield* director.raiseLevel(featureLevels.epochs);
  // The checkers cannot give up a space or a configuration.
  if (!isHolderLost) copy();
  yield* director.createSpace(cluster.hosts);
  for (const group of director.groups) {
    const voters = new Set(sample(random, victims, random.integer(1, victims.length)));
    if (happens(random, 0.6) && (!isHolderLost || voters.size > 1)) voters.add(holder);
    // The laggards stay a minority.
    for (const laggard of sample(random, laggards, Math.min(laggards.length, voters.size - 1))) voters.add(laggard);
    yield* director.setVoters(group, [...voters]);
  }
  yield* settle(director, cluster.hosts);
  copy();

  const endLag = cluster.network.cuts.add(linksBetween(idsOf(laggards), idsOf([holder, ...victims])));
  for (let left = random.integer(1, 3); left > 0; left--) {
    for (const group of director.groups) {
      yield* director.write(group);
      yield* director.grantLease(group);
    }
    if (left > 1) copy();
  }
  yield* settle(director, [holder]);
  director.switchOff(laggards);
  endLag();
  return copies;
}

/** Ends once `hosts` have stored every commit. */
function* settle(director: Director, hosts: readonly Host[]): Script {
  const hasAll = (group: GroupId): boolean => {
    const { commitIndex } = director.cluster.groups.of(group).safety;
    return hosts.every(({ disk }) => disk.durableOf(group).terms.length >= commitIndex);
  };
  yield* director.pause(1);
  if (!(yield* director.within(10, () => director.groups.every(hasAll))))
    throw new MissedStepError("replicate the log");
}

/** The commands have seen the holder, so the victims must wait for it, however long it is down. */
function* loseHolderAfterCommands(director: Director, holder: Host, victims: readonly Host[]): Script {
  const { cluster } = director;
  for (const victim of victims) acceptLossOnDisk(cluster, victim);
  director.switchOff([holder]);
  director.switchOn(cluster.hosts.filter((host) => host !== holder));
  yield* director.pause(2 * silenceTimeouts);
}

/** The checkers forget the commits that no reachable disk has. Every node replays its log for them. */
function giveUpWrites(director: Director, reachable: readonly Host[]): void {
  const { cluster } = director;
  director.switchOff(cluster.hosts);
  for (const group of director.groups) {
    const { safety } = cluster.groups.of(group);
    const isLost = (index: number): boolean =>
      reachable.every(({ disk }) => disk.durableOf(group).terms[index - 1] !== safety.committedTerm(index));
    let index = safety.commitIndex;
    while (index > 0 && isLost(index)) index--;
    if (index === safety.commitIndex) continue;
    director.note(`group ${group} gives up the entries after ${index}`);
    cluster.groups.giveUpAfter(group, index);
    mark("loss: writes are given up");
  }
}

/** All other reachable machines run during each command. */
function* acceptOneByOne(director: Director, victims: readonly Host[], reachable: readonly Host[]): Script {
  const { cluster, random } = director;
  director.switchOn(reachable);
  for (const victim of shuffled(random, victims)) {
    yield* director.pause(pick(random, [0, 1, silenceTimeouts]));
    director.switchOff([victim]);
    acceptLossOnDisk(cluster, victim);
    director.switchOn([victim]);
  }
}

/** No command sees another node. The machines then start at about the same time, in any order. */
function* acceptWhileStopped(director: Director, victims: readonly Host[], reachable: readonly Host[]): Script {
  const { cluster, random } = director;
  director.switchOff(reachable);
  for (const victim of shuffled(random, victims)) {
    acceptLossOnDisk(cluster, victim);
    yield* director.pause(between(random, 0, 2));
  }
  for (const host of shuffled(random, reachable)) {
    director.switchOn([host]);
    yield* director.pause(between(random, 0, 3 / reachable.length));
  }
}

/** A learner that has brought its writes in must have handed over. */
function hasRecovered(director: Director, reachable: readonly Host[]): boolean {
  const isLedByVoter = (group: GroupId): boolean => {
    const leader = director.cluster.leaderOf(group)?.node?.inspect(group);
    if (leader?.isVoter === false) mark("loss: a learner leads");
    return leader?.isVoter === true && director.leaderOf(group) !== null;
  };
  const isRefilled = (host: Host, group: GroupId): boolean =>
    host.node?.hosts(group) === true && floorOf(host, group) === null;
  return director.groups.every((group) => isLedByVoter(group) && reachable.every((host) => isRefilled(host, group)));
}

/** A plain repair brings the machine that was gone into the epoch. */
function* repairGone(director: Director, gone: readonly Host[]): Script {
  for (const host of gone) if (repairDisk(director.cluster, host, 0)) director.switchOn([host]);
  for (const group of director.groups) yield* director.write(group);
}
