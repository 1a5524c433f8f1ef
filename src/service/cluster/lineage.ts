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

/** Sets the lineage unless the cluster has one. A new cluster writes this change in the entry that sets its level. */
export function lineageChange(lineage: string): RecordChange {
  return { name: lineageRecord, ifRevision: 0, value: lineage };
}

/** The field of a status. It is null until the node has applied the first entries, and absent at a level without records. */
export function lineageField(node: NodeService): { readonly lineage?: string | null } {
  const { level, revision, appliedIndex } = node.view(groupZero);
  // Compatibility (0.4.0): a cluster that this release has created lacks the record.
  if (level >= featureLevels.records) return { lineage: node.records.get(lineageRecord)?.value ?? node.clusterId };
  if (level > 0 || revision > 1) return {};
  // The leader's empty entry can be applied before the lineage is in the log.
  if (node.isFounder) return { lineage: null };
  const isBehind = node.catchUpOf(groupZero) !== "current" || appliedIndex < node.status(groupZero).last_index;
  return isBehind ? { lineage: null } : {};
}
