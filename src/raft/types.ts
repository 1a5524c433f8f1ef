/** The basic types of the protocol. Indexes and terms are integers below 2^53; 0 means none. */

export type NodeId = number;
export type GroupId = number;
export type Index = number;
export type Term = number;
/** A random number assigned to a data directory at creation, from 1 to 2^53 - 1; 0 means none. */
export type DirectoryNumber = number;
/** Milliseconds on a monotonic clock, unrelated to wall time (rule X1). */
export type Millis = number;

/** An entry's index and term. Two logs that match here match in all earlier entries (§5.3). */
export interface EntryId {
  readonly index: Index;
  readonly term: Term;
}

/**
 * - `noop`: empty, the first entry of each term (rule L1).
 * - `commands`: a sealed batch of client commands; the core never looks inside.
 * - `membership`: a whole {@link Membership}, in force from the moment it is appended (rule M1).
 */
export type EntryKind = "noop" | "commands" | "membership";

/** One slot of the log. The payload is shared by the log, frames, rows and apply, and never written to. */
export interface Entry extends EntryId {
  readonly kind: EntryKind;
  readonly payload: Uint8Array;
  /** {@link entryChecksum} of this entry, computed once by the leader and verified on every read back (rule P12). */
  readonly checksum: number;
}

/** The term and vote. Durable before any message that depends on them is sent (§3.8 of the thesis, rule P1). */
export interface HardState {
  readonly term: Term;
  /** The candidate that this node voted for in `term`. Never cleared inside a term (rule P4). */
  readonly vote: NodeId | null;
}

/**
 * The voters, which form quorums, and the learners, which only receive the log. Each list is strictly ascending.
 *
 * While `outgoing` is not empty, the configuration is joint: every decision needs a majority of `voters` and a majority
 * of `outgoing` (thesis §4.3). Once a joint configuration is committed, the leader automatically proposes the
 * configuration without the outgoing half (rule M5).
 */
export interface Membership {
  /** Empty only on a joining node that has not yet received the log. Such a node waits and never campaigns. */
  readonly voters: readonly NodeId[];
  /** The voters of the old configuration; empty except during a change. */
  readonly outgoing: readonly NodeId[];
  /** Receive the log but never count towards a quorum (rule M7). Disjoint from `voters` and `outgoing`. */
  readonly learners: readonly NodeId[];
  /** Outgoing voters that become learners when the change completes. They vote until then. */
  readonly learnersNext: readonly NodeId[];
  /** Removed ids. They are never reused, because the new node would lack the old one's votes and log (rule P13). */
  readonly retired: readonly NodeId[];
  /** Member addresses, by id. Stored in the log and snapshots for the driver; a member may be missing. */
  readonly servers: readonly Server[];
  /**
   * Directory bindings, by id (rule P13). A member without one has not yet responded as a voter, and may use any
   * directory.
   */
  readonly directories: readonly Binding[];
}

/** A member and the data directory that holds its votes and log. Fixed for as long as it is a member. */
export interface Binding {
  readonly id: NodeId;
  readonly directory: DirectoryNumber;
}

/** The two addresses of a node, each `host:port`. */
export interface Server {
  readonly id: NodeId;
  /** For the other nodes. */
  readonly replicate: string;
  /** For clients. */
  readonly service: string;
}

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** A locally durable snapshot: its last entry and its size. */
export interface SnapshotInfo extends EntryId {
  /** The configuration at `index` (rule M12). */
  readonly membership: Membership;
  readonly bytes: number;
}

/** What a log must reach to have everything that a node may have forgotten. See src/raft/commit_floor.ts. */
export interface CommitFloor {
  /** With `term`, the earliest entry with which such a log can end. Logs are compared as in an election (§5.4.1). */
  readonly index: Index;
  /** Infinity if the floor is unknown until a leader is heard. */
  readonly term: Term;
  /** The voter that was in every quorum of this node: the other one of two, or this node as the only voter. */
  readonly partner: NodeId | null;
  /** The last entry that the node is known to have stored, for the operator; 0 if that is unknown. */
  readonly lostIndex: Index;
  /**
   * Set once the operator has accepted the loss. `index` and `term` are then the end of the newest log that the node has
   * found, and the floor lasts until its own log has an entry of this term or a later one. See src/raft/log_comparison.ts.
   */
  readonly epoch?: Term;
}

/** The state that storage recovered when it was opened. */
export interface Restored {
  readonly hardState: HardState;
  /** The configuration at `compacted`. */
  readonly membership: Membership;
  /** The `membership` entries of the log, in order. */
  readonly memberships: readonly Entry[];
  /** How many times this data directory was opened, including now. Identifies the node's incarnation (rule L11). */
  readonly boot: number;
  /** The last entry that compaction removed: index 0 and term 0 as long as the log starts at 1. */
  readonly compacted: EntryId;
  /** The last entry of the snapshot to recover from, at or after `compacted`; index 0 and term 0 if there is none. */
  readonly snapshot: EntryId;
  /** The terms of the log as runs, ascending: from `index` on, entries are of `term`. Empty for an empty log. */
  readonly termRuns: readonly EntryId[];
  readonly lastIndex: Index;
  /** The newest log entry recorded as committed; omitted if there is no valid commit marker. */
  readonly committed?: EntryId;
  /** Set if the node may have forgotten entries or votes. */
  readonly floor?: CommitFloor;
  /** Set if the node must skip the terms below this one, because it may have forgotten its votes in them. */
  readonly termMin?: Term;
  /** Set if the note of the group names no partner, although the log may have one. */
  readonly lacksPartner?: true;
}

/** Reads entries that are durable. Synchronous: the core never awaits. */
export interface LogReader {
  /**
   * The entries from `from` to `to` inclusive. Stops early once the payloads exceed `bytesMax`, or before a
   * corrupt entry. The result is empty only if that entry is the first. A log that cannot be repaired throws instead,
   * which stops the process. The caller owns the payloads.
   */
  entries(range: { readonly from: Index; readonly to: Index; readonly bytesMax: number }): readonly Entry[];
  /**
   * The same for a leader of `term`, whose log only grows. Returns null while payloads are loaded in the background. The
   * driver polls the core again when they have arrived.
   */
  entriesToSend?(range: Parameters<LogReader["entries"]>[0], term: Term): readonly Entry[] | null;
}
