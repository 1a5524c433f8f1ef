/** Option and result types of the client library. */
import type { ProaError } from "../lib/errors.ts";
import type { Credentials } from "./credentials.ts";
import type { Bytes } from "./keys/key_value.ts";
import type { Selection } from "./keys/selection.ts";
import type { Consistency, Operation } from "./operation.ts";

/** The options of `connect`. */
export interface ConnectOptions {
  /**
   * Service ports of some nodes, as `host:port` or `https://host:port`; the client discovers the others. The URL of a
   * reverse proxy may have a path. `HTTP_PROXY` is ignored. Default: 127.0.0.1:5001, :5002 and :5003.
   */
  readonly endpoints?: readonly string[];
  /** Enables TLS with these certificates. By default, TLS is used only if the endpoints begin with `https://`. */
  readonly tls?: TlsFiles;
  /** A user name and password, or a token, if authentication is enabled (docs/operating/users.md). */
  readonly credentials?: Credentials;
  /** The space to operate on (docs/operating/spaces.md). Default: `default`. */
  readonly space?: string;
  /** The default timeout of a call, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
  /**
   * Whether to retry a write whose response was lost, until its timeout. Retries carry a request id, so the write is
   * applied at most once. If false, such a write fails immediately with an unknown outcome. Default: true.
   */
  readonly repeatUnknown?: boolean;
  /**
   * Called with an error when the client has been without a usable node for 3 seconds, also before its first connection,
   * and again if the cause changes. Called with null when the client has then found a node. A client notices these
   * changes only while a call, a watch or a renewal is in flight, and reports nothing after it is closed.
   */
  readonly onConnectionChange?: ((error: ProaError | null) => void) | undefined;
}

/** Paths of PEM or DER files. Changed files are reloaded and apply to new connections. */
export interface TlsFiles {
  /** The CA certificates to trust. Default: `ca.crt` next to the certificate, or the system trust store. */
  readonly ca?: string;
  /** The certificate of this client. */
  readonly cert?: string;
  /** The private key. Default: in the certificate file or next to it, such as `ada.key` for `ada.crt`. */
  readonly key?: string;
}

/**
 * Options that every call accepts. An options object may also hold other fields, which are ignored. A wrong type, a
 * misspelled option, and an option of another call that would change this one, such as `dryRun` or another `space`, are
 * rejected with `INVALID_REQUEST`.
 */
export interface CallOptions {
  /** The timeout in milliseconds, including retries and reconnects. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the call. It rejects with the signal's reason, or with an unknown outcome if a write was already sent. */
  readonly signal?: AbortSignal | undefined;
}

/** The option of a write that can be repeated after an unknown outcome. */
export interface RepeatOptions {
  /**
   * The `requestId` of an `UnknownOutcomeError`, or a new id (docs/reference/http.md#exactly-once). Calls with the same id and
   * arguments take effect at most once, and each reports the result. A value of another form, such as a UUID, is rejected.
   */
  readonly requestId?: string | null | undefined;
}

/** The option that says why a write is made. */
export interface MessageOptions {
  /**
   * A text of up to 512 bytes, such as a commit or a ticket. The history shows it beside the author, to everyone who may read a
   * key of the revision. An empty text is no message.
   */
  readonly message?: string | null | undefined;
}

/** The options of a read. */
export interface ReadOptions extends CallOptions {
  /** How current the result must be. Default: `linearizable`. */
  readonly consistency?: Consistency | undefined;
  /** Reads at this revision, or rejects with `COMPACTED` if it is compacted. Default: the current revision. */
  readonly revision?: number | undefined;
  /**
   * Instead of `revision`: reads the state at the end of this second. A string is a duration ago, such as `10m`, or a
   * timestamp, by default in local time. Rejects with `TIME_UNKNOWN` if the history does not cover the time.
   */
  readonly at?: Date | string | undefined;
}

/** The precondition of a write. An undefined condition is rejected, unless another one remains. */
export type Condition =
  /** Only if the key does not exist. */
  | { readonly ifAbsent: true; readonly ifRevision?: never }
  /** Only if the latest put of the key was at this revision (the `modRevision` of a `KeyValue`). */
  | { readonly ifRevision: number; readonly ifAbsent?: never }
  /** Whichever of the two is set, as in `{ ifAbsent: seen === null, ifRevision: seen?.modRevision }`. */
  | { readonly ifAbsent: boolean; readonly ifRevision: number | undefined };

