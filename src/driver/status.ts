/** Builds the status of a node from the state of the driver. */
import { assert } from "../lib/assert.ts";
import type { ReplicatedMachine } from "./state_machine.ts";
import type { GroupId, Millis, RaftState, Server } from "../raft/mod.ts";
import type { TransportCounters } from "../transport/mod.ts";
import type { ReplicaConfig } from "./config.ts";
import type { GroupMetrics } from "./group_metrics.ts";
import { refillWaitOf } from "./refill.ts";
import type { Json } from "../api/types.ts";

const termsShown = 8;

/** The part of the response of `GET /api/status` that does not depend on the kind of state machine. */
export interface ReplicaStatus extends Omit<Json<"status">, StoreField | "role" | "transport"> {
  readonly role: Exclude<Json<"status">["role"], "none">;
  readonly revision: number;
  readonly transport: { readonly kind: string; readonly key: string | null } & Readonly<TransportCounters>;
}

type StoreField =
  | "revision"
  | "key_count"
  | "state_hash"
  | "policy_revision"
  | "catching_up"
  | "health"
  | "level"
  | "etcd";

export type PeerStatus = Json<"status">["peers"][number];

/** The sources of a status. */
export interface StatusSources {
  readonly options: ReplicaConfig;
  readonly group: GroupId;
  readonly boot: number;
  readonly startedAt: Millis;
  /** `raft.now` is the time of the last tick or message, which can be a heartbeat ago. */
  readonly now: Millis;
  readonly raft: Readonly<RaftState>;
  readonly machine: ReplicatedMachine;
  readonly servers: readonly Server[];
  readonly counters: Readonly<TransportCounters>;
  readonly counted: Pick<GroupMetrics, "reads" | "commits">;
}

/** Builds the part of the status that does not depend on the kind of machine. */
export function replicaStatus(node: StatusSources): ReplicaStatus {
  const { options, raft, machine, counted } = node;
  const { log, membership } = raft;
  const wait = refillWaitOf(raft);
  const unlisted =
    (wait && options.knownPeers?.())?.filter(({ id }) => !node.servers.some((server) => server.id === id)) ?? [];
  const refill = wait && { ...wait, ...(unlisted.length > 0 && { unlisted_servers: unlisted }) };
  return {
    cluster_id: options.clusterId,
    cluster: options.cluster,
    node_id: options.id,
    boot: node.boot,
    version: options.version,
    pid: options.pid,
    uptime_ms: Math.round(node.now - node.startedAt),
    group: node.group,
    role: raft.role.kind,
    term: raft.term,
    vote: raft.vote,
    leader: raft.leader,
    commit_index: log.commitIndex,
    applied_index: machine.appliedIndex,
    first_index: log.firstIndex,
    last_index: log.lastIndex,
    terms: log.newestTerms(termsShown),
    snapshot_index: raft.snapshot?.index ?? 0,
    revision: machine.revision,
    members: {
      voters: membership.voters,
      outgoing: membership.outgoing,
      learners: membership.learners,
      learners_next: membership.learnersNext,
      retired: membership.retired,
    },
    removed: raft.isRemoved,
    ...(refill !== null && { refill }),
    unreadable: raft.unreadable === null ? null : `entry ${raft.unreadable.index}: ${raft.unreadable.reason}`,
    accepts_strangers: options.acceptsUnauthenticatedPeers?.() ?? false,
    servers: node.servers,
    peers: peers(node),
    load: { reads: counted.reads, commits: counted.commits.cumulative() },
    transport: { kind: options.transportKind, key: options.clusterKey, ...node.counters },
  };
}

function peers({ raft, now }: StatusSources): readonly PeerStatus[] {
  const { role, log } = raft;
  if (role.kind !== "leader") return [];
  return [...role.progress].map(([id, progress]) => {
    assert(progress.matchIndex <= log.lastIndex, "a follower matches beyond the leader's log");
    return {
      id,
      match: progress.matchIndex,
      next: progress.nextIndex,
      lag: log.lastIndex - progress.matchIndex,
      rtt_ms: progress.rttMs === null ? null : Math.round(progress.rttMs * 100) / 100,
      state: stateOf(progress),
      active: !progress.isLost,
      silent_ms: raft.quiescent ? null : Math.max(0, Math.round(now - progress.contactAt)),
    };
  });
}

function stateOf({
  isDirectoryRejected,
  hasReverted,
  cannotRead,
  state,
}: {
  readonly isDirectoryRejected: boolean;
  readonly hasReverted: boolean;
  readonly cannotRead: boolean;
  readonly state: PeerStatus["state"];
}): PeerStatus["state"] {
  if (isDirectoryRejected) return "refused";
  if (hasReverted) return "reverted";
  return cannotRead ? "unreadable" : state;
}
