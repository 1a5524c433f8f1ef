/** Watches this node's disk and memory, sizes the cache, raises an alarm before either runs out, and reclaims disk space. */
import type { Alarm, AlarmCause } from "../../lib/alarms.ts";
import type { Clock, Node, NodeHealth, Room, WorkInFlight } from "../../store/groups/mod.ts";
import type { StoreMemory, ValueCache } from "../../store/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import { dataFolders, type DiskSpace, type Volume } from "../../storage/mod.ts";
import { sizeText } from "../../lib/size.ts";
import { assert } from "../../lib/assert.ts";
import { type FileSystemSize, marginBytesOf, marginInodesOf } from "../../lib/file_system_size.ts";
import { DiskHistoryLimit, type DiskShortage, fairShare, sumOf } from "./alarm_history.ts";

export interface Resources {
  readonly disk: Pick<DiskSpace, "measure" | "usage" | "ensureReserve" | "shrinkReserveIfFull">;
  readonly cache: ValueCache;
  /** Returns the space of compacted log entries to the file system, copying at most the given bytes. */
  readonly shrinkLog: (copyBytesMax: number) => void;
  readonly readMemoryLimit: () => number;
  readonly collectGarbage: () => void;
  /** Frees the compiled code after this turn, unless that was done recently. Returns whether it will. */
  readonly discardCode?: () => boolean;
  readonly residentBytes: () => number;
}

const mebibyte = 1024 * 1024;
/** A group may create a snapshot, a segment of payloads and a segment of values at any time. */
const inodesPerGroup = 3;
/** Memory for the runtime, connections and buffers under load. */
const overheadBytesMax = 256 * mebibyte;
/** Resident memory for each byte of the store, with allocation sizes and uncollected garbage. */
const residentFactor = 1.35;
/**
 * Shares of the limit. Above `cache` the cache yields, and above `pressure` the history. Above `collect`, garbage is
 * collected after each `step` of growth; up to `work` later while large requests run. Above `critical`, they run one at a
 * time, no collection is postponed, and compiled code is freed. A single large request can add 40 MB before the next check.
 */
const residentShares = {
  cache: 0.72,
  collect: 0.75,
  step: 0.03,
  work: 0.1,
  pressure: 0.78,
  alarm: 0.85,
  critical: 0.92,
};
/** A collection visits all groups, so the states that snapshots replace must add up to this share of the resident memory. */
const releasedShare = 1 / 32;
/** The history is shortened when the store reaches the first share of its budget, but not below the second. */
const historyShares = { pressure: 0.9, kept: 0.05 };
/** Stored responses are evicted under the same pressure, but not below this share of the limit. */
const keptResponsesShare = 1 / 32;
/** The cache fills the budget up to the first share, and keeps the second however much the keys take. */
const cacheShares = { filled: 0.8, kept: 0.02 };
/** The memory alarm clears at this share of the threshold that raised it. */
const clearingShare = 0.95;
/** The disk alarm clears this share of its margin above the threshold that raised it. */
export const diskClearingShare = 1 / 8;
/** Above this share of the limit, the alarm names the responses that are stored for repeated requests. */
const notableResponsesShare = 1 / 16;
/** Below this limit, the compiled code is a notable part of the memory. */
const discardLimitBytes = 1024 * mebibyte;
/**
 * Work above `workShare` of the limit leaves compiled code and fragmented pages behind, whatever its size. The runtime
 * returns them slowly, so up to `share` of the limit raises no alarm for some measurements: two minutes, or less
 * under heavy writes.
 */
const residue = { workShare: 0.01, share: 0.125, bytesMax: 32 * mebibyte, measurements: 120 };
/** What a key costs beyond its name and value: in memory, and in a snapshot. */
const keyMemoryBytes = 160;
const keySnapshotBytes = 48;
/** What refers to a value on disk, in memory or in a checkpoint. */
const referenceBytes = 20;
/** Copies of values leave this much of a full disk to the log. */
const logRoomBytes = 4 * mebibyte;
/** A store addresses its key names with 31 bits. The rest is a margin for writes in flight. */
const namesBytesMax = 1792 * mebibyte;
/** An open snapshot reads values ahead, and buffers what it has encoded. */
const viewBufferBytes = 3 * mebibyte;
/** Shrinking the log blocks the node, so it copies no more than this. */
const copyBytesMax = 16 * mebibyte;

