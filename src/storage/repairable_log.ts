/** What a log offers for its own repair. */
import type { Entry, GroupId, LogReader } from "../raft/mod.ts";

/** Both ends are included. The first entry is read whatever its size. */
export type EntryRange = Parameters<LogReader["entries"]>[0];

/** A log whose corrupt rows can be replaced while the node runs. Corruption that these methods meet leaves it usable. */
export interface RepairableLog {
  /** Like {@link LogReader.entries}, but stops before any corrupt entry. */
  intactEntries(group: GroupId, range: EntryRange): readonly Entry[];
  /** Durably replaces a stored entry by a copy. Returns false if the log is too corrupt for that. */
  rewrite(group: GroupId, entry: Entry): boolean;
  /**
   * Verifies what the log stores for a group besides its entries, and stores it again from memory if it is corrupt. Later
   * reads bypass what the log has cached so far.
   */
  verifyState(group: GroupId): "intact" | "repaired" | "corrupt";
  /** Rewrites the files, so that they contain no trace of compacted entries, even after a power failure. */
  purge(): void;
}
