/** The options and the handle of a replica of `proa/raft`. */
import type {
  Codec,
  Leadership,
  Outcome,
  ProposeOptions,
  ReadOptions,
  StateMachine,
  StateListeners,
} from "../../raft_app/mod.ts";
import type { ReplicaStatus } from "../../driver/mod.ts";
import type { BaseNodeOptions } from "../node_options.ts";

/** The command and the result of a state machine. */
type Signature<Machine> = Machine extends { apply(command: infer Command, context: never): infer Result }
  ? [Command, Result]
  : [unknown, unknown];

/** The options of `startReplica`. `id`, `servers`, `data` and `machine` are required. */
export interface ReplicaOptions<Machine = StateMachine>
  extends BaseNodeOptions, StateListeners<NoInfer<Signature<Machine>[0]>, NoInfer<Signature<Machine>[1]>> {
  /** Creates the state machine in its initial state. The replica then restores its snapshot and replays its log. */
  readonly machine: () => Machine;
  /** The name of the cluster. A data directory opens only under the name that created it. Default: `replica`. */
  readonly cluster?: string;
  /** Service addresses of a running cluster to join. `servers` then needs to list only this replica. */
  readonly join?: readonly string[] | undefined;
  /**
   * Serializes commands, results and snapshots. Must be the same on all replicas and across restarts. Default:
   * MessagePack.
   */
  readonly codec?: Codec;
  /**
   * Whether `messagePack` keeps a `Buffer`, and `undefined` in an array, map or set. The data directory records it.
   * Default: true, except in a cluster whose data uses the plain conversions, which a new replica detects by asking the
   * other members on their client ports. `GET /v1/status` reports the result as `exact_values`.
   * Format (0.2.0): a cluster that was created by that release uses the plain conversions.
   *
   * After a change to true, a command with such values differs from the same command under an earlier request id. Pass
   * false to keep the plain conversions after a restore, or on a new replica that cannot reach the other client ports.
   */
  readonly exactValues?: boolean;
  /**
   * The number of log entries between snapshots. An entry holds one or more commands. Default: 10,000. A snapshot is also
   * taken after 16 MiB of commands, or the size of the last snapshot if that is more. Both limits get up to 50% jitter.
   */
  readonly snapshotEntries?: number;
}

/** The options of `restoreReplica`. */
export interface RestoreOptions extends Pick<BaseNodeOptions, "id" | "servers" | "data"> {
  /** A file from `replica.backup` or `proa backup save`. */
  readonly file: string;
  /** The name of the new cluster. Default: the name in the backup. */
  readonly cluster?: string;
  /** Gives clusters that are restored from the same file for the same servers different ids. */
  readonly token?: string;
  /** The secret age keys for an encrypted backup. */
  readonly identities?: readonly string[];
}

/** The options of `recoverReplica`. */
export interface RecoverOptions extends Pick<BaseNodeOptions, "data"> {
  /** A server list with a new address for this replica. Default: its last address. */
  readonly servers?: string;
}

/** The result of `recoverReplica`. */
export interface RecoveredReplica {
  /** The id for `startReplica`. */
  readonly id: number;
  /** The server list for `startReplica`. */
  readonly servers: string;
  /** The sequence number of the last command. Commands after `committedSequence` may never have been acknowledged. */
  readonly sequence: number;
  /** The sequence number of the last command that this replica knew to be committed. */
  readonly committedSequence: number;
  /** Where the old data was moved. */
  readonly oldDirectory: string;
}

/** The options of a membership change or a leadership transfer. */
export interface AdminOptions {
  /** The timeout in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number;
}

/** The members of the cluster after a change. */
export interface Members {
  /** The ids of the voting members. */
  readonly voters: readonly number[];
  /** The ids of the non-voting members. */
  readonly learners: readonly number[];
}

/** A running replica. Every method works on followers as well as on the leader. */
export interface Replica<
  Command = unknown,
  Result = unknown,
  Query = unknown,
  Answer = unknown,
> extends AsyncDisposable {
  /** The id of this replica. */
  readonly id: number;
  /** The `host:port` that serves the CLI and `/metrics`. */
  readonly service: string;
  /** This replica's current view of who leads. */
  readonly leadership: Leadership;
  /**
   * Resolves after {@link stop}. Rejects if the state machine or the disk fails, which ends the process unless the
   * rejection is handled.
   */
  readonly closed: Promise<void>;
  /** Replicates a command, retrying across leader changes. Commands take effect at most once, in the order of the calls. */
  propose(command: Command, options?: ProposeOptions): Promise<Outcome<Result>>;
  /** Queries the state. Rejects with the query's exception, or with a `ProaError` if the read cannot be confirmed. */
  read(
    ...args: undefined extends Query ? [query?: Query, options?: ReadOptions] : [query: Query, options?: ReadOptions]
  ): Promise<Answer>;
  /** Calls `listener` with the current view and after each change. Returns a function that unsubscribes. */
  onLeadershipChange(listener: (leadership: Leadership) => void): () => void;
  /** Returns this replica's own view of its role, its log and its peers. */
  status(): ReplicaStatus;
  /** Writes a snapshot of this replica's applied commands to its data directory, and resolves when it is there. */
  snapshot(): Promise<{ readonly index: number; readonly bytes: number }>;
  /**
   * Saves the state to a file, for `restoreReplica`. `options` apply to the wait for acknowledged commands. Without
   * `stableSnapshots`, an iterator is first encoded into memory, so that a slow reader does not delay commands.
   */
  backup(file: string, options?: ReadOptions): Promise<{ readonly sequence: number; readonly bytes: number }>;
  /** Transfers leadership to a voter, by default the most up-to-date follower. Resolves to the new leader's id. */
  transferLeadership(to?: number, options?: AdminOptions): Promise<number>;
  /** Adds a non-voting member, given as one element of a server list: `4,host:4004`. */
  addLearner(server: string, options?: AdminOptions): Promise<Members>;
  /** Waits until a learner has caught up, then makes it a voter. */
  promote(id: number, options?: AdminOptions): Promise<Members>;
  /** Removes a member. Its id can never be used again. */
  remove(id: number, options?: AdminOptions): Promise<Members>;
  /** Finishes pending requests, hands over leadership, and releases the ports and the data directory. Idempotent. */
  stop(): Promise<void>;
}
