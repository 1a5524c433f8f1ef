/** The public types of `proa/raft`: an application's state machine and the outcomes of its commands. */

/** Replicated state. All methods are synchronous. A new instance must always start from the same initial state. */
export interface StateMachine<
  Command = unknown,
  Result = unknown,
  Query = unknown,
  QueryResult = unknown,
  State = unknown,
> {
  /**
   * Executes a committed command. The result and the new state must depend only on the arguments and the old state.
   * Throw {@link RejectedError}, before changing anything, to reject the command. Any other exception stops the replica.
   * So does a result that the codec cannot encode: on the proposing replica, on each replica with `onApplied`, and with
   * a request id on every replica.
   */
  apply(command: Command, context: ApplyContext): Result;
  /** Reads the state without changing it. An exception fails only this read. */
  query(query: Query): QueryResult;
  /**
   * Returns the whole state, either as one value or as an iterator of parts. No command is applied during iteration,
   * unless {@link stableSnapshots} is set.
   */
  snapshot(): State;
  /**
   * Declares that an iterator from {@link snapshot} is not affected by later commands once it has returned its first part.
   * Commands are then applied while it is read, and several may be open at a time.
   */
  readonly stableSnapshots?: boolean;
  /** Replaces the whole state with what {@link snapshot} returned, possibly on another replica. */
  restore(state: State): void;
  /** Runs on the proposing replica, whose state may be stale. Throwing or returning false keeps the command out of the log. */
  validate?(command: Command): unknown;
  /** Releases resources when the replica stops. */
  close?(): void;
}

/** Inputs to {@link StateMachine.apply} that are equal on all replicas. */
export interface ApplyContext {
  /** The position of the command among all commands passed to `apply`, starting at 1. */
  readonly sequence: number;
  /** The proposing replica's wall clock, in milliseconds since 1970. It may go back between commands. */
  readonly time: number;
}

/** A command that `apply` has executed on this replica. The command and the result are copies. */
export interface AppliedCommand<Command = unknown, Result = unknown> extends ApplyContext {
  /** The command that was proposed. */
  readonly command: Command;
  /** The value that `apply` returned. */
  readonly result: Result;
  /** Whether the command was already in this replica's log when it started. */
  readonly isReplay: boolean;
}

/**
 * Callbacks for changes of a replica's state. They run between two commands, from before `startReplica` resolves, and
 * may call the replica. An exception in them is an uncaught exception of the program, and does not stop the replica.
 */
export interface StateListeners<Command = unknown, Result = unknown> {
  /** Called in order after each command that `apply` did not reject. */
  onApplied?(applied: AppliedCommand<Command, Result>): void;
  /** Called after a snapshot has replaced the state. The commands up to `sequence` are not reported. */
  onRestored?(restored: Pick<AppliedCommand, "sequence" | "isReplay">): void;
}

/** Thrown by {@link StateMachine.apply} to reject a command. The proposer receives the message. */
export class RejectedError extends Error {
  override readonly name = "RejectedError";
}

/** Serializes commands, results, query responses and snapshots. The receiver of the bytes may keep them. */
export interface Codec {
  /** Serializes a value, or throws if it cannot. */
  encode(value: unknown): Uint8Array;
  /** Restores a value from the bytes that {@link encode} returned, possibly on another replica. */
  decode(bytes: Uint8Array): unknown;
}

/**
 * Why a command did not take effect. `invalid`: it failed validation, cannot be encoded, is too large or reuses a
 * request id. `rejected`: `apply` rejected it. The other reasons concern this replica, and a retry is safe.
 * `overloaded`: it has 200,000 unsent commands, or 32 MiB of them.
 */
export type NotAppliedReason = "invalid" | "rejected" | "noLeader" | "overloaded" | "stopped" | "removed";

/**
 * The three outcomes of a proposal. The outcome is `unknown` if, after the command was sent, the timeout expires, the
 * replica stops, or the replica catches up by snapshot.
 */
export type Outcome<Result = unknown> =
  | { readonly status: "applied"; readonly result: Result; readonly sequence: number }
  | { readonly status: "notApplied"; readonly reason: NotAppliedReason; readonly message: string }
  | { readonly status: "unknown"; readonly message: string };

/** The options of `propose`. */
export interface ProposeOptions {
  /** Makes the caller's own retries safe on any replica: a repeated id returns the first outcome. 1 to 255 bytes. */
  readonly requestId?: string | undefined;
  /** How long to wait for the outcome, in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number;
}

/** The options of a replica's `read`. */
export interface ReadOptions {
  /**
   * `linearizable` confirms the read with a majority, `lease` relies on the leader lease, and
   * `stale` reads this replica's state as it is. Default: `linearizable`.
   */
  readonly consistency?: "linearizable" | "lease" | "stale";
  /** The timeout in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number;
}

/** A replica's current view of who leads. */
export interface Leadership {
  /** The id of the leader. Null if this replica knows none. */
  readonly leader: number | null;
  /** The current Raft term of this replica. */
  readonly term: number;
  /** Whether this replica believes that it leads. Another replica may already have been elected. */
  readonly isLeader: boolean;
}
