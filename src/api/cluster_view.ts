/**
 * The health model: the state of each node, and one verdict for a space, from the statuses of the nodes. Every command,
 * `proa doctor`, the dashboard and the metrics use it. Counts and the verdict follow from the states. Sends no requests.
 *
 * A node that is silent to clients counts only if the quorum depends on it and the leader has just heard from it, so
 * closed ports do not look like a lost quorum.
 */
import { type NodeReport, type PeerReport, keyOf } from "./node_status.ts";
import { type Alarm, blocksSpace, type StalledDisk, stopsNode } from "../lib/cluster/alarms.ts";
import type { Attempt } from "../lib/errors.ts";
import { attemptOf, type EndpointFailure } from "./endpoints.ts";
import { sparesOf, statusNotes } from "./status_notes.ts";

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

/** Why the node of `report` is no member of the cluster of `own`, if the reason is a recovery; otherwise null. */
export function recoveryFailureOf(report: NodeReport, own: NodeReport): EndpointFailure | null {
  // Empty nodes derive the id of an earlier cluster again, but not its lineage.
  const isUnrelated = Boolean(report.lineage) && Boolean(own.lineage) && report.lineage !== own.lineage;
  if (isUnrelated || report.recovered_from?.includes(own.cluster_id) !== true) return null;
  return { cause: "other_cluster", reason: "it was recovered from this cluster", isRecovered: true };
}

/** A phrase that follows "node N" if that node was recovered from this cluster; otherwise null. */
export function recoveredText({ service }: NodeRow, silent: Survey["silent"]): string | null {
  if (!silent.some(({ endpoint, isRecovered }) => endpoint === service && isRecovered === true)) return null;
  return `runs at ${service}, but was recovered from this cluster and now belongs to a new cluster`;
}

/** One line with the role of each node that responded. */
export function roleLines(reports: Survey["reports"]): readonly string[] {
  return reports.map(({ node_id, role, term }) => `node ${node_id}: ${role} in term ${term}`);
}

/**
 * - `snapshot`: the leader is sending it a snapshot.
 * - `replicating`: its client port does not respond, but the leader hears from it, and the quorum depends on it.
 * - `joining`: it is a member of the space, but does not host the space yet.
 * - `cut_off`: it responds to clients but not to the leader.
 * - `stalled`: it responds, but its disk completes no write.
 * - `out_of_service`: its data cannot be trusted, or its build is too old.
 */
export type NodeState =
  | (typeof activeStates)[number]
  | "joining"
  | "cut_off"
  | "stalled"
  | "out_of_service"
  | "unreachable";

/** The states in which a voter counts towards the quorum. */
const activeStates = ["ok", "catching_up", "snapshot", "replicating"] as const;

/**
 * Reads and writes succeed if the verdict is `healthy` or `degraded`. With `read_only`, reads and deletes succeed.
 * With any other verdict, only stale reads can succeed. `conflict`: the statuses cannot come from one cluster.
 */
export type Health = "healthy" | "degraded" | "read_only" | "no_leader" | "no_quorum" | "unreachable" | "conflict";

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
  /** When the node's last complete scrub ended; absent before the first, and in the view of another space. */
  readonly scrubbed_at?: string;
  /** Set for a learner that may replace a voter. Its `role` is `follower`. */
  readonly spare?: true;
  /** Set if the node reports that its scrubs cannot bypass the page cache. */
  readonly scrub_reads_cache?: true;
}

/** The JSON of `proa cluster status`: field names are a contract. */
export interface ClusterView {
  readonly cluster: string | null;
  readonly cluster_id: string | null;
  /** The space that the view describes. */
  readonly space: string;
  readonly term: number;
  /** The node that acts as leader. Without a quorum, it steps down after an election timeout. */
  readonly leader: number | null;
  /** The number of voters that form a majority. */
  readonly quorum: number;
  readonly voters: number;
  /** The voters whose rows are in an active state. */
  readonly voters_active: number;
  readonly health: Health;
  /** The problems, one sentence each. */
  readonly problems: readonly string[];
  /** What does not affect the verdict, such as a setting that cannot act. One sentence each; absent if there is none. */
  readonly notes?: readonly string[];
  readonly alarms: readonly Alarm[];
  /** Only in the view of `default`, which stands for the whole cluster. */
  readonly unavailable_spaces: readonly string[];
  readonly nodes: readonly NodeRow[];
}

