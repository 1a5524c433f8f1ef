/** Watches this node's disk and memory, raises an alarm before either runs out, and reclaims disk space. */
import type { Alarm, AlarmCause } from "../../lib/alarms.ts";
import type { Node } from "../../store/groups/mod.ts";
import type { ValueCache } from "../../store/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import type { DiskSpace } from "../../storage/mod.ts";
import { sizeText } from "../../lib/size.ts";

export interface Resources {
  readonly disk: Pick<DiskSpace, "measure" | "usage" | "ensureReserve" | "shrinkReserveIfFull">;
  readonly cache: Pick<ValueCache, "bytesMax" | "trim">;
  /** Returns the space of compacted log entries to the file system, copying at most the given bytes. */
  readonly shrinkLog: (copyBytesMax: number) => void;
  readonly readMemoryLimit: () => number;
  readonly collectGarbage: () => void;
  readonly residentBytes: () => number;
}

const mebibyte = 1024 * 1024;
/** Free disk space for writes that are in flight when the alarm is raised, and for deletes afterwards. */
const marginBytesMax = 128 * mebibyte;
/** Memory for the runtime, connections and buffers under load. */
const overheadBytesMax = 256 * mebibyte;
/** Resident memory for each byte of the store, with allocation sizes and uncollected garbage. */
const residentFactor = 1.35;
/** Shares of the limit. Above `collect`, garbage is collected after each `step` of growth. Above `pressure`, the history yields. */
const residentShares = { collect: 0.75, step: 0.03, pressure: 0.78, alarm: 0.85 };
/** The history is shortened when the store reaches the first share of its budget, but not below the second. */
const historyShares = { pressure: 0.9, kept: 0.05 };
/** The cache fills the budget up to the first share, and keeps the second however much the keys take. */
const cacheShares = { filled: 0.8, kept: 0.02 };
/** The memory alarm clears at this share of the threshold that raised it. */
const clearingShare = 0.95;
/** What a key costs beyond its name and value: in memory, and in a snapshot. */
const keyMemoryBytes = 160;
const keySnapshotBytes = 48;
/** A store addresses its key names with 31 bits. The rest is a margin for writes in flight. */
const namesBytesMax = 1792 * mebibyte;
/** Shrinking the log blocks the node, so it copies no more than this. */
const copyBytesMax = 16 * mebibyte;

export class Capacity {
  memoryLimitBytes: number;
  private diskAlarm: Alarm | null = null;
  private memoryAlarm: Alarm | null = null;
  /** Free bytes beyond the threshold of the disk alarm. */
  private spareBytes = Infinity;
  private marginBytes = 0;
  private needsShrink = true;
  /** The least resident memory since the last forced collection. Bytes. */
  private residentBytesMin = 0;

  constructor(
    private readonly node: Node,
    private readonly resources: Resources,
  ) {
    this.memoryLimitBytes = resources.readMemoryLimit();
  }

  get alarms(): readonly Alarm[] {
    return [this.diskAlarm, this.memoryAlarm].filter((alarm) => alarm !== null);
  }

  /** Returns whether an alarm was raised or cleared. */
  measure(): boolean {
    const before = this.alarms.length;
    this.diskAlarm = this.checkDisk();
    this.memoryAlarm = this.checkMemory();
    return this.alarms.length !== before;
  }

  /** The most history that any one group may hold. Groups with a small history leave their share to the others. */
  historyBytesMax(): number {
    const { node, memoryBudget: budget } = this;
    const sizes = node.hostedGroups.map((group) => node.storeOf(group).memory.history).sort((a, b) => a - b);
    const historyBytes = sizes.reduce((sum, size) => sum + size, 0);
    const spareBytes = Math.min(
      historyShares.pressure * budget - this.pinnedBytes,
      residentShares.pressure * this.memoryLimitBytes - this.residentBytesMin,
    );
    let room = Math.max(historyBytes + spareBytes, historyShares.kept * budget);

    for (const [at, size] of sizes.slice(0, -1).entries()) {
      if (size * (sizes.length - at) > room) return Math.floor(room / (sizes.length - at));
      room -= size;
    }
    return Math.floor(room);
  }

  hasRoomForSnapshot(group: GroupId): boolean {
    const available = this.resources.disk.measure()?.available ?? Infinity;
    return available > this.bytesOf([group, ...this.node.snapshottingGroups], keySnapshotBytes) + mebibyte;
  }

  /** The threshold of the disk alarm, and room for the log and one more snapshot to grow. */
  diskReserveBytes(): number {
    return 2 * this.bytesOf(this.node.hostedGroups, keySnapshotBytes) + 1.5 * this.marginBytes;
  }

