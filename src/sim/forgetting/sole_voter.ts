/**
 * A node loses the last write of a space of which it is the only voter, and often only another space shows a loss. The usual
 * invariants fail as soon as the node leads that space again (rule P18).
 */
import { mark } from "../../lib/simulation.ts";
import type { GroupId } from "../../raft/mod.ts";
import { happens, pick } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import type { Cluster } from "../world/cluster.ts";
import type { DiskFiles } from "../world/disk.ts";
import type { Host } from "../world/host.ts";
import { Director, spaceGroup } from "./director.ts";
import { damageDisk, floorOf, repairVictim, runWithLaggards } from "./loss.ts";
import type { Script } from "./script.ts";

const secondGroup: GroupId = spaceGroup + 1;

export function* loseOwnSpace(cluster: Cluster, { isRepaired }: { readonly isRepaired: boolean }): Script {
  const director = new Director(cluster, "sole voter");
  const { random } = director;
  const victim = pick(random, cluster.hosts);
  const cast = { victim, holders: [], endLag: () => undefined };
  director.note(`n${victim.id} will forget a write of group ${spaceGroup}, which has no other voter`);
  yield* director.raiseLevel();
  yield* director.createSpace([victim]);
  yield* director.write(spaceGroup);
  // A repair fails if the node has lost a space as a whole, and has no other voter for it.
  const voters = isRepaired || happens(random, 0.5) ? cluster.hosts : [victim];
  const earlier = yield* workElsewhere(director, victim, voters);
  // A repair copies the second space from a snapshot, which a voter has only once it has applied an entry.
  const hasApplied = ({ node }: Host): boolean =>
    node?.hosts(secondGroup) === true && node.view(secondGroup).appliedIndex > 0;
  if (isRepaired) yield* director.within(60, () => voters.every(hasApplied));
  yield* director.write(spaceGroup);
  damageDisk(director, { victim, copies: [earlier], copyAtLag: null }, "lost end");
  if (isRepaired) yield* repairVictim(director, cast);
  yield* runWithLaggards(director, cast, 2);
  const isRefilled = yield* director.within(60, () => victim.isUp && floorOf(victim, 0) === null);
  check(isRefilled, "I12", () => `n${victim.id} was not refilled in group 0, although all nodes run`);
  check(floorOf(victim, spaceGroup) !== null, "P18", () => `n${victim.id} trusts group ${spaceGroup} after a loss`);
  mark("floor: from a loss in another space");
}

/** Creates a second space on `voters`. Ends with an election, which syncs the notes, and returns the disk from before it. */
function* workElsewhere(director: Director, victim: Host, voters: readonly Host[]): Script<DiskFiles> {
  const { cluster, random } = director;
  let earlier = victim.disk.copyFiles();
  // The last state without the second space may differ from the present only by that space.
  const creation = director.createSpace(voters, secondGroup);
  for (let step = creation.next(true); step.done !== true;) {
    const { condition, timeoutMs } = step.value;
    const copyUntilCreated = (): boolean => {
      if (victim.node?.hosts(secondGroup) === false) earlier = victim.disk.copyFiles();
      return condition();
    };
    step = creation.next(yield { condition: copyUntilCreated, timeoutMs });
  }
  if (happens(random, 0.5)) return earlier;
  const group = pick(random, voters.length > 1 ? [0, secondGroup] : [0]);
  yield* director.write(secondGroup);
  earlier = victim.disk.copyFiles();
  const others = cluster.hosts.filter((host) => host !== director.leaderOf(group));
  yield* director.moveLeader(group, pick(random, others));
  return earlier;
}
