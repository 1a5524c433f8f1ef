/** What a node says about itself, as `GET /v1/status` answers it. Field names are a contract. */
import { assert } from "../lib/assert.ts";
import type { Machine } from "./machine.ts";
import type { GroupId, Millis, NodeId, RaftState, Role, Server } from "../raft/mod.ts";
import type { TransportCounters } from "../transport/mod.ts";
import type { ReplicaConfig } from "./config.ts";
import type { GroupMetrics } from "./group_metrics.ts";

const termsShown = 8;

export interface ReplicaStatus {
  /** 32 hexadecimal digits. */
  readonly cluster_id: string;
  readonly cluster: string;
  readonly node_id: NodeId;
  /** How often this data directory was opened. */
  readonly boot: number;
  readonly version: string;
  readonly pid: number;
  readonly uptime_ms: number;
  readonly group: number;
  readonly role: Role;
  readonly term: number;
  readonly vote: NodeId | null;
  readonly leader: NodeId | null;
  readonly commit_index: number;
  readonly applied_index: number;
  readonly first_index: number;
  readonly last_index: number;
  /** Where the last terms of the log begin: eight at most, none in an empty log. */
  readonly terms: readonly { readonly index: number; readonly term: number }[];
  readonly snapshot_index: number;
  readonly revision: number;
  readonly members: {
    readonly voters: readonly NodeId[];
    readonly outgoing: readonly NodeId[];
    readonly learners: readonly NodeId[];
    /** Outgoing voters that become learners at the end of the change. */
    readonly learners_next: readonly NodeId[];
    /** Ids that have left for good. */
    readonly retired: readonly NodeId[];
  };
  /** Whether this node has left the cluster for good, as far as it knows. */
  readonly removed: boolean;
  /** Which entry of the leader this node cannot take, and why: a newer proa has made it. Null if there is none. */
  readonly unreadable: string | null;
  /** Whether the replicate port believes everybody who reaches it from another machine: see docs/operating/transports.md. */
  readonly accepts_strangers: boolean;
  readonly servers: readonly Server[];
  /** On the leader: how far each other node has come. Empty elsewhere. */
  readonly peers: readonly PeerStatus[];
  /** What this node has done since it started. */
  readonly load: LoadStatus;
  readonly transport: { readonly kind: string; readonly key: string | null } & Readonly<TransportCounters>;
}

export interface LoadStatus {
  /** Queries served. */
  readonly reads: number;
  /**
   * Entries that it committed as the leader, by the time from the proposal until a majority had them on disk: how many took up to
   * 0.125 ms, 0.25 ms and so on, each bound twice the one before, up to 8,192 ms; and last, how many there are.
   */
  readonly commits: readonly number[];
}

export interface PeerStatus {
  readonly id: NodeId;
  readonly match: number;
  readonly next: number;
  /** Entries that the leader has and the peer is not known to store. */
  readonly lag: number;
  /** Milliseconds of the latest heartbeat round trip; null before the first. */
  readonly rtt_ms: number | null;
  /**
   * `reverted`: its disk lost what it had acknowledged; `refused`: it speaks from another data directory than the one that
   * it is known by: in neither is it counted any more. `unreadable`: it runs a program that is too old for the next entry.
   */
  readonly state: "probe" | "replicate" | "snapshot" | "reverted" | "refused" | "unreadable";
  /** Whether it answered within the last election timeout. */
  readonly active: boolean;
}

/** The sources of a status. */
export interface StatusSources {
  readonly options: ReplicaConfig;
  readonly group: GroupId;
  readonly boot: number;
  readonly uptimeMs: Millis;
  readonly now: Millis;
  readonly raft: Readonly<RaftState>;
  readonly machine: Machine;
  readonly servers: readonly Server[];
  readonly counters: Readonly<TransportCounters>;
  readonly counted: Pick<GroupMetrics, "reads" | "commits">;
}

/** Builds the part of the status that does not depend on the kind of machine. */
export function replicaStatus(node: StatusSources): ReplicaStatus {
  const { options, raft, machine, counted } = node;
  const { log, membership } = raft;
  return {
    cluster_id: options.clusterId,
    cluster: options.cluster,
    node_id: options.id,
    boot: node.boot,
    version: options.version,
    pid: options.pid,
    uptime_ms: Math.round(node.uptimeMs),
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
    unreadable: raft.unreadable === null ? null : `entry ${raft.unreadable.index}: ${raft.unreadable.reason}`,
    accepts_strangers: options.acceptsStrangers?.() ?? false,
    servers: node.servers,
    peers: peers(raft, node.now),
    load: { reads: counted.reads, commits: counted.commits.cumulative() },
    transport: { kind: options.transportKind, key: options.clusterKey, ...node.counters },
  };
}

function peers(raft: Readonly<RaftState>, now: Millis): readonly PeerStatus[] {
  const { role, log, silenceMs, rests } = raft;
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
      active: rests ? !progress.isLost : now - progress.contactAt < silenceMs,
    };
  });
}

function stateOf({
  isRefused,
  hasReverted,
  cannotRead,
  state,
}: {
  readonly isRefused: boolean;
  readonly hasReverted: boolean;
  readonly cannotRead: boolean;
  readonly state: PeerStatus["state"];
}): PeerStatus["state"] {
  if (isRefused) return "refused";
  if (hasReverted) return "reverted";
  return cannotRead ? "unreadable" : state;
}
