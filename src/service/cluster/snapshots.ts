/** Opens a snapshot of a space that this node hosts. */
import { newestRevision, streamGuard } from "../call.ts";
import { operation } from "../operation.ts";
import type { SnapshotStream } from "./snapshot_streams.ts";

/** Needs the role root until the stream ends, because a snapshot contains all keys and all password digests. */
export const openSnapshot = operation<"linearizable" | "stale", SnapshotStream>({
  action: "save a snapshot",
  need: "root",
  audit: () => ({ event: "snapshot" }),
  async run(call, consistency) {
    if (consistency === "linearizable") await newestRevision(call);
    const snapshot = await call.context.snapshots.open(call.context.group);
    snapshot.guard = streamGuard(call, "root");
    return snapshot;
  },
});
