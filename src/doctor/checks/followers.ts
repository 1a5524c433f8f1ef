/** Followers that lag or cannot catch up. */
import { exclusionTexts, stallOf } from "../../api/cluster_view.ts";
import type { PeerReport } from "../../api/node_status.ts";
import type { Examination } from "../examination.ts";
import type { Finding } from "../finding.ts";
import { inSequence, unusedId } from "../fixes.ts";
import { proa } from "../../lib/errors.ts";

export function followerFindings({ leader, lagging, reports, view }: Examination): readonly Finding[] {
  const hasAlarm = (id: number): boolean => view.alarms.some(({ kind, node }) => kind === "ROLLBACK" && node === id);
  const stuck = (leader?.peers ?? []).filter(({ id }) => !hasAlarm(id)).flatMap((peer) => stuckFinding(peer, reports));
  const stuckIds = new Set(stuck.flatMap(({ nodes }) => nodes));
  const behind = lagging.filter(({ id }) => !stuckIds.has(id) && stallOf(id, reports) === null);
  const known = new Set([...stuckIds, ...behind.map(({ id }) => id)]);
  const loading = reports.filter(
    (report) => report.catching_up === true && report.leader !== null && !known.has(report.node_id),
  );
  const common = { check: "lag", here: false, command: proa`cluster status --watch` };
  return [
    ...stuck,
    ...loading.map(({ node_id: id }): Finding => {
      const message = `node ${id} is catching up, and serves no requests yet`;
      return { ...common, severity: "advice", nodes: [id], message };
    }),
    ...behind.map(({ id, lag, state }): Finding => {
      const stateText = state === "snapshot" ? "is receiving a snapshot" : "is lagging";
      const message = `node ${id} ${stateText}: it is ${lag} ${lag === 1 ? "entry" : "entries"} behind the leader`;
      return { ...common, severity: "warning", nodes: [id], message };
    }),
  ];
}

/** A follower that will not recover by itself. */
function stuckFinding({ id, state }: PeerReport, reports: Examination["reports"]): readonly Finding[] {
  const exclusion = exclusionTexts[state];
  if (exclusion === undefined) return [];
  const common = { severity: "critical", nodes: [id], here: false, message: `node ${id} ${exclusion}` } as const;
  if (state !== "unreadable") {
    const command = inSequence([proa`cluster remove ${id}`, proa`cluster add ${unusedId(reports)} HOST:PORT`]);
    return [{ ...common, check: "disk", command }];
  }
  const reason = reports.find(({ node_id }) => node_id === id)?.unreadable ?? "the next entry";
  const command = [proa`node stop --data DIRECTORY`, ", then restart it with --existing and the build of the others"];
  return [{ ...common, check: "versions", message: `${common.message}: ${reason}`, command, runsOn: [id] }];
}
