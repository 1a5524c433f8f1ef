/** A node's status, as returned by `GET /v1/status`. Field names are part of the public API. */
import { assert } from "../lib/assert.ts";
import type { Machine } from "./state_machine.ts";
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
  /** How many times this data directory was opened. */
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
  /** The first entries of the log's last terms: at most eight, and none for an empty log. */
  readonly terms: readonly { readonly index: number; readonly term: number }[];
  readonly snapshot_index: number;
  readonly revision: number;
  readonly members: {
    readonly voters: readonly NodeId[];
    readonly outgoing: readonly NodeId[];
    readonly learners: readonly NodeId[];
    /** Outgoing voters that become learners at the end of the change. */
    readonly learners_next: readonly NodeId[];
    /** Permanently removed ids. */
    readonly retired: readonly NodeId[];
  };
  /** Whether this node knows that it was permanently removed. */
  readonly removed: boolean;
  /** The leader's entry that this node cannot read because a newer proa wrote it, with the reason; otherwise null. */
  readonly unreadable: string | null;
  /** Whether the replicate port accepts unauthenticated peers from other hosts. See docs/operating/transports.md. */
  readonly accepts_strangers: boolean;
  readonly servers: readonly Server[];
  /** The replication progress of each peer; empty unless this node is leader. */
  readonly peers: readonly PeerStatus[];
  /** Counters since this node started. */
  readonly load: LoadStatus;
  readonly transport: { readonly kind: string; readonly key: string | null } & Readonly<TransportCounters>;
}

export interface LoadStatus {
  /** Queries served. */
  readonly reads: number;
  /**
   * A cumulative histogram of commit latency on the leader, from proposal until a majority has the entry on disk. The
   * bounds are 0.125 ms, 0.25 ms and so on, doubling up to 8,192 ms. The last element is the total count.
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
   * `reverted`: the peer lost acknowledged entries. `refused`: it uses a data directory other than its bound one. In
   * both cases it no longer counts. `unreadable`: its version is too old for the next entry.
   */
  readonly state: "probe" | "replicate" | "snapshot" | "reverted" | "refused" | "unreadable";
  /** False from the heartbeat at which the peer has been silent for the silence timeout, until it responds. */
  readonly active: boolean;
}

/** The sources of a status. */
export interface StatusSources {
  readonly options: ReplicaConfig;
  readonly group: GroupId;
  readonly boot: number;
  readonly uptimeMs: Millis;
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
    accepts_strangers: options.acceptsUnauthenticatedPeers?.() ?? false,
    servers: node.servers,
    peers: peers(raft),
    load: { reads: counted.reads, commits: counted.commits.cumulative() },
    transport: { kind: options.transportKind, key: options.clusterKey, ...node.counters },
  };
}

function peers(raft: Readonly<RaftState>): readonly PeerStatus[] {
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
