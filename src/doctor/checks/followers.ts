/** Followers that lag or cannot catch up. */
import type { Examination } from "../examination.ts";
import type { Finding } from "../finding.ts";
import { unusedId } from "../fixes.ts";

export function followerFindings({ leader, lagging, reports, view }: Examination): readonly Finding[] {
  const hasAlarm = (id: number): boolean => view.alarms.some(({ kind, node }) => kind === "ROLLBACK" && node === id);
  const stuck = (leader?.peers ?? [])
    .filter(({ id }) => !hasAlarm(id))
    .flatMap(({ id, state }) => stuckFinding({ id, state, reports }));
  const stuckIds = new Set(stuck.flatMap(({ nodes }) => nodes));
  const behind = lagging.filter(({ id }) => !stuckIds.has(id));
  const known = new Set([...stuckIds, ...behind.map(({ id }) => id)]);
  const loading = reports.filter(
    (report) => report.catching_up === true && report.leader !== null && !known.has(report.node_id),
  );
  return [
    ...stuck,
    ...loading.map(({ node_id: id }): Finding => {
      const message = `node ${id} is catching up, and serves no requests yet`;
      return {
        severity: "advice",
        check: "lag",
        nodes: [id],
        here: false,
        message,
        command: "proa cluster status --watch",
      };
    }),
    ...behind.map(({ id, lag, state }): Finding => {
      const stateText = state === "snapshot" ? "is receiving a snapshot" : "is lagging";
      const message = `node ${id} ${stateText}: it is ${lag} ${lag === 1 ? "entry" : "entries"} behind the leader`;
      return {
        severity: "warning",
        check: "lag",
        nodes: [id],
        here: false,
        message,
        command: "proa cluster status --watch",
      };
    }),
  ];
}

interface Peer {
  readonly id: number;
  readonly state: string;
  readonly reports: Examination["reports"];
}

/** A follower that will not recover by itself. */
function stuckFinding({ id, state, reports }: Peer): readonly Finding[] {
  const common = { severity: "critical", nodes: [id], here: false } as const;
  const replace = `proa cluster remove ${id} && proa cluster add ${unusedId(reports)} HOST:PORT`;
  switch (state) {
    case "reverted":
      return [
        {
          ...common,
          check: "disk",
          message: `node ${id} is excluded from the quorum: its disk lost acknowledged entries`,
          command: replace,
        },
      ];
    case "refused":
      return [
        {
          ...common,
          check: "disk",
          message: `node ${id} is excluded from the quorum: it was started on the wrong data directory`,
          command: replace,
        },
      ];
    case "unreadable": {
      const reason = reports.find(({ node_id }) => node_id === id)?.unreadable ?? "the next entry";
      return [
        {
          ...common,
          check: "versions",
          message: `node ${id} runs a build that is too old to read the log: ${reason}`,
          command: "proa node stop --data DIRECTORY, then start it with the build of the others",
        },
      ];
    }
    default:
      return [];
  }
}