export class Capacity {
  memoryLimitBytes: number;
  snapshotBytes = 0;
  private diskAlarm: Alarm | null = null;
  private memoryAlarm: Alarm | null = null;
  private historyLimit: DiskHistoryLimit | null = null;
  /** The pinned history that must go to clear or to avert the memory alarm. Bytes. */
  private excessBytes = 0;
  /** Free bytes beyond the threshold of the disk alarm. */
  private spareBytes = Infinity;
  private marginBytes = 0;
  private needsShrink = true;
  /** The least garbage in segments since the log was last compacted for lack of space. */
  private garbageBytesMin = 0;
  /** The least resident memory besides the cache since the last forced collection, and the same without work in flight. */
  private collectedBytes = 0;
  private uncachedBytesMin = 0;
  /** The most that the keys, the history and the stored responses took since the last forced collection. */
  private storedBytesMax = 0;
  /** What groups have released since the last collection for that reason. */
  private releasedBytes = 0;
  private measurementsSinceWork = Infinity;
  private work: WorkInFlight = { usedBytes: 0, peakBytes: 0 };

  constructor(
    private readonly node: Pick<
      Node,
      "id" | "hostedGroups" | "snapshottingGroups" | "storeOf" | "compactLog" | "releaseRetained"
    >,
    private readonly resources: Resources & { readonly clock: Pick<Clock, "now" | "defer"> },
  ) {
    this.memoryLimitBytes = resources.readMemoryLimit();
  }

  get alarms(): readonly Alarm[] {
    return [this.diskAlarm, this.memoryAlarm].filter((alarm) => alarm !== null);
  }

  /** Whether the cache exceeds its limit. Each measurement evicts only a part of the excess. */
  get isCacheShrinking(): boolean {
    const { cache } = this.resources;
    return cache.bytes > cache.bytesMax && cache.mayWrite && this.sum(({ cached }) => cached) > cache.bytesMax;
  }

  /** Returns whether an alarm was raised or cleared. */
  measure(): boolean {
    const before = this.alarms.length;
    this.diskAlarm = this.checkDisk();
    this.memoryAlarm = this.checkMemory();
    return this.alarms.length !== before;
  }

  /** Notes that a group has released a state of this size. Returns whether to collect garbage before the next one loads. */
  noteRelease(memory: StoreMemory): boolean {
    this.releasedBytes += pinnedBytes(memory) + memory.cached + memory.retained + memory.responses;
    if (this.releasedBytes < releasedShare * this.resources.residentBytes()) return false;
    this.releasedBytes = 0;
    return true;
  }

  /** Reads apply nothing, so they could pass the limit between two measurements. Returns the room for further work. */
  makeRoomFor(work: WorkInFlight): number {
    const { resources, memoryLimitBytes: limit } = this;
    this.work = work;
    if (resources.residentBytes() + work.peakBytes > residentShares.cache * limit) {
      this.sizeCache(this.sum((memory) => pinnedBytes(memory) + memory.retained));
      resources.cache.trim();
      this.measureResident();
    }
    return residentShares.critical * limit - resources.residentBytes();
  }

  /** Whether large requests or snapshots run so close to the limit that their garbage could reach it within a second. */
  get isNearLimit(): boolean {
    const { resources, memoryLimitBytes: limit } = this;
    return (
      this.work.peakBytes > residue.workShare * limit && resources.residentBytes() > residentShares.collect * limit
    );
  }

  get isAboveLimit(): boolean {
    return Math.min(this.collectedBytes, this.resources.residentBytes()) > this.memoryLimitBytes;
  }

  /** The resident memory includes pages of the executable, so the kernel ends the process only somewhat later. */
  collectIfAboveLimit(): void {
    if (this.resources.residentBytes() > this.memoryLimitBytes) this.measureResident();
  }

  storage(): ReturnType<NodeHealth["storage"]> {
    const { bytesMax, counts } = this.resources.cache;
    return {
      pinned_bytes: this.sum(pinnedBytes),
      pinned_limit_bytes: Math.floor(this.memoryBudget),
      cache_bytes: this.sum(({ cached }) => cached),
      cache_limit_bytes: Math.floor(bytesMax),
      cache_hits: counts.hits,
      cache_misses: counts.misses,
      segment_bytes: this.sum(({ segments }) => segments),
      garbage_bytes: this.sum(({ garbage }) => garbage),
    };
  }

  /** Whether the key names of the group raise an alarm, which the names of its deleted keys would clear. */
  mustDropNames(group: GroupId): boolean {
    const { names, deletedNames } = this.node.storeOf(group).memory;
    const bytesMax = clearingShare * namesBytesMax;
    return names > (this.memoryAlarm === null ? namesBytesMax : bytesMax) && names - deletedNames <= bytesMax;
  }

