/** One cluster for several tests of a file: starting three nodes takes longer than most of what is asked of them. */
import { afterAll } from "bun:test";
import { type Place, ProcessCluster, withLogs } from "./process_cluster.ts";

/**
 * Returns what makes the body of a test from one that takes the cluster, which starts with the first of them and ends with the
 * file: `test("…", onCluster(async (cluster) => …))`. Tests use keys of their own; nodes that one
 * has ended are started again before the next.
 */
export function shareCluster(
  count = 3,
  flags: readonly string[] = [],
  place: Place = {},
): (body: (cluster: ProcessCluster) => Promise<void>) => () => Promise<void> {
  let starting: Promise<ProcessCluster> | null = null;
  afterAll(async () => (await starting)?.stop());
  return (body) => async () => {
    starting ??= ProcessCluster.start(count, flags, place);
    await withLogs(await starting, async (cluster) => {
      const ended = cluster.ids.filter((id) => !cluster.isRunning(id));
      for (const id of ended) cluster.start(id);
      if (ended.length > 0) await cluster.caughtUp();
      await body(cluster);
    });
  };
}
