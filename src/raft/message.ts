/**
 * Messages between nodes: one variant for each RPC of the paper and each response, and no local messages. Any message
 * may be lost, duplicated, delayed or reordered; nothing here relies on transport guarantees.
 */
import type { DirectoryNumber, Entry, EntryId, GroupId, Index, Membership, NodeId, Term } from "./types.ts";

interface Envelope {
  readonly group: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  /** The sender's current term, except that pre-votes carry the term in which the sender would campaign. */
  readonly term: Term;
  /** The data directory that stores the sender's votes and log (rule P13). */
  readonly directory: DirectoryNumber;
}

/** Asks whether an election could be won, and changes nothing at the receiver (thesis §9.6, rule E3). */
export interface RequestPreVote extends Envelope {
  readonly kind: "RequestPreVote";
  readonly lastLog: EntryId;
}

/** `term` is the campaign's if granted. Otherwise it is the voter's, so a lagging candidate learns it (rule E4). */
export interface RequestPreVoteResponse extends Envelope {
  readonly kind: "RequestPreVoteResponse";
  readonly granted: boolean;
  /** The term in the request, which identifies the campaign. */
  readonly campaignTerm: Term;
}

/** §5.2. */
export interface RequestVote extends Envelope {
  readonly kind: "RequestVote";
  readonly lastLog: EntryId;
  /** Set by a candidate that received TimeoutNow: voters respond even if they have a live leader (rule T2). */
  readonly transfer: boolean;
}

/** Sent only after the vote is on disk, even if it is a rejection (rule P1). */
export interface RequestVoteResponse extends Envelope {
  readonly kind: "RequestVoteResponse";
  readonly granted: boolean;
}

/** §5.3. `entries` follow `previous` without a gap, and are empty in a probe or a commit index update. */
export interface AppendEntries extends Envelope {
  readonly kind: "AppendEntries";
  readonly previous: EntryId;
  readonly entries: readonly Entry[];
  readonly commitIndex: Index;
  /**
   * Never sent. The receiving driver sets it to the reason why it cut `entries` short: the next entry was written by a
   * newer version and must not enter the log of a node that cannot apply it (rule X4).
   */
  readonly unreadable?: string;
  /**
   * Identifies the leader's progress state for this receiver. Responses echo it and count only in that session (rule
   * L11).
   */
  readonly session: number;
}

/**
 * Reports the state of the receiver's log rather than the result of a particular request, so that duplication and
 * reordering are harmless (rule L7).
 */
export interface AppendEntriesResponse extends Envelope {
  readonly kind: "AppendEntriesResponse";
  readonly session: number;
  /** The incarnation of the receiver (rule L11). */
  readonly boot: number;
  readonly outcome: AppendOutcome;
}

export type AppendOutcome =
  /** The log agrees with the leader's up to `matchIndex`, on disk. */
  | { readonly kind: "accepted"; readonly matchIndex: Index }
  /** Like `accepted`, but the receiver cannot read the next entry until it is upgraded. */
  | { readonly kind: "unreadable"; readonly matchIndex: Index }
  /**
   * The receiver has no entry at `previousIndex` with the leader's term. `hint` is its last entry that may still match;
   * the leader skips everything in between (rule L9).
   */
  | { readonly kind: "rejected"; readonly previousIndex: Index; readonly hint: EntryId };

/**
 * One chunk of a snapshot, for a follower that needs compacted entries (thesis §5.1, figure 5.3). Term, session and
 * snapshot together identify a transfer. Each transfer starts at offset 0 (rule S5).
 */
export interface InstallSnapshot extends Envelope {
  readonly kind: "InstallSnapshot";
  readonly session: number;
  /** The last entry that the snapshot covers. */
  readonly snapshot: EntryId;
  /** The configuration at that entry (rule M12). */
  readonly membership: Membership;
  /** The total size of the snapshot data. */
  readonly bytes: number;
  /** The offset of `chunk` in the snapshot data. */
  readonly offset: number;
  /** Never empty. The last chunk ends at `bytes`. */
  readonly chunk: Uint8Array;
}

/**
 * Reports a transfer's progress. Completion is reported by an {@link AppendEntriesResponse}, because only the state of
 * the log matters.
 */
export interface InstallSnapshotResponse extends Envelope {
  readonly kind: "InstallSnapshotResponse";
  readonly session: number;
  readonly boot: number;
  /** The snapshot's index. */
  readonly index: Index;
  /** The number of contiguous bytes received; null if the receiver has none and is waiting for the first chunk. */
  readonly received: number | null;
}

/** Keeps followers from campaigning, and confirms leadership for pending reads. */
export interface Heartbeat extends Envelope {
  readonly kind: "Heartbeat";
  /** Never above what the receiver is known to store (rule L3). */
  readonly commitIndex: Index;
  /** Unique to each round, so that an older acknowledgement cannot confirm a read (rule R2). */
  readonly round: number;
  readonly session: number;
  /** For how many whole milliseconds the receiver must not vote (rule R4). */
  readonly leaseMs: number;
  /** Whether the leader proposes to quiesce; it stops sending once all agree. Only for spaces other than `default`. */
  readonly quiescent?: boolean;
}

