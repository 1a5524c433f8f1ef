/** The options and the handle of a replica of `proa/raft`. */
import type { Codec, Leadership, Outcome, ProposeOptions, ReadOptions, StateMachine } from "../../raft_app/mod.ts";
import type { ReplicaStatus } from "../../driver/mod.ts";
import type { NodeOptions } from "../node_options.ts";

type SharedOption =
  | "id"
  | "servers"
  | "data"
  | "existing"
  | "insecure"
  | "listen"
  | "listenService"
  | "transport"
  | "clusterKeyFile"
  | "tls"
  | "allowedHosts"
  | "electionTimeoutMs"
  | "heartbeatMs"
  | "logger";

export interface ReplicaOptions<Machine = StateMachine> extends Pick<NodeOptions, SharedOption> {
  /** Creates the state machine in its initial state. The replica then restores its snapshot and replays its log. */
  readonly machine: () => Machine;
  /** The name of the cluster. A data directory opens only under the name that created it. Default: `replica`. */
  readonly cluster?: string;
  /** Service addresses of a running cluster to join. `servers` then needs to list only this replica. */
  readonly join?: readonly string[] | undefined;
  /** Must be the same on all replicas and across restarts. Default: MessagePack. */
  readonly codec?: Codec;
  /** The number of log entries between snapshots. An entry holds one or more commands. Default: 10,000. */
  readonly snapshotEntries?: number;
}

export interface AdminOptions {
  /** Default: 5,000. */
  readonly timeoutMs?: number;
}

export interface Members {
  readonly voters: readonly number[];
  readonly learners: readonly number[];
}

/** A running replica. Every method works on followers as well as on the leader. */
export interface Replica<
  Command = unknown,
  Result = unknown,
  Query = unknown,
  Answer = unknown,
> extends AsyncDisposable {
  readonly id: number;
  /** The `host:port` that serves the CLI and `/metrics`. */
  readonly service: string;
  readonly leadership: Leadership;
  /** Resolves after {@link stop}. Rejects if the state machine fails, which ends the process unless it is handled. */
  readonly closed: Promise<void>;
  /** Replicates a command, retrying across leader changes. Commands take effect at most once, in the order of the calls. */
  propose(command: Command, options?: ProposeOptions): Promise<Outcome<Result>>;
  /** Queries the state. Rejects with the query's exception, or with a `ProaError` if the read cannot be confirmed. */
  read(
    ...args: undefined extends Query ? [query?: Query, options?: ReadOptions] : [query: Query, options?: ReadOptions]
  ): Promise<Answer>;
  /** Calls `listener` with the current view and after each change. Returns a function that unsubscribes. */
  onLeadershipChange(listener: (leadership: Leadership) => void): () => void;
  status(): ReplicaStatus;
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
