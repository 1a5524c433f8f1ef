/**
 * Decides how much history must go to clear a disk alarm. The history is the users' undo, so none goes unless that clears
 * the alarm. A node decides for its own alarm, because only that node knows all spaces on its disk, and reports the limit.
 */
import type { Millis } from "../../raft/mod.ts";
import type { KeyValueStore } from "../../store/mod.ts";
import { imageBytes } from "./store_sizes.ts";

/** What one file system lacks until the alarm clears, and which files would shrink there. */
export interface DiskShortage {
  readonly bytes: number;
  readonly inodes: number;
  readonly freesSegments: boolean;
  readonly freesSnapshots: boolean;
}

/** The part of a dropped version that returns to the file system. Segments with little garbage are not rewritten. */
const reclaimedShare = 0.8;
/** A shortage that changes by more than this share is still being caused, or is being reclaimed. */
const notableChange = 1 / 16;
/** Reclaiming takes two snapshots, which begin a second apart. */
const quietMs = 3000;
/** On a busy disk the shortage never settles. */
const decisionIntervalMsMax = 30_000;

/** The limit for one disk alarm, from the time when it is raised. */
export class DiskHistoryLimit {
  /** The most history that one space may keep. Bytes. */
  bytesMax = Infinity;
  /** Whether dropping history can clear the alarm. */
  suffices = true;
  /** By how much the history has shrunk last. */
  droppedBytes = Infinity;
  private lastChange: { readonly at: Millis; readonly excessBytes: number } | null = null;
  private totalBytes = 0;
  private decidedAt: Millis | null = null;

  /**
   * Call it after each measurement. The space of dropped history returns only seconds later, so the limit falls only once
   * the shortage has settled. Returns whether the history has shrunk.
   */
  observe(now: Millis, shortages: readonly DiskShortage[], stores: readonly KeyValueStore[], isBusy = false): boolean {
    const histories = stores.map(({ memory }) => memory.history);
    const totalBytes = sumOf(histories);
    const share = Math.max(0, ...shortages.map((shortage) => shareToDrop(shortage, stores)));
    const excessBytes = share > 1 ? totalBytes : share * totalBytes;
    const hasShrunk = totalBytes < this.totalBytes;
    if (hasShrunk) this.droppedBytes = this.totalBytes - totalBytes;
    this.totalBytes = totalBytes;
    const last = this.lastChange;
    const isSteady = last !== null && Math.abs(excessBytes - last.excessBytes) <= notableChange * last.excessBytes;
    const change = isSteady && !hasShrunk && !isBusy ? last : { at: now, excessBytes };
    this.lastChange = change;
    if (hasShrunk || share > 1) this.bytesMax = Infinity;
    if (this.decidedAt === null) [this.decidedAt, this.suffices] = [now, share <= 1];
    if (now - change.at < quietMs && now - this.decidedAt < decisionIntervalMsMax) return hasShrunk;
    this.decidedAt = now;
    this.suffices = share <= 1;
    if (this.suffices) this.bytesMax = fairShare(histories, totalBytes - excessBytes);
    return hasShrunk;
  }
}

/** The share of the history whose removal covers the shortage; above 1 if all of it is too little. */
function shareToDrop(shortage: DiskShortage, stores: readonly KeyValueStore[]): number {
  let bytes = 0;
  let inodes = 0;
  for (const { memory, files } of stores) {
    const inSegments = shortage.freesSegments ? memory.history - memory.pinnedHistory : 0;
    const inSnapshots = shortage.freesSnapshots ? memory.pinnedHistory : 0;
    // A dropped version counts twice: the node also needs less room for a snapshot from the leader.
    bytes += memory.history + reclaimedShare * (inSegments + inSnapshots);
    const segmentCount = files?.large.storage.segments.all().length ?? 0;
    inodes += Math.floor(segmentCount * Math.min(1, inSegments / Math.max(1, memory.segments)));
  }
  return Math.max(shortage.bytes > 0 ? shortage.bytes / bytes : 0, shortage.inodes > 0 ? shortage.inodes / inodes : 0);
}

/** Whether deleting every key, and then dropping the history, covers the shortage. */
export function deletionCovers(shortage: DiskShortage, stores: readonly KeyValueStore[]): boolean {
  let bytes = 0;
  let inodes = 0;
  for (const { memory, files } of stores) {
    const inSegments = shortage.freesSegments ? memory.evictable : 0;
    const inSnapshots = shortage.freesSnapshots ? imageBytes(memory) - memory.evictable : 0;
    bytes += imageBytes(memory) + reclaimedShare * (inSegments + inSnapshots);
    const segmentCount = files?.large.storage.segments.all().length ?? 0;
    inodes += Math.floor(segmentCount * Math.min(1, inSegments / Math.max(1, memory.segments)));
  }
  return shortage.bytes <= bytes && shortage.inodes <= inodes;
}

/** The most that any one group may hold of `totalBytes`. Groups that hold little leave their share to the others. */
export function fairShare(sizes: readonly number[], totalBytes: number): number {
  const ascending = sizes.toSorted((a, b) => a - b);
  let restBytes = totalBytes;
  for (const [at, size] of ascending.slice(0, -1).entries()) {
    if (size * (sizes.length - at) > restBytes) return Math.floor(restBytes / (sizes.length - at));
    restBytes -= size;
  }
  return Math.floor(restBytes);
}

export function sumOf(sizes: readonly number[]): number {
  return sizes.reduce((sum, size) => sum + size, 0);
}