export interface Assessment {
  readonly view: ClusterView;
  readonly leader: NodeReport | null;
  /** The status with the most recent membership. */
  readonly authority: NodeReport | null;
  /** How many more voters may fail; negative without a quorum. */
  readonly spare: number;
  /** The problems of the view that are not the state of one node. */
  readonly clusterProblems: readonly string[];
}

/** A follower that lags by at most this many entries counts as up to date: the entries are in flight. */
const lagMax = 10;

/** A running follower responds to the leader at least twice in this time, with the default heartbeat. Milliseconds. */
export const contactMsMax = 400;

export function clusterView(survey: Survey, space?: string): ClusterView {
  return assessHealth(survey, space).view;
}

export function assessHealth({ reports, silent }: Survey, space = "default"): Assessment {
  const reportedAlarms = reports.flatMap(({ health }) => health?.alarms ?? []);
  const alarms = [...new Map(reportedAlarms.map((alarm) => [`${alarm.node} ${alarm.kind}`, alarm])).values()];
  const hosts = reports.filter(({ role }) => role !== "none");
  const serving = hosts.filter(({ node_id }) => !isStopped(node_id, alarms));
  const leader = leaderOf(serving);
  // If no host responds, the other nodes still know which nodes host the space.
  const authority = leader ?? newestOf(serving) ?? newestOf(hosts) ?? newestOf(reports);
  const members = authority?.members ?? { voters: [], outgoing: [], learners: [] };
  const nodes = authority === null ? [] : rowsOf({ authority, leader, reports, alarms });
  const active = activeIn(nodes);
  const spare = spareVoters(members, active);
  const unavailable = (authority?.group ?? 0) === 0 ? unavailableIn(leader === null ? serving : [leader]) : [];
  const conflicts = conflictsOf(hosts);
  const causes = [
    ...conflicts,
    ...disagreementsOf(hosts),
    ...alarms.map(({ kind, message }) => `alarm ${kind}: ${message}`),
  ];
  const effects = unavailable.length === 0 ? [] : [unavailableText(unavailable)];
  const problems = [...causes, ...nodes.flatMap((node) => problemOf(node, silent) ?? []), ...effects];
  const notes = statusNotes(reports, space);
  const verdict = (): Health => {
    if (authority === null) return "unreachable";
    if (conflicts.length > 0) return "conflict";
    if (spare < 0) return "no_quorum";
    if (leader === null) return "no_leader";
    if (alarms.some((alarm) => blocksSpace(alarm, memberIds(members)))) return "read_only";
    return problems.length === 0 ? "healthy" : "degraded";
  };
  const view = {
    cluster: authority?.cluster ?? null,
    cluster_id: authority?.cluster_id ?? null,
    space,
    term: authority?.term ?? 0,
    leader: leader?.node_id ?? null,
    quorum: Math.floor(members.voters.length / 2) + 1,
    voters: members.voters.length,
    voters_active: members.voters.filter((id) => active.includes(id)).length,
    health: verdict(),
    problems,
    ...(notes.length > 0 && { notes }),
    alarms,
    unavailable_spaces: unavailable,
    nodes,
  };
  return { view, leader, authority, spare, clusterProblems: [...causes, ...effects] };
}

/**
 * The verdict as a sentence without a full stop. It names a space other than `default`, whose health can differ from that
 * of the cluster.
 */
export function verdictText({ health, space }: ClusterView): string {
  const subject = space === "default" ? "The cluster" : `The space ${space}`;
  return health === "healthy" ? `${subject} is healthy` : `${subject} is not healthy: ${health.replaceAll("_", " ")}`;
}

/** The leader with the highest term; null if there is none or a majority of its voters is in a later term. */
export function leaderOf(reports: readonly NodeReport[]): NodeReport | null {
  const leader = newestOf(reports.filter(({ role }) => role === "leader"));
  if (leader === null) return null;
  const { voters } = leader.members;
  const votersAhead = reports.filter(({ node_id, term }) => voters.includes(node_id) && term > leader.term);
  return votersAhead.length > voters.length / 2 ? null : leader;
}

