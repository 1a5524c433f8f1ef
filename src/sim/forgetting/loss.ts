/** The steps that follow the history of only_quorum.ts: the damage, a repair, the outage of the holders, and the recovery. */
import { mark } from "../../lib/simulation.ts";
import type { CommitFloor, GroupId } from "../../raft/mod.ts";
import { MissedStepError } from "../episodes/scene.ts";
import { between, happens, pick } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { DiskFiles } from "../world/disk.ts";
import type { Host } from "../world/host.ts";
import { hasFilesOf, withLostEnd, withoutLog } from "./damage.ts";
import type { Director } from "./director.ts";
import type { OnlyQuorum } from "./only_quorum.ts";
import { repairDisk } from "./repair.ts";
import type { Script } from "./script.ts";

export type DamageKind = "lost end" | "old copy" | "lost log";

/** The nodes of a loss. All others are laggards. */
export type Cast = Pick<OnlyQuorum, "victim" | "holders" | "endLag">;

/** How long the cluster may take to recover, or to allow a repair, in election timeouts. */
const recoveryTimeouts = 60;
/** Above 1, because the host scales it down for the notes that a start writes. */
const startCutProbability = 2;

/** Cuts the victim's power and damages its disk. The disk goes back only to a state that `isAllowed` accepts. */
export function damageDisk(
  director: Director,
  { victim, copies, copyAtLag }: Pick<OnlyQuorum, "victim" | "copies" | "copyAtLag">,
  kind: DamageKind,
  isAllowed: (earlier: DiskFiles) => boolean = () => true,
): void {
  const { random } = director;
  const unsynced = victim.disk.copyFiles();
  director.switchOff([victim]);
  const present = victim.disk.copyFiles();
  const allowed = copies.filter((copy) => isAllowed(copy) && (kind !== "lost end" || hasFilesOf(present, copy)));
  const [oldest] = allowed;
  if (oldest === undefined) throw new MissedStepError("the disk has an earlier state");
  // The oldest state may lack a space. The state at the lag leaves the fewest versions of the notes that show a loss.
  const atLag = allowed.find((copy) => copy === copyAtLag) ?? oldest;
  const earlier = happens(random, 0.6) ? pick(random, allowed) : pick(random, [oldest, atLag]);
  director.note(`n${victim.id} gets the damage "${kind}", with state ${copies.indexOf(earlier)} of its disk`);
  if (kind === "lost end") victim.disk.replaceFiles(withLostEnd({ earlier, unsynced, present }, random));
  else victim.disk.replaceFiles(kind === "old copy" ? earlier : withoutLog(present));
}

/** Repairs the victim, which stays down. If the cluster allows no repair, the holders and the laggards return first. */
export function* repairVictim(director: Director, cast: Cast, bootMin = 0): Script {
  const { cluster } = director;
  const { victim, holders } = cast;
  director.switchOff([victim]);
  const tryRepair = function* (attempts: number): Script<boolean> {
    for (let left = attempts; left > 0; left--) {
      if (repairDisk(cluster, victim, bootMin)) return true;
      yield* director.pause(0.5);
    }
    return false;
  };
  if (yield* tryRepair(4)) return;
  cast.endLag();
  director.switchOn(holders);
  const isRepaired = yield* tryRepair(2 * recoveryTimeouts);
  check(isRepaired, "P17", () => `n${victim.id} cannot be repaired, although all other nodes run`);
}

/**
 * Starts the victim among the laggards, which have time to elect a leader. Clients read and write through every node.
 * The victim restarts up to `restartsMax` times, and its power may fail during a start.
 */
export function* runWithLaggards(director: Director, cast: Cast, restartsMax: number): Script {
  const { cluster, random } = director;
  const { victim } = cast;
  yield* director.pause(0.2); // the entries in flight must not reach the laggards
  cast.endLag();
  for (let starts = 1 + random.integer(0, restartsMax); starts > 0; starts--) {
    director.switchOff([victim]);
    victim.powerCutProbability = restartsMax > 0 && happens(random, 0.5) ? startCutProbability : 0;
    director.switchOn([victim]);
    victim.powerCutProbability = 0;
    yield* director.pause(starts === 1 ? 5 : between(random, 0, 3));
    for (const group of director.groups) {
      if (floorOf(victim, group) !== null) mark("floor: node waits");
      for (const host of cluster.up) director.clientOf(group).get(host);
      for (const leader of cluster.leadersOf(group)) director.clientOf(group).put(leader, () => undefined);
    }
  }
  yield* director.pause(0.5);
}

/** In some runs the holders return, and fail again while a new leader refills the victim and the laggards. */
export function* maybeInterruptRefill(director: Director, cast: Cast): Script {
  const { random } = director;
  const { victim, holders } = cast;
  if (holders.some(({ isUp }) => isUp) || !happens(random, 0.3)) return;
  const group = pick(random, director.groups);
  director.switchOn(holders);
  yield* director.within(10, () => victim.node?.hosts(group) === true && victim.node.view(group).leader !== null);
  yield* director.pauseUpTo(2);
  director.switchOff(holders);
  yield* runWithLaggards(director, cast, 0);
}

export function floorOf({ node }: Host, group: GroupId): CommitFloor | null {
  return node?.hosts(group) === true ? node.inspect(group).floor : null;
}

/** Whether the victim is a working replica of every group. */
function hasRecovered(director: Director, { victim: { node } }: Cast): boolean {
  const isRefilled = (group: GroupId): boolean =>
    director.leaderOf(group) !== null &&
    node?.hosts(group) === true &&
    node.inspect(group).floor === null &&
    node.catchUpOf(group) === "current" &&
    node.view(group).appliedIndex >= director.cluster.groups.of(group).safety.commitIndex;
  return director.groups.every(isRefilled);
}

/** The holders return. The cluster must refill the victim and accept writes, unless `needsOperator` holds first. */
export function* recover(director: Director, cast: Cast, needsOperator = (): boolean => false): Script {
  const { victim, holders } = cast;
  director.switchOn([victim, ...holders]);
  const hasEnded = yield* director.within(recoveryTimeouts, () => hasRecovered(director, cast) || needsOperator());
  check(hasEnded, "I12", () => `n${victim.id} has not recovered from its loss, although all nodes run`);
  if (needsOperator()) return;
  try {
    for (const group of director.groups) {
      yield* director.write(group);
      director.clientOf(group).get(victim);
    }
  } catch (error) {
    if (!(error instanceof MissedStepError)) throw error;
    check(false, "I12", () => `after the recovery of n${victim.id}, a client cannot ${error.message}`);
  }
  yield* director.pause(0.5);
}
