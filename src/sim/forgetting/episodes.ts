/** The faults `lost-ends` and `repairs`: a node in the only quorum of a write forgets that write (rules P17 and P18). */
import { defaultLimits } from "../../store/groups/mod.ts";
import type { Plan } from "../run/plan.ts";
import { between, happens, pick, streamOf } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import { linksBetween } from "../world/links.ts";
import { soleVoterGroups } from "./damage.ts";
import { Director, idsOf } from "./director.ts";
import { damageDisk, floorOf, maybeInterruptRefill, recover, repairVictim, runWithLaggards } from "./loss.ts";
import { type Lag, OnlyQuorum } from "./only_quorum.ts";
import type { Script } from "./script.ts";
import { forSlowPartner, repairFromSlowPartner } from "./slow_partner.ts";
import { loseOwnSpace } from "./sole_voter.ts";

/** Two, three or five voters. Only the script compacts a log. */
export function forForgetting({ seed, limits }: Plan): Pick<Plan, "nodes" | "limits"> {
  const { snapshotEntries, snapshotSizeBytes } = defaultLimits;
  return {
    nodes: pick(streamOf(seed, "voters that forget"), [2, 3, 3, 3, 5]),
    limits: { ...limits, snapshotEntries, snapshotSizeBytes },
  };
}

/** The log goes back to an earlier state. The node must notice that by itself, and recover without an operator. */
export function* loseEnd(cluster: Cluster): Script {
  if (hasSoleVoter(cluster.plan)) return yield* loseOwnSpace(cluster, { isRepaired: false });
  const director = new Director(cluster, "lost-ends");
  const history = new OnlyQuorum(director, partition(cluster));
  yield* history.play();
  yield* history.beginLastStep();
  // The only voter of `default` refuses to start on such a log. The fault `repairs` covers that state.
  damageDisk(director, history, "lost end", (earlier) => !soleVoterGroups(earlier, history.victim.id).includes(0));
  if (happens(director.random, 0.8)) director.switchOff(history.holders);
  yield* runWithLaggards(director, history, 2);
  yield* maybeInterruptRefill(director, history);
  yield* recover(director, history);
}

export function forRepairs(plan: Plan): Pick<Plan, "nodes" | "limits"> {
  return hasSlowPartner(plan) ? forSlowPartner(plan) : forForgetting(plan);
}

export function playRepair(cluster: Cluster): Script {
  if (hasSlowPartner(cluster.plan)) return repairFromSlowPartner(cluster);
  return hasSoleVoter(cluster.plan) ? loseOwnSpace(cluster, { isRepaired: true }) : repairLoss(cluster);
}

function hasSoleVoter({ seed }: Plan): boolean {
  return happens(streamOf(seed, "loss of a sole voter"), 0.25);
}

function hasSlowPartner({ seed }: Plan): boolean {
  return happens(streamOf(seed, "script of the repair"), 0.1);
}

/** An operator repairs the node before it starts. */
export function* repairLoss(cluster: Cluster): Script {
  const director = new Director(cluster, "repairs");
  const { random } = director;
  const history = new OnlyQuorum(director, partition(cluster));
  const { victim, holders } = history;
  yield* history.play();
  yield* history.beginLastStep();
  damageDisk(director, history, pick(random, ["old copy", "old copy", "lost end", "lost log"]));
  // A repair needs every voter of `default`, but no learner.
  if (happens(random, history.demotesHolders ? 0.8 : 0.5)) director.switchOff(holders);
  if (happens(random, history.demotesHolders ? 0.2 : 0.5)) director.switchOn(holders);
  yield* director.pause(pick(random, [0, between(random, 0, 3)]));
  yield* repairVictim(director, history);
  if (happens(random, 0.8)) director.switchOff(holders);
  yield* runWithLaggards(director, history, 1);
  yield* maybeInterruptRefill(director, history);

  // Only a health report can name the partner of such a floor, and the fast mode has none. A second repair names it too.
  const lacksPartner = (): boolean =>
    !cluster.plan.isWhole &&
    director.groups.some((group) => {
      const floor = floorOf(victim, group);
      return floor?.term === Infinity && floor.partner === null;
    });
  if (lacksPartner()) {
    director.switchOn(holders);
    yield* repairVictim(director, history);
  }
  yield* recover(director, history);
}

function partition({ network, ids }: Cluster): Lag {
  return (laggards) => {
    const lagging = idsOf(laggards);
    const others = ids.filter((id) => !lagging.includes(id));
    return network.cuts.add(linksBetween(lagging, others));
  };
}
