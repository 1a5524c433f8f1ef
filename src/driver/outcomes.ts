/** The outcomes of requests to a node. They are values rather than errors, because none is exceptional. */
import type { ProaError } from "../lib/errors.ts";
import type { Index, NodeId } from "../raft/mod.ts";

/** Why a node rejected a request before it could take effect. */
export type RejectionReason =
  /** Another node leads; `leader` names it. */
  | "notLeader"
  /** No leader is known. */
  | "noLeader"
  /** A leadership transfer is in progress. */
  | "transferring"
  /** A limit on memory or pending requests was reached. */
  | "overloaded"
  /** This node is shutting down. */
  | "stopping"
  /** This node was permanently removed from the cluster. */
  | "removed";

export interface Rejection {
  readonly kind: "notApplied";
  readonly reason: RejectionReason;
  readonly leader: NodeId | null;
  /** Set on an `overloaded` read whose response exceeded the size limit. Retrying it unchanged cannot help. */
  readonly isTooLarge?: true;
  /** Set on an `overloaded` write that failed its own check. Retrying it unchanged cannot help. */
  readonly error?: ProaError;
}

/** The three outcomes of a write (rule C2). */
export type WriteOutcome =
  /** Committed and applied. `results` holds one encoded result for each command and is valid only during the call. */
  | { readonly kind: "applied"; readonly results: Uint8Array; readonly index: Index }
  | Rejection
  /** The leader appended the write but lost leadership before committing it. It may or may not commit. */
  | { readonly kind: "unknown"; readonly reason: "leadershipLost" | "stopping" };

/** The outcomes of a read. `responses` holds one encoded response per query and is valid only during the call. */
export type ReadOutcome =
  | { readonly kind: "answered"; readonly responses: Uint8Array; readonly appliedIndex: Index }
  | Rejection;

/** The outcomes of a leadership transfer. */
export type TransferOutcome =
  | { readonly kind: "transferred"; readonly leader: NodeId; readonly term: number }
  | { readonly kind: "refused"; readonly reason: "alreadyLeader" | "unknownNode" | "learner" | "transferring" }
  | { readonly kind: "timedOut"; readonly leader: NodeId | null }
  | Rejection;