/** Whether a majority of the voters of `leader` report it as their leader in its term, itself included. */
export function hasQuorumSupport(leader: NodeReport, reports: readonly NodeReport[]): boolean {
  const { voters } = leader.members;
  const agreeing = reports.filter(
    ({ node_id, term, leader: known }) => voters.includes(node_id) && term === leader.term && known === leader.node_id,
  );
  return agreeing.length > voters.length / 2;
}

type Members = Pick<NodeReport["members"], "voters" | "outgoing" | "learners">;

/** The voters and learners. A voter of both halves of a joint configuration is listed once. */
export function memberIds({ voters, outgoing, learners }: Members): readonly number[] {
  return [...new Set([...voters, ...outgoing, ...learners])];
}

/** How many more voters may fail; negative without a quorum. A joint configuration needs both majorities. */
export function spareVoters({ voters, outgoing }: Members, active: readonly number[]): number {
  const spareCount = (ids: readonly number[]): number =>
    ids.filter((id) => active.includes(id)).length - (Math.floor(ids.length / 2) + 1);
  return Math.min(spareCount(voters), outgoing.length === 0 ? Infinity : spareCount(outgoing));
}

/** How many more voters may fail, from the leader's status alone. Null on any other node. */
export function toleratedFailures(
  status: Pick<NodeReport, "role" | "node_id" | "members" | "peers" | "health">,
): number | null {
  if (status.role !== "leader") return null;
  const peers = status.peers.filter((peer) => isReplicating(peer) && !isStopped(peer.id, status.health?.alarms ?? []));
  const active = [status.node_id, ...peers.map(({ id }) => id)].filter((id) => stallOf(id, [status]) === null);
  return Math.max(0, spareVoters(status.members, active));
}

/** What these nodes know about a stall of the disk of node `id`; null if none of them knows of one. */
export function stallOf(id: number, reports: readonly Pick<NodeReport, "health">[]): StalledDisk | null {
  return reports.flatMap(({ health }) => health?.stalled_disks ?? []).find(({ node }) => node === id) ?? null;
}

/** Why the leader ignores a peer, by its state, as a phrase that follows "node N". Such a peer does not recover by itself. */
export const exclusionTexts: Readonly<Partial<Record<PeerReport["state"], string>>> = {
  reverted: "is excluded from the quorum: its disk lost acknowledged entries",
  refused: "is excluded from the quorum: it was started on the wrong data directory",
  unreadable: "runs a build that is too old to read the log",
};

/** For example `space a has no leader` or `spaces a, b, c, d, e and 3 more have no leader`. */
export function unavailableText(names: readonly string[]): string {
  const nameList = `${names.slice(0, 5).join(", ")}${names.length > 5 ? ` and ${names.length - 5} more` : ""}`;
  return names.length === 1 ? `space ${nameList} has no leader` : `spaces ${nameList} have no leader`;
}

/** What is wrong with a node, as a sentence without a full stop; null if it works or is catching up. */
export function problemOf(node: NodeRow, silent: Survey["silent"]): string | null {
  const { id, state, service } = node;
  if (state === "out_of_service") return `node ${id} is out of service; run proa doctor`;
  if (state === "cut_off") return `node ${id} responds to clients but not to the leader`;
  if (state === "stalled") return `node ${id} cannot store entries: its disk is stalled`;
  if (state === "joining") return `node ${id} does not host the space yet`;
  if (state !== "unreachable" && state !== "replicating") return null;
  const recovered = recoveredText(node, silent);
  if (recovered !== null) return `node ${id} ${recovered}; stop the old nodes, or the two clusters diverge`;
  const { reason, statusError } = silent.find(({ endpoint }) => endpoint === service) ?? {};
  if (statusError) return `node ${id} runs at ${service}, but does not give its status: ${statusError.message}`;
  const contact = state === "replicating" ? "; it still responds to the leader" : "";
  return `node ${id} does not respond at ${service}${reason === undefined ? "" : `: ${reason}`}${contact}`;
}

