/** What the calls of the client library take, and what they give back. */
import type { Credentials } from "./credentials.ts";
import type { Bytes } from "./keys/key_value.ts";
import type { Selection } from "./keys/selection.ts";
import type { Consistency, Operation } from "./operation.ts";

export interface ConnectOptions {
  /** Service ports of some nodes, as `host:port` or `https://host:port`; the others are learned. Default: 127.0.0.1:5001, :5002 and :5003. */
  readonly endpoints?: readonly string[];
  /** Speaks TLS with all nodes, and says with which certificates. Default: only where endpoints begin with `https://`. */
  readonly tls?: TlsFiles;
  /** Where the cluster has users: a name and its password, or a token (docs/operating/users.md). */
  readonly credentials?: Credentials;
  /** The space whose keys, leases and locks are meant (docs/operating/spaces.md). Default: `default`. */
  readonly space?: string;
  /** How long a call may take unless it says otherwise, in milliseconds. Default: 5000. */
  readonly timeoutMs?: number;
  /**
   * Whether a write is sent again when no answer came, within its time and so that it takes effect at most once: the store
   * remembers requests by their ids. Without it such a write is unknown at once. Default: true.
   */
  readonly repeatUnknown?: boolean;
}

/** Files in PEM or DER, which are read again when they change: connections that are made from then on use the new ones. */
export interface TlsFiles {
  /** The authorities whose nodes are trusted. Default: `ca.crt` beside the certificate, else those of the system. */
  readonly ca?: string;
  /** The certificate of this client. */
  readonly cert?: string;
  /** Its private key. Default: in the file of the certificate, or beside it: `ada.key` for `ada.crt`. */
  readonly key?: string;
}

/** What every call takes. */
export interface CallOptions {
  /** How long the call may take, tries and reconnects included, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  /** Ends the call early: with the reason of the signal, or as unknown where a write was sent already. */
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /** Default: `linearizable`. */
  readonly consistency?: Consistency | undefined;
  /** Reads what was there at this revision of the store; what is compacted is refused (`COMPACTED`). Default: the newest. */
  readonly revision?: number | undefined;
}

/** When a write may take effect. */
export type Condition =
  /** Only if the key does not exist. */
  | { readonly ifAbsent: true; readonly ifRevision?: never }
  /** Only if the latest put of the key was at this revision (the `modRevision` of a `KeyValue`). */
  | { readonly ifRevision: number; readonly ifAbsent?: never };

/** The lease that a put attaches its key to: the key is deleted when the lease ends. Without it the key has no lease, whichever it had before. */
export interface Hanging {
  /** A lease that exists, else the call rejects with `LEASE_NOT_FOUND`. */
  readonly lease?: number | undefined;
  /** Instead: a lease of its own, granted with it for so long, in milliseconds; it ends when the key is deleted or put again. */
  readonly ttlMs?: number | undefined;
}

/** A write that took effect. */
export interface Written {
  readonly ok: true;
  /** The revision of the store right after it; of a put also the `modRevision` of its key. */
  readonly revision: number;
  /** Of a put with `ttlMs`: the lease that was granted. */
  readonly lease?: number;
}

/** A delete that took effect, if only by finding nothing. */
export interface Deleted extends Written {
  /** How many keys are gone. */
  readonly deleted: number;
}

/** A write that changed nothing, because its condition does not hold. */
export interface ConditionFailed {
  readonly ok: false;
  readonly revision: number;
  /** What the condition would have to name: the revision of the latest put of the key; 0 where the key does not exist. */
  readonly modRevision: number;
}

export interface RangeOptions extends ReadOptions {
  /** The most items in one page. Default: as many as a node puts into an answer of 8 MiB. */
  readonly limit?: number | undefined;
  /** Leaves the values out: they come back empty. */
  readonly keysOnly?: boolean | undefined;
}

export interface HistoryOptions extends CallOptions {
  /** Default: `linearizable`. */
  readonly consistency?: Consistency | undefined;
  /** Only versions from before this revision: where the page before ended. Default: from the newest on. */
  readonly below?: number | undefined;
  /** The most versions in one page. Default: as many as a node puts into an answer of 8 MiB. */
  readonly limit?: number | undefined;
}

/** What to watch: one key, or a range. */
export type WatchSelection = { readonly key: Bytes } | (Selection & { readonly key?: undefined });

export interface WatchOptions {
  /** The first revision whose changes are wanted. Default: what comes after the call. */
  readonly from?: number | undefined;
  /** Instead of `from`: first what is there, as puts of one revision, then every change after it. */
  readonly initial?: boolean | undefined;
  /** Whether each change comes with what the key was before. */
  readonly previous?: boolean | undefined;
  /** Only puts, or only deletes. */
  readonly only?: "put" | "delete" | undefined;
  /** Also says, with no events, up to which revision nothing else has happened: so that `from` can follow while all is quiet. */
  readonly progress?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Sends operations to a cluster: a client, as leases and locks see it. */
export interface OperationRunner {
  /** Rejects as all calls of a client do. */
  run<T>(operation: Operation<T>, options?: CallOptions): Promise<T>;
}