  /** The responses get only what the keys and the history leave of the budget, and together at most `peerBytesMax`. */
  room(peerBytesMax = Infinity): Room & { readonly allResponsesBytesMax: number } {
    const { node, memoryLimitBytes: limit, memoryBudget: budget } = this;
    const memories = node.hostedGroups.map((group) => node.storeOf(group).memory);
    const histories = memories.map(({ pinnedHistory }) => pinnedHistory);
    const responses = memories.map((memory) => memory.responses);
    const budgetSpareBytes = historyShares.pressure * budget - sumOf(memories.map(pinnedBytes));
    const residentSpareBytes = residentShares.pressure * limit - this.uncachedBytesMin;
    const historyBytes = sumOf(histories) + Math.min(budgetSpareBytes, residentSpareBytes);
    const responseBytes = Math.min(budgetSpareBytes, sumOf(responses) + residentSpareBytes);
    const allResponsesBytesMax = Math.min(peerBytesMax, Math.max(responseBytes, keptResponsesShare * limit));
    const clearingBytes = this.excessBytes > 0 ? sumOf(histories) - this.excessBytes : Infinity;
    const keptBytes = Math.min(clearingBytes, Math.max(historyBytes, historyShares.kept * budget));
    return {
      historyBytesMax: clearingBytes < 0 ? Infinity : fairShare(histories, keptBytes),
      diskHistoryBytesMax: this.historyLimit?.bytesMax ?? Infinity,
      responseBytesMax: fairShare(responses, allResponsesBytesMax),
      allResponsesBytesMax,
    };
  }

  hasRoomForSnapshot(group: GroupId): boolean {
    const { disk } = this.resources;
    const groups = [group, ...this.node.snapshottingGroups];
    const dirtyBytes = this.sum(({ dirty }) => dirty, groups);
    if (dirtyBytes > 0 && bytesForNewFiles(disk.measure("segments")) <= dirtyBytes + mebibyte) return false;
    return bytesForNewFiles(disk.measure("snapshots")) > this.sum(checkpointCost, groups) + mebibyte;
  }

  /** The threshold of the disk alarm, and room for the log and one more snapshot to grow. */
  diskReserveBytes(): number {
    return this.sum(imageBytes) + this.sum(checkpointCost) + 1.5 * this.marginBytes;
  }

  /** When the disk is close to its alarm, replaces the log by snapshots and shrinks the files. Not within a turn. */
  reclaimDisk(): void {
    const { node, resources } = this;
    const { disk } = resources;
    disk.ensureReserve(this.spareBytes - this.marginBytes / 2);
    if (this.spareBytes > this.marginBytes) return void (this.garbageBytesMin = 0);
    const available = disk.measure()?.available ?? 0;
    if (this.needsShrink && available > mebibyte) resources.shrinkLog(Math.min(copyBytesMax, available / 2));
    const { log, snapshots } = disk.usage();
    const garbageBytes = this.sum(({ garbage }) => garbage);
    // Some garbage always remains, so only new garbage is worth another snapshot.
    // History that went for the alarm must leave the disk however little it is, or more history would follow.
    const droppedBytes = this.historyLimit?.droppedBytes ?? Infinity;
    const worthBytes = Math.max(1, Math.min(this.marginBytes / 8, available / 4, droppedBytes / 8));
    const hasNewGarbage = garbageBytes - this.garbageBytesMin > worthBytes;
    if (hasNewGarbage || garbageBytes < this.garbageBytesMin) this.garbageBytesMin = garbageBytes;
    const isDue = hasNewGarbage || log + snapshots - this.sum(checkpointBytes) > this.marginBytes / 8;
    this.needsShrink = isDue && node.hostedGroups.filter((group) => node.compactLog(group)).length > 0;
    for (const group of node.hostedGroups) node.storeOf(group).files?.reclaimer.hurry(worthBytes);
  }