  /** When the disk is close to its alarm, replaces the log by snapshots and shrinks the log file. Not within a turn. */
  reclaimDisk(): void {
    const { node, resources } = this;
    const { disk } = resources;
    disk.ensureReserve(this.spareBytes - this.marginBytes / 2);
    if (this.spareBytes > this.marginBytes) return;
    const available = disk.measure()?.available ?? 0;
    if (this.needsShrink && available > mebibyte) resources.shrinkLog(Math.min(copyBytesMax, available / 2));
    const { log, snapshots } = disk.usage();
    this.needsShrink = log + snapshots - this.bytesOf(node.hostedGroups, keySnapshotBytes) > this.marginBytes / 8;
    if (!this.needsShrink) return;
    this.needsShrink = node.hostedGroups.filter((group) => node.compactLog(group)).length > 0;
  }

  /** The node needs room for a new snapshot next to the old one, because only a snapshot frees disk space. */
  private checkDisk(): Alarm | null {
    const { disk } = this.resources;
    const space = disk.measure();
    if (space === null) return null;
    this.marginBytes = Math.min(marginBytesMax, space.size / 3);
    const needed = this.bytesOf(this.node.hostedGroups, keySnapshotBytes) + this.marginBytes;
    this.spareBytes = space.available - needed;
    if (this.spareBytes < 0) this.spareBytes += disk.usage().partialSnapshots;
    if (this.spareBytes >= (this.diskAlarm === null ? 0 : this.marginBytes / 8)) return null;
    disk.shrinkReserveIfFull();
    return this.alarm(
      "disk_low",
      `is low on disk space: ${sizeText(space.available)} free, ${sizeText(needed)} needed`,
    );
  }

  /** For the keys and the history of all groups. Bytes. */
  private get memoryBudget(): number {
    const limit = this.memoryLimitBytes;
    return (limit - Math.min(overheadBytesMax, 0.6 * limit)) / residentFactor;
  }

  private checkMemory(): Alarm | null {
    const { memoryLimitBytes: limit, memoryBudget: budget } = this;
    const hysteresis = this.memoryAlarm === null ? 1 : clearingShare;
    const used = this.pinnedBytes;
    const { cache } = this.resources;
    cache.bytesMax = Math.max(cacheShares.filled * budget - used, cacheShares.kept * budget);
    cache.trim();
    const low = `is low on memory (limit ${sizeText(limit)})`;
    if (used > hysteresis * budget) {
      const usage = `keys and history take ${sizeText(used)} of the ${sizeText(budget)} allowed`;
      return this.alarm("data_too_large", `${low}: ${usage}, and must fall to ${sizeText(clearingShare * budget)}`);
    }
    if (this.node.hostedGroups.some((group) => this.node.storeOf(group).memory.names > hysteresis * namesBytesMax))
      return this.alarm(
        "key_names_too_large",
        `has reached the limit of ${sizeText(namesBytesMax)} for the key names of one space`,
      );
    const resident = this.measureResident();
    if (resident <= hysteresis * residentShares.alarm * limit) return null;
    return this.alarm("process_too_large", `${low}: the process uses ${sizeText(resident)}`);
  }

  /** The runtime lets garbage grow to a fifth of the data, which must not raise the alarm. */
  private measureResident(): number {
    const { resources, memoryLimitBytes: limit } = this;
    const resident = resources.residentBytes();
    this.residentBytesMin = Math.min(this.residentBytesMin, resident);
    const stepBytes = this.residentBytesMin + residentShares.step * limit;
    const isDue = resident > Math.max(residentShares.collect * limit, stepBytes);
    const wouldAlarm = this.memoryAlarm === null && resident > residentShares.alarm * limit;
    if (!isDue && !wouldAlarm) return resident;

    resources.collectGarbage();
    return (this.residentBytesMin = resources.residentBytes());
  }

  /** The memory of all stores that the cache cannot give back. */
  private get pinnedBytes(): number {
    const { node } = this;
    const evictable = node.hostedGroups.reduce((sum, group) => sum + node.storeOf(group).memory.evictable, 0);
    return this.bytesOf(node.hostedGroups, keyMemoryBytes) - evictable;
  }

  private bytesOf(groups: readonly GroupId[], bytesPerKey: number): number {
    return groups.reduce((sum, group) => {
      const { memory, keyCount } = this.node.storeOf(group);
      return sum + memory.data + memory.history + bytesPerKey * keyCount;
    }, 0);
  }

  private alarm(cause: AlarmCause, text: string): Alarm {
    const { id: node } = this.node;
    return { kind: cause === "disk_low" ? "NOSPACE" : "NOMEMORY", node, message: `node ${node} ${text}`, cause };
  }
}