interface RowSources {
  readonly alarms: readonly Alarm[];
  readonly authority: NodeReport;
  readonly leader: NodeReport | null;
  readonly reports: readonly NodeReport[];
}

function rowsOf({ authority, leader, reports, alarms }: RowSources): readonly NodeRow[] {
  const members = memberIds(authority.members);
  const isDefaultSpace = (authority.group ?? 0) === 0; // other spaces may be hosted by only some nodes
  const peerOf = (id: number): PeerReport | null => leader?.peers.find((peer) => peer.id === id) ?? null;
  const servers = authority.servers.filter(({ id }) => isDefaultSpace || members.includes(id));
  const rows = servers.map(({ id, service }): NodeRow => {
    const report = reports.find(({ node_id }) => node_id === id) ?? null;
    const hosted = report?.role === "none" ? null : report;
    const peer = peerOf(id);
    return {
      id,
      role: hosted?.role ?? null,
      term: hosted?.term ?? null,
      service,
      match: leader?.node_id === id ? leader.last_index : (peer?.match ?? null),
      applied: hosted?.applied_index ?? null,
      lag: peer?.lag ?? null,
      rtt_ms: peer?.rtt_ms ?? null,
      state: isStopped(id, alarms) ? "out_of_service" : stateOf(report, peer, stallOf(id, reports) !== null),
      version: report?.version ?? null,
      ...(report?.scrub?.last && { scrubbed_at: report.scrub.last.ended_at }),
      ...(sparesOf(reports).includes(id) && { spare: true }),
      ...(report?.scrub?.bypasses_cache === false && { scrub_reads_cache: true }),
    };
  });
  if (spareVoters(authority.members, activeIn(rows)) >= 0) return rows;
  // Closed client ports do not stop replication, so they must not pass for a lost quorum.
  return rows.map((row) =>
    row.state === "unreachable" && isInContact(peerOf(row.id)) && stallOf(row.id, reports) === null
      ? { ...row, state: "replicating" }
      : row,
  );
}

function stateOf(report: NodeReport | null, peer: PeerReport | null, isStalled: boolean): NodeState {
  if (peer?.active === true && isExcluded(peer)) return "out_of_service";
  if (report === null) return "unreachable";
  if (report.role === "none") return "joining";
  // A node that cannot store a new term does not respond to the leader either. Only the node itself can tell that from a partition.
  if (peer?.active === false) return stallOf(report.node_id, [report]) === null ? "cut_off" : "stalled";
  if (isStalled) return "stalled";
  if (peer?.state === "snapshot") return "snapshot";
  return report.catching_up === true || peer?.state === "probe" || (peer?.lag ?? 0) > lagMax ? "catching_up" : "ok";
}

function activeIn(rows: readonly NodeRow[]): readonly number[] {
  return rows.filter(({ state }) => activeStates.some((active) => active === state)).map(({ id }) => id);
}

function isStopped(id: number, alarms: readonly Alarm[]): boolean {
  return alarms.some((alarm) => alarm.node === id && stopsNode(alarm));
}

/** Whether the leader ignores the acknowledgements of the peer. */
function isExcluded({ state }: PeerReport): boolean {
  return !["probe", "replicate", "snapshot"].includes(state);
}

/** A new leader lists every peer as active for one election timeout, also a peer that has never responded to it. */
function isReplicating(peer: PeerReport): boolean {
  return peer.active && !isExcluded(peer) && (peer.match > 0 || peer.rtt_ms !== null);
}

function isInContact(peer: PeerReport | null): boolean {
  if (peer === null || !isReplicating(peer)) return false;
  return (peer.silent_ms ?? Infinity) < contactMsMax;
}

/** The spaces that all of these nodes find unavailable. */
function unavailableIn(reports: readonly NodeReport[]): readonly string[] {
  const [first = [], ...others] = reports.flatMap(({ health }) => (health ? [health.unavailable_spaces] : []));
  const sets = others.map((names) => new Set(names));
  return first.filter((name) => sets.every((names) => names.has(name)));
}

function newestOf(reports: readonly NodeReport[]): NodeReport | null {
  return reports.toSorted((a, b) => b.term - a.term || b.applied_index - a.applied_index)[0] ?? null;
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