  /** Each file system that the node writes to must pass both checks. */
  private checkDisk(): Alarm | null {
    const { disk, cache } = this.resources;
    const volumes = dataFolders.flatMap((folder) => {
      const volume = disk.measure(folder);
      return volume === null ? [] : { ...volume, folder };
    });
    // Two measurements of one file system differ slightly, and the alarm should then name no folder.
    const spareBytesOf = (volume: (typeof volumes)[number]): number =>
      volume.available - marginBytesOf(volume) - (volume.folder === "" ? mebibyte : 0);
    const [fullest] = volumes.toSorted((a, b) => spareBytesOf(a) - spareBytesOf(b));
    if (fullest === undefined) return null;
    const segments = volumes.find(({ folder }) => folder === "segments") ?? null;
    cache.spareDiskBytes = bytesForNewFiles(segments) - this.sum(checkpointCost) - logRoomBytes;
    const placeOf = ({ folder }: typeof fullest): string => (folder === "" ? "" : ` for its ${folder}`);
    let alarm = this.checkBytes(fullest, placeOf(fullest));
    for (const volume of volumes) alarm ??= this.checkInodes(volume, placeOf(volume));
    this.historyLimit = alarm && (this.historyLimit ?? new DiskHistoryLimit());
    return alarm && { ...alarm, history_suffices: this.limitHistory(volumes) };
  }

  /** Returns whether dropping history can clear the disk alarm. */
  private limitHistory(volumes: readonly Volume[]): boolean {
    const { node, historyLimit: limit } = this;
    const { disk, clock } = this.resources;
    assert(limit !== null, "the history is limited without a disk alarm");
    const shortageOf = (volume: Volume): DiskShortage => ({
      bytes: this.sum(imageBytes) + (1 + diskClearingShare) * marginBytesOf(volume) - volume.available,
      inodes: volume.inodes ? (1 + diskClearingShare) * this.inodesNeeded(volume.inodes) - volume.inodes.available : 0,
      freesSegments: canReclaim && isSameVolume(volume, disk.measure("segments")),
      freesSnapshots: canReclaim && isSameVolume(volume, disk.measure("snapshots")),
    });
    const canReclaim = bytesForNewFiles(disk.measure("snapshots")) > this.sum(liveCheckpointCost) + mebibyte;
    const stores = node.hostedGroups.map((group) => node.storeOf(group));
    const hasShrunk = limit.observe(clock.now(), volumes.map(shortageOf), stores, node.snapshottingGroups.length > 0);
    if (hasShrunk) clock.defer(() => this.releaseFiles());
    return limit.suffices;
  }

  /** The reclaimer skips a segment that is open, or that the log needs. */
  private releaseFiles(): void {
    for (const group of this.node.hostedGroups) {
      this.node.storeOf(group).files?.large.storage.segments.seal();
      this.node.compactLog(group);
    }
  }

  private inodesNeeded(inodes: FileSystemSize): number {
    return marginInodesOf(inodes) + inodesPerGroup * (this.node.hostedGroups.length - 1);
  }

  private checkInodes({ inodes }: Volume, place: string): Alarm | null {
    if (!inodes) return null;
    const needed = this.inodesNeeded(inodes);
    if (inodes.available >= needed + (this.diskAlarm === null ? 0 : diskClearingShare * needed)) return null;
    this.spareBytes = Math.min(this.spareBytes, 0); // reclaiming space deletes segments
    return this.alarm("disk_low", `is low on inodes${place}: ${inodes.available} free, ${needed} needed`);
  }

  /** The node needs room for a snapshot from the leader next to its own files. */
  private checkBytes(space: Volume, place: string): Alarm | null {
    const { disk } = this.resources;
    this.marginBytes = marginBytesOf(space);
    const needed = this.sum(imageBytes) + this.marginBytes;
    this.spareBytes = space.available - needed;
    const spareBytesMin = this.diskAlarm === null ? 0 : diskClearingShare * this.marginBytes;
    if (this.spareBytes >= spareBytesMin) return null;
    const { snapshots, partialSnapshots } = disk.usage();
    if (this.spareBytes < 0) this.spareBytes += partialSnapshots;
    // A received snapshot uses that room until its values are in segments.
    const receivedBytes = Math.min(
      snapshots - this.sum(checkpointBytes),
      this.sum(({ evictable }) => evictable),
    );
    if (this.spareBytes + Math.max(0, receivedBytes) >= spareBytesMin) return null;
    disk.shrinkReserveIfFull();
    return this.alarm(
      "disk_low",
      `is low on disk space${place}: ${sizeText(space.available)} free, ${sizeText(needed)} needed`,
    );
  }

  /** For the keys, the history and the cache of all groups. Bytes. */
  private get memoryBudget(): number {
    const limit = this.memoryLimitBytes;
    return (limit - Math.min(overheadBytesMax, 0.6 * limit)) / residentFactor;
  }

