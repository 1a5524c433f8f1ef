/** The conclusion of `proa doctor` and of the dashboard's findings. The findings never change the verdict of the health model. */
import { type ClusterView, verdictText } from "../api/cluster_view.ts";
import { type Finding, needsAttention } from "./finding.ts";

/** A sentence without a full stop, such as `The cluster is healthy, but 1 finding needs attention`. */
export function summaryText(view: ClusterView, findings: readonly Finding[]): string {
  const count = findings.filter(needsAttention).length;
  if (count === 0) return verdictText(view);
  const subject = count === 1 ? "1 finding needs" : `${count} findings need`;
  return `${verdictText(view)}${view.health === "healthy" ? ", but" : ";"} ${subject} attention`;
}
