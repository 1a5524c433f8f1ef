/** Opens a snapshot of a space that this node hosts. */
import { reauthorize, awaitApplied, newestRevision, streamGuard } from "../call.ts";
import { groupZero } from "../group.ts";
import { operation } from "../operation.ts";
import type { SnapshotStream } from "./snapshot_streams.ts";

/** Needs the role root until the stream ends, because a snapshot contains all keys and all password digests. */
export const openSnapshot = operation<"linearizable" | "stale", SnapshotStream>({
  action: "save a snapshot",
  need: "root",
  audit: () => ({ event: "snapshot" }),
  async run(call, consistency) {
    const { snapshots, group } = call.context;
    await newestRevision(call, consistency);
    // That read may have been forwarded, but the snapshot is of the local replica.
    if (consistency === "linearizable") await awaitApplied(call);
    const snapshot = await snapshots.open(group, call.deadline);
    try {
      // The space may have advanced while the snapshot was opened, and the policy must be at least as new.
      if (group !== groupZero) await newestRevision(call, "stale");
      await reauthorize(call);
    } catch (error) {
      snapshot.close();
      throw error;
    }
    snapshot.guard = streamGuard(call, "root");
    return snapshot;
  },
});