  /** The resident memory, without the recent work, above which the alarm is raised or stays. */
  private get alarmBytes(): number {
    const limit = this.memoryLimitBytes;
    if (this.memoryAlarm !== null) return clearingShare * residentShares.alarm * limit;
    const hasResidue = this.measurementsSinceWork < residue.measurements;
    return residentShares.alarm * limit + (hasResidue ? Math.min(residue.bytesMax, residue.share * limit) : 0);
  }

  private checkMemory(): Alarm | null {
    const { memoryLimitBytes: limit, memoryBudget: budget } = this;
    const hysteresis = this.memoryAlarm === null ? 1 : clearingShare;
    const used = this.sum(pinnedBytes);
    this.snapshotBytes = this.sum(snapshotBytes);
    this.measurementsSinceWork = this.work.peakBytes > residue.workShare * limit ? 0 : this.measurementsSinceWork + 1;
    const resident = this.measureResident();
    const { cache } = this.resources;
    const retained = this.sum((memory) => memory.retained);
    if (retained > 0 && (used + retained > budget || this.diskAlarm !== null))
      for (const group of this.node.hostedGroups) this.node.releaseRetained(group);
    this.sizeCache(used + retained);
    const awaitsCache = this.memoryAlarm === null && this.isCacheShrinking;
    cache.trim();
    const low = `is low on memory (limit ${sizeText(limit)})`;
    // The alarm is postponed while the cache shrinks or compiled code is freed, but the history must not go meanwhile.
    const liveBytes = Math.max(awaitsCache ? 0 : resident, this.uncachedBytesMin);
    const isOver = this.memoryAlarm !== null || used > budget || liveBytes > this.alarmBytes;
    const history = this.sum(({ pinnedHistory }) => pinnedHistory);
    const withNames = history === 0 ? 1 : 1 + this.sum(({ deletedNames }) => deletedNames) / history;
    const residentExcess = residentExcessBytes(liveBytes, limit) / withNames;
    this.excessBytes = isOver ? Math.max(used - clearingShare * budget, residentExcess) : 0;
    const suffices = this.excessBytes <= history;
    if (used > hysteresis * budget) {
      const usage = `keys and history take ${sizeText(used)} of the ${sizeText(budget)} allowed`;
      const canUpgrade = cache.bytes > 0 && this.sum(({ largeCount }) => largeCount) === 0;
      const hint = canUpgrade ? "; after proa cluster upgrade, large values need no memory" : "";
      const target = sizeText(clearingShare * budget);
      return this.alarm("data_too_large", `${low}: ${usage}, and must fall to ${target}${hint}`, suffices);
    }
    if (this.node.hostedGroups.some((group) => this.node.storeOf(group).memory.names > hysteresis * namesBytesMax))
      return this.alarm(
        "key_names_too_large",
        `has reached the limit of ${sizeText(namesBytesMax)} for the key names of one space`,
        this.node.hostedGroups.some((group) => this.mustDropNames(group)),
      );
    if (awaitsCache || resident <= this.alarmBytes) return null;
    const responses = this.sum((memory) => memory.responses);
    const hint = `, of which stored responses take ${sizeText(responses)} (see the setting request_bytes)`;
    const usage = `the process uses ${sizeText(resident)}${responses > notableResponsesShare * limit ? hint : ""}`;
    return this.alarm("process_too_large", `${low}: ${usage}`, suffices);
  }

  /** The cache leaves room for as much work in flight as there was recently. */
  private sizeCache(usedBytes: number): void {
    const { memoryLimitBytes: limit, memoryBudget: budget } = this;
    const residentRoom = residentShares.cache * limit - this.uncachedBytesMin - this.work.peakBytes;
    const room = Math.min(cacheShares.filled * budget - usedBytes, residentRoom);
    this.resources.cache.bytesMax = Math.max(room, cacheShares.kept * budget);
  }

