/** Clients deploy and edit nested prefixes in a short history, while nodes crash and catch up from snapshots (I19). */
import { simulation } from "../../lib/simulation.ts";
import { featureLevels } from "../../wire/mod.ts";
import type { Plan } from "../run/plan.ts";
import { happens, pick } from "../run/random_draws.ts";
import { startHistoryReaders } from "../workload/history_readers.ts";
import { nestedKeys } from "../workload/records.ts";
import type { Scene } from "./scene.ts";

const roundCount = 6;
const revisionsPerRound = 12;

export function forDeployments({ delayMs, writeMs }: Plan): Partial<Plan> {
  const shares = { recordShare: 0.5, leasedPutShare: 0.2, readWeight: 0.1 };
  return {
    ...shares,
    clients: 3,
    keys: nestedKeys,
    historyReaders: 2,
    hasQueueReader: false,
    pauseMs: 2 * (delayMs + writeMs),
  };
}

export function deployAndCompact(scene: Scene): void {
  const { cluster, random } = scene;
  const { reference } = cluster.groups.of(0);
  // The reference does not split the responses to history readers into pages.
  simulation.pageSizeMax = Infinity;
  scene.raiseLevel(featureLevels.configurations);
  startHistoryReaders(cluster, () => false);
  for (let round = 0; round < roundCount; round++) {
    const revision = reference.store.revision + revisionsPerRound;
    scene.until("the clients have written", () => reference.store.revision >= revision);
    for (const host of cluster.up) if (happens(random, 0.6)) host.input(() => host.node?.compactLog(0));
    scene.drain();
    if (cluster.up.length === cluster.hosts.length) pick(random, cluster.hosts).crash();
  }
}
