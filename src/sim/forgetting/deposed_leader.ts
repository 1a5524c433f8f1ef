/**
 * An old copy is repaired while the other voters of a space are silent, and so gets an unknown floor. The copy has forgotten
 * its vote for the leader that replaced one of them, and that deposed leader returns first (rule P18).
 */
import { mark } from "../../lib/simulation.ts";
import { MissedStepError } from "../episodes/scene.ts";
import type { Plan } from "../run/plan.ts";
import { shuffled } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import { linksBetween } from "../world/links.ts";
import { Director, requestVoters, spaceGroup } from "./director.ts";
import { forForgetting } from "./episodes.ts";
import { floorOf, recover } from "./loss.ts";
import { repairDisk } from "./repair.ts";
import type { Script } from "./script.ts";

export function forDeposedLeader(plan: Plan): Pick<Plan, "nodes" | "limits"> {
  return { ...forForgetting(plan), nodes: 5 };
}

export function* repairBesideDeposedLeader(cluster: Cluster): Script {
  const director = new Director(cluster, "deposed leader");
  const [victim, deposed, successor, ...others] = shuffled(director.random, cluster.hosts) as [Host, Host, Host];
  yield* director.raiseLevel();
  yield* director.setVoters(0, [victim, ...others]);
  yield* director.createSpace([victim, deposed]);
  yield* director.setVoters(spaceGroup, [victim, deposed, successor]);
  yield* director.moveLeader(spaceGroup, successor);
  yield* director.write(spaceGroup);
  director.switchOff([victim]);
  const copy = victim.disk.copyFiles();
  yield* director.moveLeader(spaceGroup, deposed);
  yield* director.write(spaceGroup);

  const endCut = cluster.network.cuts.add(linksBetween([deposed.id], cluster.ids));
  deposed.sleep();
  director.switchOn([victim]);
  yield* director.within(20, () => ![null, deposed].includes(director.leaderOf(spaceGroup)));
  yield* director.write(spaceGroup);
  director.switchOff([victim, successor]);
  victim.disk.replaceFiles(copy);

  // A repair waits for a space that seems to have a quorum without the node. This move makes the directory name two voters.
  yield* director.within(20, () => director.leaderOf(0) !== null);
  const leader = director.leaderOf(0);
  if (leader !== null) requestVoters(leader, spaceGroup, [victim.id, deposed.id]);
  yield* director.pause(2);
  if (!repairDisk(cluster, victim, 0)) throw new MissedStepError("repair the old copy");
  director.switchOn([victim]);
  yield* director.pause(0.5);
  if (floorOf(victim, spaceGroup)?.term === Infinity) mark("floor: beside a deposed leader");
  endCut();
  deposed.wakeUp();
  director.clientOf(spaceGroup).get(deposed);
  director.clientOf(spaceGroup).put(deposed, () => undefined);
  yield* director.pause(3);
  yield* recover(director, { victim, holders: [successor], endLag: endCut });
}
