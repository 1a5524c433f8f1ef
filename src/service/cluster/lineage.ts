/**
 * The lineage names a cluster together with every cluster that is restored or recovered from it. The cluster id cannot do
 * that: a restore changes the id, and empty nodes that start with the same flags derive the same id again.
 *
 * The lineage is a cluster record, so it reaches new members and backups. Nodes only report it; clients compare it.
 */
import type { NodeService } from "../../store/groups/mod.ts";
import { featureLevels, type RecordChange } from "../../wire/mod.ts";
import { groupZero } from "../group.ts";

const lineageRecord = "cluster/lineage";
/** The ids of the clusters that recoveries have replaced, the newest first, separated by commas. */
const recoveredFromRecord = "cluster/recovered_from";
/** A client that has missed more recoveries than this does not follow them. */
const recoveriesMax = 8;

type Records = Pick<NodeService["records"], "get">;

/** Sets the lineage unless the cluster has one. A new cluster writes this change in the entry that sets its level. */
export function lineageChange(lineage: string): RecordChange {
  return { name: lineageRecord, ifRevision: 0, value: lineage };
}

/** Null until the node has applied the record. */
export function recordedLineage(records: Records): string | null {
  return records.get(lineageRecord)?.value ?? null;
}

/** Notes that the cluster with these records is recovered from the cluster `clusterId`. */
export function recoveryChange(records: Records, clusterId: string): RecordChange {
  const ids = [clusterId, ...(recoveredFromField(records).recovered_from ?? [])];
  return { name: recoveredFromRecord, value: ids.slice(0, recoveriesMax).join() };
}

/** The field of a status; absent unless the cluster was recovered. Format (0.5.0): a recovery has left no record. */
export function recoveredFromField(records: Records): { readonly recovered_from?: string[] } {
  const record = records.get(recoveredFromRecord);
  return record ? { recovered_from: record.value.split(",") } : {};
}

/** The field of a status. It is null until the node has applied the first entries, and absent at a level without records. */
export function lineageField(node: NodeService): { readonly lineage?: string | null } {
  const { level, revision, appliedIndex } = node.view(groupZero);
  // Format (0.4.0): a cluster that was created by that release lacks the record.
  if (level >= featureLevels.records) return { lineage: recordedLineage(node.records) ?? node.clusterId };
  // Format (0.1.0): a state that has not risen to the floor yet may have no records.
  if (level > 0 || revision > 1) return {};
  // The leader's empty entry can be applied before the lineage is in the log.
  if (node.isFounder) return { lineage: null };
  const isBehind = node.catchUpOf(groupZero) !== "current" || appliedIndex < node.status(groupZero).last_index;
  return isBehind ? { lineage: null } : {};
}
