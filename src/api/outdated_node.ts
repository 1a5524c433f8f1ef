/** Recognizes a node that is older than the previous release. A client shows the status of such a node, and uses nothing else. */
import { ProaError } from "../lib/errors.ts";
import { floorLevel } from "../wire/level.ts";
import { isReplica, type NodeReport } from "./node_status.ts";

export function isOutdated(report: NodeReport): boolean {
  return !isReplica(report) && (report.level?.known ?? 0) < floorLevel;
}

/** The error for an outdated node; null for any other node. */
export function outdatedNodeError(report: NodeReport): ProaError | null {
  if (!isOutdated(report)) return null;
  const problem = `it runs proa ${report.version}, which is too old for this client`;
  return new ProaError("UPGRADE_NEEDED", `Cannot use node ${report.node_id}: ${problem}`, {
    hint: "upgrade the cluster, or use a client of the node's version",
  });
}
