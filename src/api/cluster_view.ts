/** Combines the status reports of the nodes into one view of the cluster. Sends no requests. */
import { type NodeReport, type PeerReport, keyOf } from "./node_status.ts";
import { type Alarm, stopsNode } from "../lib/alarms.ts";
import { assessHealth, replicatingNodes, unavailableText, type HealthState } from "./cluster_health.ts";
import type { Attempt } from "../lib/errors.ts";
import { attemptOf, type EndpointFailure } from "./endpoints.ts";

export { leaderOf } from "./cluster_health.ts";

/** The responses of all queried nodes. */
export interface Survey {
  readonly reports: readonly NodeReport[];
  /** The endpoints that returned no report, with the reason. */
  readonly silent: readonly (EndpointFailure & { readonly endpoint: string })[];
}

/** The endpoints without a report, as facts of an error. */
export function attemptsOf(silent: Survey["silent"]): readonly Attempt[] {
  return silent.map((failure) => attemptOf(failure.endpoint, failure));
}

/** One line with the role of each node that responded. */
export function roleLines(reports: Survey["reports"]): readonly string[] {
  return reports.map(({ node_id, role, term }) => `node ${node_id}: ${role} in term ${term}`);
}

/**
 * `snapshot`: the leader is sending it a snapshot. `cut_off`: it responds to clients but not to the leader.
 * `out_of_service`: its data cannot be trusted, or its build is too old.
 */
export type NodeState = "ok" | "catching_up" | "snapshot" | "cut_off" | "out_of_service" | "unreachable";

/** `conflict`: the statuses cannot come from one cluster. */
export type Health = HealthState | "conflict";

export interface NodeRow {
  readonly id: number;
  /** Null if the node does not respond. */
  readonly role: string | null;
  readonly term: number | null;
  readonly service: string;
  /** The last index that the node is known to store; null if no leader reports it. */
  readonly match: number | null;
  readonly applied: number | null;
  /** How many entries the node is behind; null for the leader, and if there is no leader. */
  readonly lag: number | null;
  readonly rtt_ms: number | null;
  readonly state: NodeState;
  readonly version: string | null;
}

/** The JSON of `proa cluster status`: field names are a contract. */
export interface ClusterView {
  readonly cluster: string | null;
  readonly cluster_id: string | null;
  /** The space that the view describes. */
  readonly space: string;
  readonly term: number;
  readonly leader: number | null;
  /** The number of voters that form a majority. */
  readonly quorum: number;
  readonly voters: number;
  /** The voters that respond and are in contact with the leader. */
  readonly voters_active: number;
  readonly health: Health;
  /** The problems, one sentence each. */
  readonly problems: readonly string[];
  readonly alarms: readonly Alarm[];
  readonly unavailable_spaces: readonly string[];
  readonly nodes: readonly NodeRow[];
}

/** A follower that lags by at most this many entries counts as up to date: the entries are in flight. */
const lagMax = 10;

/** Combines the reports. */
export function clusterView({ reports: allReports, silent }: Survey, space = "default"): ClusterView {
  const reports = allReports.filter(({ role }) => role !== "none"); // the other nodes do not host the space
  const { verdict, leader, authority, activeVoters, alarms, unavailableSpaces } = assessHealth(allReports);
  const nodes = authority === null ? [] : rowsOf({ authority, leader, reports, alarms });
  const voters = authority?.members.voters.length ?? 0;
  const conflicts = conflictsOf(reports);
  const problems = [
    ...conflicts,
    ...disagreementsOf(reports),
    ...alarms.map(({ kind, message }) => `alarm ${kind}: ${message}`),
    ...nodes.flatMap((node) => problemOf(node, silent) ?? []),
    ...(unavailableSpaces.length === 0 ? [] : [unavailableText(unavailableSpaces)]),
  ];
  return {
    cluster: authority?.cluster ?? null,
    cluster_id: authority?.cluster_id ?? null,
    space,
    term: authority?.term ?? 0,
    leader: leader?.node_id ?? null,
    quorum: Math.floor(voters / 2) + 1,
    voters,
    voters_active: activeVoters.length,
    health: conflicts.length > 0 ? "conflict" : verdict === "healthy" && problems.length > 0 ? "degraded" : verdict,
    problems,
    alarms,
    unavailable_spaces: unavailableSpaces,
    nodes,
  };
}

export interface KnownLeader {
  readonly leader: number;
  readonly term: number;
  /** Null if the reporting node does not know the leader's service port. */
  readonly service: string | null;
}

/** The leader of the highest term for which any node reports one. A term has at most one leader. */
export function knownLeader(reports: readonly NodeReport[]): KnownLeader | null {
  let known: KnownLeader | null = null;
  for (const { leader, term, servers } of reports) {
    if (leader === null || (known !== null && known.term >= term)) continue;
    known = { leader, term, service: servers.find(({ id }) => id === leader)?.service ?? null };
  }
  return known;
}

