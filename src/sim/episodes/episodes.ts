/**
 * An episode is a script for a state that random faults reach too rarely. It plays in a further cluster, with the limits
 * and latencies of its seed and without other faults. The usual invariants apply.
 */
import { defaultLimits } from "../../store/groups/mod.ts";
import { acceptLosses, forAcceptedLosses } from "../forgetting/accepted_losses.ts";
import { forDeposedLeader, repairBesideDeposedLeader } from "../forgetting/deposed_leader.ts";
import { forForgetting, forRepairs, loseEnd, playRepair } from "../forgetting/episodes.ts";
import { runScript } from "../forgetting/script.ts";
import type { EpisodeName, Plan } from "../run/plan.ts";
import { startClients } from "../workload/clients.ts";
import type { Cluster } from "../world/cluster.ts";
import { comeBack, returnAfterCompaction } from "./comeback.ts";
import { deployAndCompact, forDeployments } from "./deployments.ts";
import { commitAlone } from "./lone_commits.ts";
import { loseValues } from "./lost_values.ts";
import { forQueueOrders, readByCreation } from "./queue_orders.ts";
import { repairEntry, scrubSpaces } from "./repairs.ts";
import { MissedStepError, Scene } from "./scene.ts";

interface Episode {
  /** How its plan differs from that of the seed. */
  readonly changes: (plan: Plan) => Partial<Plan>;
  readonly play: (scene: Scene) => void;
}

const episodes: Readonly<Record<EpisodeName, Episode>> = {
  comebacks: { changes: () => ({ nodes: 5, clients: 1 }), play: comeBack },
  "late-returns": {
    changes: ({ limits }) => ({ limits: { ...limits, trailingEntries: 1 } }),
    play: returnAfterCompaction,
  },
  "lone-commits": { changes: (plan) => ({ limits: forForgetting(plan).limits }), play: commitAlone },
  "entry-rot": { changes: forCorruption, play: repairEntry },
  "space-rot": { changes: forCorruption, play: scrubSpaces },
  "queue-orders": { changes: forQueueOrders, play: readByCreation },
  deployments: { changes: forDeployments, play: deployAndCompact },
  "lost-values": { changes: forCorruption, play: loseValues },
  "lost-ends": { changes: forForgetting, play: ({ cluster }) => runScript(cluster, loseEnd(cluster)) },
  repairs: { changes: forRepairs, play: ({ cluster }) => runScript(cluster, playRepair(cluster)) },
  "deposed-leaders": {
    changes: forDeposedLeader,
    play: ({ cluster }) => runScript(cluster, repairBesideDeposedLeader(cluster)),
  },
  "accepted-losses": { changes: forAcceptedLosses, play: ({ cluster }) => runScript(cluster, acceptLosses(cluster)) },
};

/** Only the script compacts a log. Every value is on disk and not in the cache, and a segment holds a few of them. */
function forCorruption({ limits, values, valueBytesMax }: Plan): Partial<Plan> {
  const { snapshotEntries, snapshotSizeBytes } = defaultLimits;
  const segmentLimits = { ...values.limits, segmentBytes: 2 * valueBytesMax, valueBytesMin: 1 };
  return {
    limits: { ...limits, snapshotEntries, snapshotSizeBytes },
    values: { ...values, cacheBytes: 0, limits: segmentLimits },
  };
}

export function episodePlanOf(plan: Plan, name: EpisodeName): Plan {
  const usual = { nodes: 3, joiners: 0, clients: 0, faults: new Map(), powerCutAtWrite: null };
  return { ...plan, ...usual, ...episodes[name].changes(plan) };
}

export function playEpisode(cluster: Cluster, name: EpisodeName): void {
  const { timeline, plan, trace } = cluster;
  const scene = new Scene(cluster);
  trace.note(name.length, () => `fault: ${name}, in a new cluster`);
  cluster.start();
  startClients(cluster, cluster.groups.of(0), () => false);
  try {
    episodes[name].play(scene);
  } catch (error) {
    if (!(error instanceof MissedStepError)) throw error;
    trace.note(0, () => `the episode ends before this step: ${error.message}`);
  }
  scene.heal();
  cluster.runUntil(() => false, timeline.now + plan.limits.electionTimeoutMs);
}
