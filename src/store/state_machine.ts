/** The interface of the deterministic state machine to which the entries of the replicated log are applied. */
import type { HistoryLimits } from "./compaction_due.ts";
import type { Rules } from "../auth/rules.ts";
import type { ByteWriter } from "../lib/bytes/byte_writer.ts";
import type { CorruptError } from "../lib/errors.ts";
import type { Steps } from "../lib/async/steps.ts";
import type { Entry, Index } from "../raft/mod.ts";
import type { ImageSink, ImageSource, PendingQuery } from "../driver/mod.ts";
import type { Waiting } from "../lib/async/waiting.ts";
import type { LeaseIndex, LeaseListener, LeaseTime } from "./leases.ts";
import type { LongRead } from "./long_read.ts";
import type { CursorRange, RangeCursor } from "./range_cursor.ts";
import type { ReadStatus, ReadOptions } from "./query_executor.ts";
import type { Records } from "./records.ts";
import type { ValueLoad } from "./memory/mod.ts";
import type { RevisionTimes } from "./revision_times.ts";
import type { TypeIndex } from "./type_index.ts";
import type { Settings } from "../wire/mod.ts";
import type { StoreFiles } from "./store_files.ts";
import type { Sessions } from "./sessions.ts";
import type { Spaces } from "./spaces.ts";
import type { RetainedChanges } from "./views/mod.ts";
import type { Growth } from "./growth.ts";

export type { ImageSink, ImageSource, ReadStatus, ReadOptions };

/** Bytes. */
export interface StoreMemory {
  /** The live keys and their values, their types, and the compacted versions that deployed prefixes keep. */
  readonly data: number;
  /** The part of `data` that a quota counts: the live keys and values. */
  readonly quota: number;
  /** The memory that holds values, including cached ones. */
  readonly values: number;
  /** The part of `data` and `history` that is, or can be moved to, disk. 0 below feature level 7. */
  readonly evictable: number;
  /** The large values that are in memory and may leave it, and those among them that are in no segment yet. */
  readonly cached: number;
  readonly dirty: number;
  /** The numbers of keys, and of values that may leave memory. Like the sizes, they cover a state that is being loaded. */
  readonly keyCount: number;
  readonly largeCount: number;
  /** The segment files, with the log's large payloads and with garbage. */
  readonly segments: number;
  /** The part of `segments` that holds no value of the store. */
  readonly garbage: number;
  /** The superseded versions, each counted as its value plus about 84 bytes. */
  readonly history: number;
  /** The parts of `data` and `history` that cannot leave memory. */
  readonly pinnedData: number;
  readonly pinnedHistory: number;
  /** Compacted versions that watchers still read, without their values on disk. */
  readonly retained: number;
  /** The responses that are stored for repeated requests. */
  readonly responses: number;
  /** The number of open snapshots, and about what they keep of the versions and responses that the store has dropped. */
  readonly viewCount: number;
  readonly viewed: number;
  /** The buffer of key names, including deleted names that have not been removed yet. It cannot exceed 2 GiB. */
  readonly names: number;
  /** About the part of `names` that only the history needs. */
  readonly deletedNames: number;
}

