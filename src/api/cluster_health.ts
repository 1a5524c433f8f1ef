/**
 * The health model: one verdict for a space from the statuses of its nodes. `proa cluster status`, `proa doctor`, the
 * dashboard and the metrics all use it.
 */
import { type Alarm, blocksSpace, stopsNode } from "../lib/alarms.ts";
import type { NodeReport } from "./node_status.ts";

/**
 * Reads and writes succeed if the verdict is `healthy` or `degraded`. With `read_only`, reads and deletes succeed.
 * With any other verdict, only stale reads can succeed.
 */
export type HealthState = "healthy" | "degraded" | "read_only" | "no_leader" | "no_quorum" | "unreachable";

/** The fields of a status that the model reads. */
export type ObservedStatus = Pick<
  NodeReport,
  "node_id" | "group" | "role" | "term" | "applied_index" | "members" | "peers" | "health"
>;

export interface HealthAssessment<Status> {
  readonly verdict: HealthState;
  readonly leader: Status | null;
  /** The status with the most recent membership. */
  readonly authority: Status | null;
  /** The voters that replicate from the leader or, if there is no leader, that respond. */
  readonly activeVoters: readonly number[];
  readonly alarms: readonly Alarm[];
  /** Only in the assessment of `default`, which stands for the whole cluster. */
  readonly unavailableSpaces: readonly string[];
}

export function assessHealth<Status extends ObservedStatus>(statuses: readonly Status[]): HealthAssessment<Status> {
  const reportedAlarms = statuses.flatMap(({ health }) => health?.alarms ?? []);
  const alarms = [...new Map(reportedAlarms.map((alarm) => [`${alarm.node} ${alarm.kind}`, alarm])).values()];
  const isStopped = (id: number): boolean => alarms.some((alarm) => alarm.node === id && stopsNode(alarm));
  const hosts = statuses.filter(({ role }) => role !== "none");
  const serving = hosts.filter(({ node_id }) => !isStopped(node_id));
  const leader = leaderOf(serving);
  // If no host responds, the other nodes still know which nodes host the space.
  const authority = leader ?? newestOf(serving) ?? newestOf(hosts) ?? newestOf(statuses);
  if (authority === null)
    return { verdict: "unreachable", leader, authority, activeVoters: [], alarms, unavailableSpaces: [] };
  const responding = serving.map(({ node_id }) => node_id);
  const active = leader === null ? responding : replicatingNodes(leader).filter((id) => !isStopped(id));
  const { voters, outgoing, learners } = authority.members;
  const members = [...voters, ...outgoing, ...learners];
  const unavailableSpaces = (authority.group ?? 0) === 0 ? unavailableIn(leader === null ? serving : [leader]) : [];
  const healthStateOf = (): HealthState => {
    if (spareVoters(authority.members, active) < 0) return "no_quorum";
    if (leader === null) return "no_leader";
    if (alarms.some((alarm) => blocksSpace(alarm, members))) return "read_only";
    const isComplete = members.every((id) => active.includes(id) && responding.includes(id));
    return isComplete && alarms.length === 0 && unavailableSpaces.length === 0 ? "healthy" : "degraded";
  };
  const activeVoters = voters.filter((id) => active.includes(id));
  return { verdict: healthStateOf(), leader, authority, activeVoters, alarms, unavailableSpaces };
}

/** The leader with the highest term; null if there is none or a majority of its voters is in a later term. */
export function leaderOf<Status extends ObservedStatus>(statuses: readonly Status[]): Status | null {
  const leader = newestOf(statuses.filter(({ role }) => role === "leader"));
  if (leader === null) return null;
  const { voters } = leader.members;
  const votersAhead = statuses.filter(({ node_id, term }) => voters.includes(node_id) && term > leader.term);
  return votersAhead.length > voters.length / 2 ? null : leader;
}

/** The leader and the peers that can acknowledge its entries. */
export function replicatingNodes({ node_id, peers }: Pick<ObservedStatus, "node_id" | "peers">): readonly number[] {
  const activePeers = peers.filter(({ active, state }) => active && ["probe", "replicate", "snapshot"].includes(state));
  return [node_id, ...activePeers.map(({ id }) => id)];
}

/** How many more voters may fail; negative without a quorum. A joint configuration needs both majorities. */
export function spareVoters({ voters, outgoing }: ObservedStatus["members"], active: readonly number[]): number {
  const spareCount = (ids: readonly number[]): number =>
    ids.filter((id) => active.includes(id)).length - (Math.floor(ids.length / 2) + 1);
  return Math.min(spareCount(voters), outgoing.length === 0 ? Infinity : spareCount(outgoing));
}

/** For example `space a has no leader` or `spaces a, b, c, d, e and 3 more have no leader`. */
export function unavailableText(names: readonly string[]): string {
  const nameList = `${names.slice(0, 5).join(", ")}${names.length > 5 ? ` and ${names.length - 5} more` : ""}`;
  return names.length === 1 ? `space ${nameList} has no leader` : `spaces ${nameList} have no leader`;
}

/** The spaces that all of these nodes find unavailable. */
function unavailableIn(statuses: readonly ObservedStatus[]): readonly string[] {
  const [first = [], ...others] = statuses.flatMap(({ health }) => (health ? [health.unavailable_spaces] : []));
  return first.filter((name) => others.every((names) => names.includes(name)));
}

function newestOf<Status extends ObservedStatus>(statuses: readonly Status[]): Status | null {
  return statuses.toSorted((a, b) => b.term - a.term || b.applied_index - a.applied_index)[0] ?? null;
}
