/** The large values of one incarnation: the real segments and cache, and the check that neither leaks (I14). */
import { SegmentStore } from "../../storage/mod.ts";
import type { Node } from "../../store/groups/mod.ts";
import { ValueCache } from "../../store/mod.ts";
import { CorruptError } from "../../lib/errors.ts";
import type { GroupId } from "../../raft/mod.ts";
import { encodeQuery } from "../workload/queries.ts";
import type { Plan } from "../run/plan.ts";
import type { SimDisk } from "./disk.ts";

export class SimValues extends ValueCache {
  readonly segments: SegmentStore;
  private loads = 0;
  private isInspected = false;

  constructor(
    private readonly disk: SimDisk,
    private readonly plan: Plan,
  ) {
    super(plan.values.cacheBytes);
    this.segments = new SegmentStore(disk.openSegments(plan.values.loadMs), plan.values.limits);
  }

  /** A whole node sizes its cache from a memory budget that no run fills, so the plan lowers the result. */
  override trim(): void {
    this.bytesMax = Math.min(this.bytesMax, this.plan.values.cacheBytes);
    if (!this.isInspected) super.trim();
  }

  override get isWaiting(): boolean {
    return !this.isInspected && super.isWaiting;
  }

  override addLoading(bytes: number): void {
    if (this.isInspected) return;
    this.loads += Math.sign(bytes);
    super.addLoading(bytes * this.plan.values.loadWeight);
  }

  /** Runs a check that reads values at once, and leaves the cache as it is. Skips it if the read could fail. */
  inspect<T>(read: () => T): T | null {
    return this.disk.hasCorruptValues ? null : this.atOnce(read);
  }

  private atOnce<T>(read: () => T): T {
    const { bytesMax } = this;
    [this.isInspected, this.disk.loadsAtOnce, this.bytesMax] = [true, true, 0];
    try {
      return read();
    } finally {
      [this.isInspected, this.disk.loadsAtOnce, this.bytesMax] = [false, false, bytesMax];
    }
  }

  /** What an idle node holds without need, or has not repaired; null if nothing. `groups` have a healthy majority. */
  leakOf(node: Node, groups = node.hostedGroups): string | null {
    const stores = node.hostedGroups.map((group) => {
      const { memory, files } = node.storeOf(group);
      return { group, ...memory, cached: files?.large.cachedBytes ?? 0 };
    });
    const sumOf = (field: "cached" | "segments"): number => stores.reduce((sum, store) => sum + store[field], 0);
    const fileBytes = [...this.segments.disk.list().values()].reduce((sum, bytes) => sum + bytes, 0);
    if (this.loads > 0) return `${this.loads} loads`;
    if (this.bytes !== sumOf("cached")) return `${this.bytes} bytes of cache for values of ${sumOf("cached")} bytes`;
    if (fileBytes !== sumOf("segments") && !this.disk.hasCorruptValues)
      return `${fileBytes} bytes of files for segments of ${sumOf("segments")} bytes`;
    for (const { group, evictable } of stores.filter((store) => groups.includes(store.group))) {
      if (node.corruptionOf(group) !== null || !this.scrub(node, group)) return `corrupt data in group ${group}`;
      const [segments, { log, snapshot, role }] = [this.segments.of(group), node.inspect(group)];
      // A transfer to a silent follower stays open for as long as the log could continue it.
      const transfers =
        role.kind === "leader" ? [...role.progress.values()].flatMap(({ sending }) => sending ?? []) : [];
      const isSending = transfers.some((transfer) => transfer.snapshot.index >= log.compacted.index);
      if (segments.isHeld && !isSending) return `a reader of the segments of group ${group}`;
      if (segments.compactedIndex !== log.compacted.index) return `the segments of the compacted log of group ${group}`;
      if (segments.hasObsolete) continue; // the reclaimer waits for that transfer
      let [garbage, dead] = [0, 0];
      for (const { number, bytes } of segments.settled()) {
        const live = node.storeOf(group).files?.large.liveBytes.get(number) ?? 0;
        if (live === 0) dead += bytes;
        else garbage += bytes - live;
      }
      const slack = 3 * segments.limits.segmentBytes;
      if (garbage > evictable / 2 + slack) return `${garbage} bytes of garbage for ${evictable} in group ${group}`;
      if (dead > Math.max(this.plan.limits.snapshotSizeBytes, snapshot?.bytes ?? 0) + slack)
        return `${dead} bytes of unused segments in group ${group}`;
    }
    return null;
  }

  /** Reads every value, as a backup does. Returns whether all are intact. */
  private scrub(node: Node, group: GroupId): boolean {
    const store = node.storeOf(group);
    if (store.isApplying) return false;
    const image = store.image();
    try {
      this.atOnce(() => {
        while (image.next(1024 * 1024) !== null);
      });
      return true;
    } catch (error) {
      if (!(error instanceof CorruptError && this.disk.hasCorruptValues)) throw error;
      // Any request starts the turn in which the replica reports the corruption.
      node.read(
        group,
        { queries: encodeQuery({ kind: "get", key: "\0" }), count: 1, consistency: "stale" },
        () => undefined,
      );
      return false;
    } finally {
      image.close();
    }
  }
}