export interface KeyValueStore {
  /**
   * Applies the next entry: a pure function of state and entry (rule C5). Each command of a `commands` entry appends
   * exactly one result to `results`, if a client waits for them; null if none does.
   */
  apply(entry: Entry, results: ByteWriter | null): void;
  /**
   * Like {@link apply}, in slices of about `keysMax` keys. Call it with the same entry until it returns true. Until
   * then this interface exposes the state before the entry. `results` need only be read after the last slice.
   */
  applySlice(entry: Entry, results: ByteWriter | null, keysMax: number): boolean;
  /** The cost of all slices so far, in keys. It is not part of the replicated state. */
  readonly applyCost: number;
  /** Whether the command `erase` may find something to drop. */
  readonly hasErasableRecords: boolean;
  /** Whether an entry is partly applied. */
  readonly isApplying: boolean;
  /** Set while the entry waits for values from disk, possibly before it has begun. If that value is corrupt, the entry never continues. */
  readonly awaited: Waiting | null;
  /** The first value on disk that failed its check, until the state is replaced. */
  readonly corruption: CorruptError | null;
  /** The segments of the current state; null if all values stay in memory. */
  readonly files: StoreFiles | null;
  /** The last applied index. It changes atomically with the state (rule P14). */
  readonly appliedIndex: Index;
  /** 1 when empty; increases by one with each command that changes a key, and skips to each new epoch. */
  readonly revision: number;
  /** The oldest revision that can be read. */
  readonly compactedRevision: number;
  readonly retained: RetainedChanges;
  readonly keyCount: number;
  /**
   * The cluster's agreed feature level. Data up to this level may be written even if other builds cannot read it
   * (src/wire/level.ts).
   */
  readonly level: number;
  /** The access rules as of {@link appliedIndex}. */
  readonly rules: Rules;
  /** The space directory as of {@link appliedIndex}. Empty in all groups except that of `default`. */
  readonly spaces: Spaces;
  /** The cluster records as of {@link appliedIndex}. A group other than that of `default` has at most its seal. */
  readonly records: Records;
  /** The settings as of {@link appliedIndex}. */
  readonly settings: Settings;
  /** The times of revisions. Includes the effects of an entry that is partly applied. */
  readonly times: Pick<RevisionTimes, "newestSecond" | "isContradicted" | "secondOf" | "writtenBy">;
  /** The stored responses to requests with an id. Includes the effects of an entry that is partly applied. */
  readonly responses: Pick<Sessions, "bytes" | "evictionToFit">;
  /** The memory usage that the store tracks. */
  readonly memory: StoreMemory;
  /** What a quota counts: the live keys and values. */
  readonly dataBytes: number;
  /** The replaced keys and values that deployed prefixes keep. */
  readonly keptBytes: number;
  /** The recorded types, with their earlier versions. */
  readonly typeBytes: number;
  /** The field `history` of {@link memory}, which is too expensive for each request. */
  readonly historyBytes: number;
  /** The changes of keys since the store was created or loaded. For metrics only: replicas differ in them. */
  readonly changeCounts: Readonly<Record<"puts" | "deletes" | "leasedDeletes", number>>;
  /**
   * Serves the concatenated `queries`, appends their responses to `responses`, and reports whether all were served.
   * Changes no state. Throws {@link CorruptError} if the queries are malformed. If values must come from disk, the
   * responses still reflect the state at this call. While too many reads wait for the disk, returns what to wait for
   * before the next attempt.
   */
  read(queries: Uint8Array, responses: ByteWriter, options: ReadOptions): ReadStatus | PendingQuery | Waiting;
  /** Starts to load the values on disk that valid `commands` will probably read. Null if nothing is to wait for. */
  prefetch(commands: Uint8Array, needsResults?: boolean): ValueLoad | null;
  /** The size of the values that valid `commands` will probably read. */
  bytesReadBy(commands: Uint8Array): number;
  /** The probable size of the responses to valid `queries`. */
  responseBytesOf(queries: Uint8Array): number;
  /** Prepares to serve queries in slices, after {@link read} has returned `unfinished`. */
  longRead(queries: Uint8Array): LongRead;
  /** Opens a cursor, which the caller closes. Null if the revision has not been applied yet. */
  openRange(range: CursorRange, onPage: (revision: number) => void): RangeCursor | null;
  /** What valid `commands` would add to {@link StoreMemory.quota}, as the keys are now. */
  growthBy(commands: Uint8Array): Steps<Growth>;
  /** How many keys the transactions in valid `commands` can visit, after other commands of `backlogBytes`. */
  scanCost(commands: Uint8Array, backlogBytes: number): Steps<number>;
  /** Whether valid `commands` would make the store grow, counting its history and leases. */
  addsData(commands: Uint8Array): boolean;
  /**
   * The revision up to which the leader should propose to compact; null: nothing to do. `bytesMax` limits the pinned
   * history and `alarmBytesMax` the whole history, and both override everything else. Clients are reading at
   * `heldRevision` and later revisions, which are retained until the history reaches four times its configured size.
   * Revisions after `expiredRevision` are retained until it reaches that limit.
   */
  compactionDue(limits?: HistoryLimits): number | null;
  /** The revision that lies `count` writes before `revision`. Skipped revisions do not count. */
  revisionBefore(revision: number, count: number): number;
  /** Every lease, with its remaining time according to the log. Leases must not change during the iteration. */
  leases(): Iterable<LeaseTime>;
  /** The keys of the leases. Includes the effects of an entry that is partly applied. */
  readonly leaseIndex: LeaseIndex;
  /** Includes the effects of an entry that is partly applied. */
  readonly typeIndex: TypeIndex;
  /** Sets the listener for lease events, replacing the previous one. */
  listenToLeases(listener: LeaseListener): void;
  /** Equal on all nodes that have applied the same index: 16 hexadecimal digits. */
  stateHash(): string;
  /**
   * Opens an image of the whole state at {@link appliedIndex}. Returns immediately, whatever the size of the state. Not
   * allowed while {@link isApplying}. Entries may be applied while the image is read, and several images may be open.
   * Each retains replaced data until it is fully read or closed.
   */
  image(): ImageSource;
  /** Like {@link image}, for this node's own disk: a checkpoint if possible. */
  snapshot(): ImageSource;
  /**
   * Starts replacing the whole state with an image taken at `appliedIndex`, which must not be below the current applied
   * index. Nothing changes until {@link ImageSink.finish}, and an attempt can be abandoned without cleanup. Only
   * the node that wrote a checkpoint can load it, with `isLocal`.
   */
  restore(appliedIndex: Index, options?: { readonly isLocal: boolean }): ImageSink;
  /** Tells the store the feature level of its cluster. */
  onLevel(level: number): void;
  /** Like {@link restore}, but only checks the image. It retains neither keys nor values, and changes nothing. */
  verify(appliedIndex: Index): ImageSink;
  /**
   * Drops the keys and leases. Until {@link restore} finishes, {@link isApplying} is true and no query is served. The
   * revision, the policy and the other summary values stay those of {@link appliedIndex}.
   */
  release(): void;
  /** Returns the store's share of the cache. Only open images and cursors may be used afterwards. */
  close(): void;
}
