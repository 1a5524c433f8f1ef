/** Compacts the history by age or by revision count, on the schedule of etcd's `--auto-compaction-retention`. */
import { ProaError } from "../lib/errors.ts";
import { groupZero } from "../service/group.ts";
import { compactHistory } from "../service/keys/compaction.ts";
import type { BackgroundTask } from "./background_task.ts";

export type Retention = { readonly revisions: number } | { readonly ms: number };

const intervalMs = { min: 100, max: 300_000 };

export function compactionTask(retention: Retention): BackgroundTask {
  /** Followers record revisions too, so that a new leader continues without a gap. Oldest first. */
  const samples: { readonly at: number; readonly revision: number }[] = [];
  let compacted = 1;
  const oldestToKeep = (sample: (typeof samples)[number]): number => {
    if ("revisions" in retention) return sample.revision - retention.revisions;
    samples.push(sample);
    const expired = samples.findLastIndex(({ at }) => at <= sample.at - retention.ms) + 1;
    return samples.splice(0, expired).at(-1)?.revision ?? 0;
  };
  return {
    failure: "automatic compaction failed",
    intervalMs: Math.max(intervalMs.min, Math.min(intervalMs.max, "ms" in retention ? retention.ms / 10 : Infinity)),
    async run(call) {
      const { node, clock } = call.context;
      const { role, revision } = node.view(groupZero);
      const target = oldestToKeep({ at: clock.now(), revision });
      if (role !== "leader" || target <= compacted) return false;
      await compactHistory(call, target).catch((error: unknown) => {
        if (!(error instanceof ProaError) || error.code !== "COMPACTED") throw error;
      });
      compacted = target;
      return false;
    },
  };
}