/** Whether a majority of the voters of `leader` report it as their leader in its term, itself included. */
export function hasQuorumSupport(leader: NodeReport, reports: readonly NodeReport[]): boolean {
  const { voters } = leader.members;
  const agreeing = reports.filter(
    ({ node_id, term, leader: known }) => voters.includes(node_id) && term === leader.term && known === leader.node_id,
  );
  return agreeing.length > voters.length / 2;
}

interface RowSources {
  readonly alarms: readonly Alarm[];
  readonly authority: NodeReport;
  readonly leader: NodeReport | null;
  readonly reports: readonly NodeReport[];
}

function rowsOf({ authority, leader, reports, alarms }: RowSources): readonly NodeRow[] {
  const { voters, outgoing, learners } = authority.members;
  const members = new Set([...voters, ...outgoing, ...learners]);
  const isDefaultSpace = (authority.group ?? 0) === 0; // other spaces may be hosted by only some nodes
  const servers = authority.servers.filter(({ id }) => isDefaultSpace || members.has(id));
  return servers.map(({ id, service }) => {
    const report = reports.find(({ node_id }) => node_id === id) ?? null;
    const peer = leader?.peers.find((candidate) => candidate.id === id) ?? null;
    const isLeader = leader !== null && leader.node_id === id;
    const isIgnored = leader !== null && peer?.active === true && !replicatingNodes(leader).includes(id);
    const isOutOfService = isIgnored || alarms.some((alarm) => alarm.node === id && stopsNode(alarm));
    return {
      id,
      role: report?.role ?? null,
      term: report?.term ?? null,
      service,
      match: isLeader ? leader.last_index : (peer?.match ?? null),
      applied: report?.applied_index ?? null,
      lag: peer?.lag ?? null,
      rtt_ms: peer?.rtt_ms ?? null,
      state: isOutOfService ? "out_of_service" : stateOf({ report, peer, isLeader }),
      version: report?.version ?? null,
    };
  });
}

function stateOf(node: {
  readonly report: NodeReport | null;
  readonly peer: PeerReport | null;
  readonly isLeader: boolean;
}): NodeState {
  if (node.report === null) return "unreachable";
  const isReplaying = node.report.catching_up === true;
  if (node.isLeader) return isReplaying ? "catching_up" : "ok";
  if (node.peer === null) return "ok";
  if (!node.peer.active) return "cut_off";
  if (node.peer.state === "snapshot") return "snapshot";
  return isReplaying || node.peer.state === "probe" || node.peer.lag > lagMax ? "catching_up" : "ok";
}

/** Contradictions which show that the reports cannot come from one cluster. */
function conflictsOf(reports: readonly NodeReport[]): readonly string[] {
  const conflicts: string[] = [];
  const [first] = reports;
  for (const report of reports) {
    if (first && report.cluster_id !== first.cluster_id) {
      conflicts.push(`nodes ${first.node_id} and ${report.node_id} belong to different clusters`);
    }
  }
  const leaders = reports.filter(({ role }) => role === "leader");
  leaders.forEach((one, at) => {
    const other = leaders.slice(at + 1).find(({ term, node_id }) => term === one.term && node_id !== one.node_id);
    if (other) conflicts.push(`nodes ${one.node_id} and ${other.node_id} both lead in term ${one.term}`);
  });
  return conflicts;
}

/** Differences in configuration that keep the nodes of one cluster from communicating. */
function disagreementsOf(reports: readonly NodeReport[]): readonly string[] {
  const settings = [
    {
      many: "transports",
      of: ({ transport }: NodeReport) => transport.kind,
      fix: "start all with the same --transport",
    },
    {
      many: "cluster keys",
      of: keyOf,
      fix: "give all the same --cluster-key-file",
    },
  ];
  return settings.flatMap(({ many, of, fix }) => {
    const groups = Map.groupBy(
      reports.filter((report) => of(report) !== null),
      of,
    );
    if (groups.size < 2) return [];
    const parts = [...groups].map(
      ([value, nodes]) => `${value ?? ""} (${nodes.map(({ node_id }) => node_id).join(", ")})`,
    );
    return [`nodes have different ${many} and cannot communicate: ${parts.join(", ")}; ${fix}`];
  });
}

function problemOf({ id, state, service }: NodeRow, silent: Survey["silent"]): string | null {
  if (state === "out_of_service") return `node ${id} is out of service; run proa doctor`;
  if (state === "cut_off") return `node ${id} responds to clients but not to the leader`;
  if (state !== "unreachable") return null;
  const reason = silent.find(({ endpoint }) => endpoint === service)?.reason;
  return `node ${id} does not respond at ${service}${reason === undefined ? "" : `: ${reason}`}`;
}
