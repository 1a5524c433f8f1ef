/** Makes the leaders of a run record times, from wall clocks that are skewed and jump in both directions. */
import { floorLevel } from "../../wire/mod.ts";
import { between, happens, pick, streamOf, waitMs } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";

/** Runs until `isOver`. The level rises in the middle of the run, so the first revisions have no time. */
export function startWallClocks(cluster: Cluster, isOver: () => boolean): void {
  const random = streamOf(cluster.plan.seed, "wall clocks");
  if (happens(random, 0.3)) return;
  const errorsMs = happens(random, 0.5) ? [0, 3000] : [0, 3000, 20_000, 1e10];
  const step = (): void => {
    if (isOver()) return;
    const host = happens(random, 0.5) ? cluster.leader : pick(random, cluster.hosts);
    if (host !== null) host.wallOffsetMs = pick(random, errorsMs) * between(random, -1, 1);
    cluster.raiseLevel(floorLevel);
    cluster.timeline.after(waitMs(random, cluster.plan.limits.electionTimeoutMs), step);
  };
  step();
}