  /**
   * The resident memory without the recent work, which has its own limit and which rejecting puts would not shrink. The
   * runtime lets garbage grow to a fifth of the data, which must not raise the alarm either.
   */
  private measureResident(): number {
    const { resources, memoryLimitBytes: limit } = this;
    const { usedBytes, peakBytes } = this.work;
    const resident = resources.residentBytes();
    const cachedBytes = this.sum(({ cached }) => cached);
    this.uncachedBytesMin = Math.min(this.uncachedBytesMin, resident - cachedBytes);
    this.collectedBytes = Math.min(this.collectedBytes, resident - cachedBytes);
    // Large requests leave garbage all the time, and each collection delays the small ones.
    const slackBytes = Math.min(peakBytes, residentShares.work * limit);
    // What the last collection kept for work that has since ended is garbage too. The next request would add to it.
    const liveBytes = Math.min(this.collectedBytes, this.uncachedBytesMin + usedBytes);
    const stepBytes = cachedBytes + liveBytes + residentShares.step * limit;
    const postponedBytes = Math.max(residentShares.collect * limit + slackBytes, stepBytes + slackBytes / 2);
    const criticalBytes = residentShares.critical * limit;
    const isDue = resident > Math.max(stepBytes, Math.min(criticalBytes, postponedBytes));
    // The memory of finished work returns only later. It raises no alarm, but clearing one on its account would flap.
    const workBytes = this.memoryAlarm === null ? peakBytes + slackBytes : usedBytes;
    const wouldAlarm = this.memoryAlarm === null && resident - workBytes > this.alarmBytes;
    // A node that rejects puts allocates too little for the runtime to collect what the store has dropped.
    const storedBytes = this.sum((memory) => pinnedBytes(memory) + memory.responses);
    this.storedBytesMax = Math.max(this.storedBytesMax, storedBytes);
    const notableBytes = Math.min(residentShares.step * limit, this.excessBytes > 0 ? this.excessBytes : Infinity);
    const mayClear = this.memoryAlarm !== null && this.storedBytesMax - storedBytes >= notableBytes;
    const awaitsCache = this.isCacheShrinking && resident <= limit;
    if ((!isDue && !wouldAlarm && !mayClear) || awaitsCache) return resident - workBytes;
    resources.collectGarbage();
    this.storedBytesMax = storedBytes;
    const collected = resources.residentBytes();
    this.collectedBytes = collected - cachedBytes;
    this.uncachedBytesMin = Math.max(0, this.collectedBytes - usedBytes);
    // Bulk calls of many kinds leave up to 40 MB of compiled code. Compiling again is cheaper than an alarm or a kill.
    const isCritical = collected > criticalBytes || collected - workBytes > residentShares.alarm * limit;
    const awaitsDiscard =
      isCritical && limit < discardLimitBytes && resources.discardCode?.() === true && this.memoryAlarm === null;
    return awaitsDiscard ? 0 : collected - workBytes;
  }

  private sum(bytesOf: (memory: StoreMemory) => number, groups = this.node.hostedGroups): number {
    return groups.reduce((sum, group) => sum + bytesOf(this.node.storeOf(group).memory), 0);
  }

  private alarm(cause: AlarmCause, text: string, suffices = false): Alarm {
    const [{ id: node }, kind] = [this.node, cause === "disk_low" ? "NOSPACE" : "NOMEMORY"] as const;
    return { kind, node, message: `node ${node} ${text}`, cause, history_suffices: suffices };
  }
}

/** The history whose removal lets a process of `residentBytes` clear its memory alarm. Bytes. */
export function residentExcessBytes(residentBytes: number, limitBytes: number): number {
  return (residentBytes - clearingShare * residentShares.alarm * limitBytes) / residentFactor;
}

/** Two measurements of one file system differ slightly. */
function isSameVolume(a: Volume, b: Volume | null): boolean {
  return a.size === b?.size && Math.abs(a.available - b.available) < 4 * mebibyte;
}

function bytesForNewFiles(volume: Volume | null): number {
  return (volume?.inodes?.available ?? Infinity) < inodesPerGroup ? 0 : (volume?.available ?? Infinity);
}

/** The memory that the cache cannot give back. */
function pinnedBytes({ pinnedData, pinnedHistory, keyCount, largeCount }: StoreMemory): number {
  return pinnedData + pinnedHistory + keyMemoryBytes * keyCount + referenceBytes * largeCount;
}

function snapshotBytes(memory: StoreMemory): number {
  return memory.viewed + memory.viewCount * Math.min(viewBufferBytes, imageBytes(memory));
}

/** The size of the snapshot that a leader sends. */
export function imageBytes({ data, history, keyCount }: StoreMemory): number {
  return data + history + keySnapshotBytes * keyCount;
}

/** The size of a local snapshot. Below feature level 7 it is the whole image. */
function checkpointBytes(memory: StoreMemory): number {
  return imageBytes(memory) - memory.evictable + referenceBytes * memory.largeCount;
}

/** The same without the history. */
function liveCheckpointCost(memory: StoreMemory): number {
  return checkpointCost(memory) - memory.pinnedHistory;
}

function checkpointCost(memory: StoreMemory): number {
  return checkpointBytes(memory) + memory.dirty;
}