export interface HeartbeatResponse extends Envelope {
  readonly kind: "HeartbeatResponse";
  /** Whether the sender is now quiescent. */
  readonly quiescent?: boolean;
  /** Whether the sender is corrupt and needs a snapshot. Excludes `quiescent`. Only at feature level 7 and above. */
  readonly needsRepair?: boolean;
  /** The last entry that the sender has committed by counting, if the heartbeat's commit index is lower (rule R10). */
  readonly countedIndex?: Index;
  readonly round: number;
  readonly session: number;
  readonly boot: number;
}

/** A follower asks the leader for an index at which its own reads are linearizable (thesis §6.4, rule R3). */
export interface ReadIndex extends Envelope {
  readonly kind: "ReadIndex";
  /** Numbers the requests of one incarnation; echoed. A repeated request keeps its number. */
  readonly request: number;
  readonly boot: number;
  /** Whether the leader may respond from its lease, if it has one. */
  readonly lease: boolean;
  /** Set by a node with an unknown floor. It may have forgotten a vote, so its request confirms no leader (rule P18). */
  readonly forFloor?: boolean;
}

/** Answers the given request and all earlier ones. A lease-based response answers only those that allow a lease. */
export interface ReadIndexResponse extends Envelope {
  readonly kind: "ReadIndexResponse";
  readonly request: number;
  readonly boot: number;
  readonly index: Index;
  /** Whether the index is based on the leader's lease, and so is valid only for lease reads. */
  readonly lease: boolean;
  /** Echoed. Such a response answers no other request. */
  readonly forFloor?: boolean;
  /** Set if the leader does not know yet whether `index` is committed (rule R10). Only at feature level 10 and above. */
  readonly isPending?: boolean;
}

/**
 * The leader's disk has its log up to `index`, and the leader and the receiver are a quorum for those entries (rule L16).
 * Only at feature level 10 and above.
 */
export interface LeaderStored extends Envelope {
  readonly kind: "LeaderStored";
  readonly index: Index;
  /** The incarnation and the directory of the receiver that the leader counts. */
  readonly boot: number;
  readonly counted: DirectoryNumber;
}

/** Tells a follower where its forwarded writes are in an entry of this term. The receiving core ignores it. */
export interface Placement extends Envelope {
  readonly kind: "Placement";
  readonly payload: Uint8Array;
}

/** Tells the receiver to campaign at once; valid only from the leader of exactly this term (thesis §3.10, rule T2). */
export interface TimeoutNow extends Envelope {
  readonly kind: "TimeoutNow";
}

/**
 * The response to a request from a removed node, which may never learn of its removal from its own log (rule M11). The
 * term is ignored.
 */
export interface Removed extends Envelope {
  readonly kind: "Removed";
}

/**
 * The response to a member whose data directory differs from its committed binding. That member has lost its votes and
 * acknowledged entries, so it does not count (rule P13). The term is ignored.
 */
export interface DirectoryRefused extends Envelope {
  readonly kind: "DirectoryRefused";
  /** The rejected directory, so that a receiver now on another directory can ignore a stale message. */
  readonly refused: DirectoryNumber;
}

/** Sent by a node whose loss was accepted, in any term (rule P19). Only at feature level 10 and above. */
export interface RequestLogEnd extends Envelope {
  readonly kind: "RequestLogEnd";
  /** Whether the receiver has the newest log, and so may campaign even as a learner. */
  readonly invites: boolean;
}

/** The response to {@link RequestLogEnd}. */
export interface LogEnd extends Envelope {
  readonly kind: "LogEnd";
  readonly lastLog: EntryId;
}

/**
 * A node-level heartbeat that covers all of the node's quiescent groups. Exchanged between drivers; it has no group and
 * no term. Sent only if there are spaces other than `default`.
 */
export interface Pulse extends Envelope {
  readonly kind: "Pulse";
  /** The incarnation of the sender. */
  readonly boot: number;
}

/** Carries alarms and state hashes between the health monitors of two nodes. The core ignores it. */
export interface HealthReport extends Envelope {
  readonly kind: "HealthReport";
  readonly payload: Uint8Array;
}

/**
 * Forwards commands from a replica of `proa/raft` to its leader. From feature level 10 on, a node of the store sends the
 * holders of its spaces to the leader of `default` in it. The core ignores it.
 */
export interface Propose extends Envelope {
  readonly kind: "Propose";
  readonly payload: Uint8Array;
}

/** Requests or supplies the copy of one corrupt value or entry. The core ignores it. Only at feature level 8 and above. */
export interface Copy extends Envelope {
  readonly kind: "Copy";
  readonly payload: Uint8Array;
}

export type Message =
  | Copy
  | Propose
  | HealthReport
  | RequestPreVote
  | RequestPreVoteResponse
  | RequestVote
  | RequestVoteResponse
  | AppendEntries
  | AppendEntriesResponse
  | InstallSnapshot
  | InstallSnapshotResponse
  | Heartbeat
  | HeartbeatResponse
  | ReadIndex
  | ReadIndexResponse
  | LeaderStored
  | Placement
  | TimeoutNow
  | Removed
  | DirectoryRefused
  | RequestLogEnd
  | LogEnd
  | Pulse;

export type MessageKind = Message["kind"];

/** Whether only a leader that has the receiver in its configuration sends this kind of message. */
export function isFromLeader({ kind }: Message): boolean {
  return kind === "AppendEntries" || kind === "InstallSnapshot" || kind === "Heartbeat";
}
