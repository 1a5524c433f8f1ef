/** The port between a replicated log and what it means: a deterministic machine that entries are applied to. */
import type { Rules } from "../auth/rules.ts";
import type { ByteWriter } from "../lib/byte_writer.ts";
import type { Entry, Index } from "../raft/mod.ts";
import type { ImageSink, ImageSource } from "../replica/mod.ts";
import type { LeaseClock } from "./lease_queries.ts";
import type { LeaseListener, LeaseTime } from "./leases.ts";
import type { LongRead } from "./long_read.ts";
import type { CursorRange, RangeCursor } from "./range_cursor.ts";
import type { Records } from "./records.ts";
import type { Spaces } from "./spaces.ts";

export type { ImageSink, ImageSource };

export interface ReadOptions {
  /** Says what is left to leases; null: this node does not know, because it does not lead. */
  readonly clock: LeaseClock | null;
  /** A few small queries can ask for gigabytes. Bytes. */
  readonly answersBytesMax: number;
  /** Called with the revision at which a listing goes on: with its next page, or with the rest of a page that takes several calls. */
  readonly onPage?: (revision: number) => void;
  /** How many keys one call may pass over that the listings do not show; without it, all. */
  readonly keysMax?: number;
  /** What the call before returned for the same queries, which have not changed. */
  readonly begun?: LongRead | null;
}

/**
 * `needsClock`: one asks how much time is left, and no clock was given. `tooLarge`: the answers exceed their limit. `unsettled`: one asks for
 * what the entry that is being applied is about to change, and is to be asked again after it. A {@link LongRead}: they take another
 * call, to which it is given. In all cases some answers may be there already, and count for nothing.
 */
export type ReadEnd = "answered" | "needsClock" | "tooLarge" | "unsettled" | LongRead;

/** Bytes. */
export interface StoreMemory {
  /** What the keys that exist have, with their values: what a quota is about. */
  readonly data: number;
  /** For the values of all versions that can be read. */
  readonly values: number;
  /** For the versions that are not the newest of their key, with about 84 for each besides its value. */
  readonly history: number;
  /** The buffer of key names, including deleted names that have not been removed yet. It cannot exceed 2 GiB. */
  readonly names: number;
}

export interface StateMachine {
  /**
   * Applies the next entry: a pure function of state and entry (rule C5). Each command of a `commands` entry appends
   * exactly one result to `results`, if a client waits for them; null if none does.
   */
  apply(entry: Entry, results: ByteWriter | null): void;
  /**
   * The same in slices, each of which touches about `keysMax` keys: to be called with the same entry until it returns true.
   * Until then everything here shows the state before the entry, and only its last slice needs `results` to be read.
   */
  applySlice(entry: Entry, results: ByteWriter | null, keysMax: number): boolean;
  /** Whether a part of an entry is applied, and the rest is not. */
  readonly isApplying: boolean;
  /** The last index applied; moves with the state it describes, never apart from it (rule P14). */
  readonly appliedIndex: Index;
  /** 1 when empty; rises by one with each command that changes something. */
  readonly revision: number;
  readonly keyCount: number;
  /** The level that the cluster has agreed on: what older builds cannot read may be written up to there (src/wire/level.ts). */
  readonly level: number;
  /** Who may do what, as of {@link appliedIndex}. */
  readonly rules: Rules;
  /** The directory, as of {@link appliedIndex}: none in all groups but that of `default`. */
  readonly spaces: Spaces;
  /** The cluster records as of {@link appliedIndex}. Empty in all groups except that of `default`. */
  readonly records: Records;
  /** The memory that it takes, as far as it counts that. */
  readonly memory: StoreMemory;
  /**
   * Answers `queries`, which lie back to back, by appending their answers to `answers`, and says whether it has answered them
   * all. Changes nothing. Throws {@link CorruptError} when they are none.
   */
  read(queries: Uint8Array, answers: ByteWriter, options: ReadOptions): ReadEnd;
  /** Opens a cursor, which the caller closes. Null if the revision has not been applied yet. */
  openRange(range: CursorRange, onPage: (revision: number) => void): RangeCursor | null;
  /** How many bytes valid `commands` would add to {@link StoreMemory.data}, as the keys are now. */
  growthBy(commands: Uint8Array): number;
  /** Whether valid `commands` would make the store grow, counting its history and leases. */
  addsData(commands: Uint8Array): boolean;
  /** The revision up to which the leader should propose to compact; null: nothing to do. */
  readonly compactionDue: number | null;
  /**
   * The same while clients read at `held` and later revisions, which stay until the history takes four times the memory that the
   * settings allow it.
   */
  compactionDueBefore(held: number): number | null;
  /** Every lease, with what the log says about its time. Nothing may change meanwhile. */
  leases(): Iterable<LeaseTime>;
  /** Tells `listener` of leases from now on; the one before hears no more. */
  listenToLeases(listener: LeaseListener): void;
  /** Equal on all nodes that have applied the same index: 16 hexadecimal digits. */
  stateHash(): string;
  /**
   * Opens an image of the whole state at {@link appliedIndex}, at once, whatever its size, unless {@link isApplying}; entries may be applied while it
   * is read. Several may be open. Each takes memory for what changes until it is read to its end or closed.
   */
  image(): ImageSource;
  /**
   * Begins to replace the whole state by an image taken at `appliedIndex`, not before the index applied here. Until
   * {@link ImageSink.finish} nothing changes, and an attempt may be given up without a call.
   */
  restore(appliedIndex: Index): ImageSink;
}
