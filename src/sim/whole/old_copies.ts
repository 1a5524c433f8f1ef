/**
 * The fault `old-copies`: a node in the only quorum of a write returns with an old copy of its whole disk (rule P18). The
 * copy has no evidence of its age, so only the health reports of running peers can stop the node from voting.
 */
import { mark } from "../../lib/simulation.ts";
import { soleVoterGroups } from "../forgetting/damage.ts";
import { Director } from "../forgetting/director.ts";
import { forForgetting, repairLoss } from "../forgetting/episodes.ts";
import {
  damageDisk,
  floorOf,
  maybeInterruptRefill,
  recover,
  repairVictim,
  runWithLaggards,
} from "../forgetting/loss.ts";
import { type Lag, OnlyQuorum } from "../forgetting/only_quorum.ts";
import { hasSeenReversion } from "../forgetting/repair.ts";
import { type Script, unlessMissed } from "../forgetting/script.ts";
import type { Plan } from "../run/plan.ts";
import { happens, streamOf } from "../run/random_draws.ts";
import { LostSpaces } from "./lost_spaces.ts";
import type { WholeCluster } from "./world/whole_cluster.ts";

/** Every node has sent a health report after this time. */
const reportMs = 1100;

export function oldCopyPlanOf(plan: Plan): Plan {
  return { ...plan, ...forForgetting(plan), joiners: 0, faults: new Map([["partitions", 1]]) };
}

/** In some runs, an operator repairs the node before it starts. */
export async function restoreOldCopy(cluster: WholeCluster): Promise<void> {
  const isRepaired = happens(streamOf(cluster.plan.seed, "repair of an old copy"), 0.25);
  const lostSpaces = happens(streamOf(cluster.plan.seed, "copy without a space"), 0.4) ? new LostSpaces(cluster) : null;
  cluster.start();
  const script = unlessMissed(
    cluster,
    lostSpaces?.play() ?? (isRepaired ? repairLoss(cluster) : startOldCopy(cluster)),
  );
  for (let step = script.next(true); step.done !== true;)
    step = script.next(await cluster.until(step.value.condition, step.value.timeoutMs));
}

function* startOldCopy(cluster: WholeCluster): Script {
  const director = new Director(cluster, "old-copies");
  const history = new OnlyQuorum(director, dropEntries(cluster));
  const { victim, holders, laggards } = history;
  const machine = cluster.stateOf(victim);
  yield* history.play();
  yield { condition: () => false, timeoutMs: reportMs };
  // The only voter of `default` leads it before any report can arrive.
  damageDisk(director, history, "old copy", (copy) => !soleVoterGroups(copy, victim.id).includes(0));
  if (laggards.length > 0 && happens(director.random, 0.8)) director.switchOff(holders);
  yield* runWithLaggards(director, history, 0);
  if (director.groups.some((group) => floorOf(victim, group) !== null)) mark("floor: from the report of a peer");
  if (happens(director.random, 0.5)) yield* runWithLaggards(director, history, 0);
  yield* maybeInterruptRefill(director, history);

  // A repeated boot count puts the node into quarantine, and a leader that has counted the lost entries ignores it.
  const needsRepair = (): boolean =>
    machine.quarantine !== undefined ||
    cluster.hosts.some((host) => director.groups.some((group) => hasSeenReversion(host, group, victim.id)));
  yield* recover(director, history, needsRepair);
  if (!needsRepair()) return;
  yield* repairVictim(director, history, machine.quarantine?.boot);
  delete machine.quarantine;
  yield* recover(director, history);
}

/** The laggards still exchange health reports with the victim. */
function dropEntries(cluster: WholeCluster): Lag {
  return (laggards, group) => {
    for (const host of laggards) cluster.stateOf(host).laggingGroup = group;
    return () => {
      for (const host of laggards) cluster.stateOf(host).laggingGroup = undefined;
    };
  };
}
