/** Opens a snapshot of a space that this node hosts. */
import { ProaError } from "../../lib/errors.ts";
import { emptyQuery } from "../access/freshness.ts";
import { reauthorize, awaitApplied, type Call, newestRevision, remainingMs, streamGuard, submit } from "../call.ts";
import { waitError } from "../errors.ts";
import { groupZero } from "../group.ts";
import { operation } from "../operation.ts";
import type { SnapshotStream } from "./snapshot_streams.ts";

const localRead = { kind: "read", consistency: "stale", count: 1, body: emptyQuery, isLocal: true } as const;

/** Needs the role root until the stream ends, because a snapshot contains all keys and all password digests. */
export const openSnapshot = operation<"linearizable" | "stale", SnapshotStream>({
  action: "save a snapshot",
  need: "root",
  audit: () => ({ event: "snapshot" }),
  async run(call, consistency) {
    const { snapshots, group } = call.context;
    // A sealed space rejects this read, but must not hold up a backup or a repair.
    await newestRevision(call, consistency).catch((error: unknown) => {
      if (!(error instanceof ProaError) || error.code !== "NO_SPACE") throw error;
    });
    // That read may have been forwarded, but the snapshot is of the local replica.
    if (consistency === "linearizable") await awaitApplied(call).then(() => awaitFounding(call));
    const snapshot = await snapshots.open(group, call.deadline);
    try {
      // The space may have advanced while the snapshot was opened, and the policy must be at least as new.
      if (group !== groupZero) await submit(call, localRead, () => undefined);
      await reauthorize(call);
    } catch (error) {
      snapshot.close();
      throw error;
    }
    snapshot.guard = streamGuard(call, "root");
    return snapshot;
  },
});

/** A backup from before the first command of a new cluster would lack the lineage, and count as that of another cluster. */
async function awaitFounding(call: Call): Promise<void> {
  const { node, access } = call.context;
  const timeoutMs = remainingMs(call);
  const outcome = await access.freshness.wait(() => !node.isFounder || node.view(groupZero).level > 0, call.deadline);
  if (outcome !== "ready") throw waitError("other", outcome, { node, group: groupZero }, timeoutMs);
}