/**
 * Lease options of a put. The key is deleted when its lease ends. A put without either option detaches the key from its
 * previous lease.
 */
export interface LeaseOptions {
  /** The id of an existing lease. The call rejects with `LEASE_NOT_FOUND` if the lease does not exist. */
  readonly lease?: number | undefined;
  /**
   * Instead of `lease`: grants a lease for this key alone, with this TTL in milliseconds. The lease also ends when the
   * key is deleted or put again.
   */
  readonly ttlMs?: number | undefined;
}

/** The option that raises the size limits of a write. */
export interface SizeOptions {
  /**
   * Raises the limit on a value from 1 MiB to 7.5 MiB, to write back a value that came through the etcd API. A transaction may
   * then have 32,000 comparisons and steps, and 7.5 MiB.
   */
  readonly large?: boolean | undefined;
}

/** A write that took effect. */
export interface WriteResult {
  /** Distinguishes this result from a {@link ConditionFailed}. */
  readonly ok: true;
  /** The store's revision after the write. For a put, this is also the key's `modRevision`. */
  readonly revision: number;
  /** For a put with `ttlMs`: the lease that was granted. */
  readonly lease?: number;
}

/** A successful delete, even if no key matched. */
export interface DeleteResult extends WriteResult {
  /** The number of deleted keys. */
  readonly deleted: number;
}

/** A write that changed nothing, because its condition does not hold. */
export interface ConditionFailed {
  /** Distinguishes this result from a write that took effect. */
  readonly ok: false;
  /** The store's revision when the condition was checked. */
  readonly revision: number;
  /** The key's current mod revision, or 0 if the key does not exist. */
  readonly modRevision: number;
}

/** The options of `range` and `scan`. */
export interface RangeOptions extends ReadOptions {
  /** The maximum number of items in a page. Default: as many as fit in an 8 MiB response. */
  readonly limit?: number | undefined;
  /** Returns empty values. */
  readonly keysOnly?: boolean | undefined;
  /**
   * Only the keys that contain this text, ignoring the case of ASCII letters. The parts of the range that the user may not
   * read are skipped. A page can be empty although another follows.
   */
  readonly search?: Bytes | undefined;
}

/** The options for the history of one key. */
export interface HistoryOptions extends CallOptions {
  /** How current the result must be. Default: `linearizable`. */
  readonly consistency?: Consistency | undefined;
  /** Only versions older than this revision; pass the previous page's `below`. Default: start at the newest. */
  readonly below?: number | undefined;
  /** The maximum number of versions in a page. Default: as many as fit in an 8 MiB response. */
  readonly limit?: number | undefined;
  /** Adds `timeMs`, `author` and `message` to each version. Each of the filters below does so too. */
  readonly times?: boolean | undefined;
  /** Only versions that this user wrote. `lease:expiry` selects the deletes of expired leases. */
  readonly author?: string | undefined;
  /** Only versions newer than this revision. */
  readonly after?: number | undefined;
  /** Omits the versions that were written before this time: a `Date`, a timestamp, or a duration ago such as `10m`. */
  readonly since?: Date | string | undefined;
  /** Only versions up to this time. */
  readonly at?: Date | string | undefined;
}

/** The options for the history of a range, whose `limit` counts revisions. */
export interface RangeHistoryOptions extends Omit<HistoryOptions, "times"> {
  /** From the previous page's `next`. */
  readonly skip?: number | undefined;
  /** Includes the values, and the previous versions. */
  readonly values?: boolean | undefined;
}

/** What to watch: one key, or a range. */
export type WatchSelection = { readonly key: Bytes } | (Selection & { readonly key?: undefined });

/** The options of `watch`. */
export interface WatchOptions {
  /** The start revision, inclusive. Default: only changes after the call. */
  readonly from?: number | undefined;
  /**
   * Instead of `from`: first the existing keys, as puts of one revision that are marked `initial`, then a result without
   * events, then every later change.
   */
  readonly initial?: boolean | undefined;
  /** Includes the key's previous version in each event. */
  readonly previous?: boolean | undefined;
  /** Only puts, or only deletes. */
  readonly only?: "put" | "delete" | undefined;
  /** Also yields progress notifications: revisions without events, from which an idle watch can be resumed. */
  readonly progress?: boolean | undefined;
  /** Ends the watch, which throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** The part of a client that leases and locks use to send operations. */
export interface OperationRunner {
  /** Rejects as all calls of a client do. */
  run<T>(operation: Operation<T>, options?: CallOptions): Promise<T>;
}
