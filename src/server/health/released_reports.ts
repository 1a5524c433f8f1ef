/**
 * Compatibility (0.5.0): a node does not report whether dropping history would clear its alarm. The receiver estimates that
 * from the figures in the alarm's message, and from the spaces that both nodes host.
 */
import { type Alarm, causeOfAlarm } from "../../lib/alarms.ts";
import { marginBytesOf } from "../../lib/file_system_size.ts";
import { releasedShortage } from "../../lib/released_texts.ts";
import { membersOf, type Millis, type NodeId } from "../../raft/mod.ts";
import type { Node } from "../../store/groups/mod.ts";
import type { KeyValueStore } from "../../store/mod.ts";
import { DiskHistoryLimit, type DiskShortage, sumOf } from "./alarm_history.ts";
import { diskClearingShare } from "./disk_capacity.ts";
import { residentExcessBytes } from "./memory_capacity.ts";
import { imageBytes } from "./store_sizes.ts";
import type { Report } from "./report.ts";

type Figures = NonNullable<ReturnType<typeof releasedShortage>>;

/** The figures of a message are rounded, so an active alarm can seem to lack nothing. */
const shortageBytesMin = 1024 * 1024;

export class ReleasedReports {
  private readonly limits = new Map<NodeId, DiskHistoryLimit>();

  constructor(private readonly node: Pick<Node, "hostedGroups" | "inspect" | "storeOf">) {}

  /** Returns `report` as a current node would have sent it. */
  complete(peer: NodeId, report: Report, now: Millis): Report {
    const { node } = this;
    const limit = this.limits.get(peer) ?? new DiskHistoryLimit();
    this.limits.delete(peer);
    let limits: Partial<Report> = {};
    const alarms = report.alarms.map((alarm): Alarm => {
      const figures = alarm.history_suffices === undefined ? releasedShortage(alarm.message) : null;
      if (figures === null) return alarm;
      const stores = node.hostedGroups
        .filter((group) => membersOf(node.inspect(group).membership).includes(peer))
        .map((group) => node.storeOf(group));
      if (alarm.kind === "NOSPACE") {
        this.limits.set(peer, limit);
        limit.observe(now, [diskShortageOf(figures, stores)], stores);
        limits = { ...limits, diskHistoryBytesMax: limit.bytesMax };
        return { ...alarm, history_suffices: limit.suffices };
      }
      const { used, bound } = figures;
      const excessBytes = causeOfAlarm(alarm) === "data_too_large" ? used - bound : residentExcessBytes(used, bound);
      const suffices = excessBytes <= sumOf(stores.map(({ memory }) => memory.pinnedHistory));
      if (!suffices) limits = { ...limits, historyBytesMax: Infinity };
      return { ...alarm, history_suffices: suffices };
    });
    return { ...report, ...limits, alarms };
  }
}

function diskShortageOf({ unit, used, bound, folder }: Figures, stores: readonly KeyValueStore[]): DiskShortage {
  const [freesSegments, freesSnapshots] = [folder !== "snapshots", folder !== "segments"];
  if (unit === "inodes")
    return { bytes: 0, inodes: (1 + diskClearingShare) * used - bound, freesSegments, freesSnapshots };
  const marginBytesMax = marginBytesOf({ available: 0, size: Infinity });
  const marginBytes = Math.min(marginBytesMax, used - sumOf(stores.map(({ memory }) => imageBytes(memory))));
  const gapBytes = diskClearingShare * Math.max(0, marginBytes);
  const bytes = Math.max(shortageBytesMin, used + gapBytes - bound);
  // Such a node reclaims no garbage below this size.
  const reclaims = bytes / 2 > gapBytes;
  return { bytes, inodes: 0, freesSegments: freesSegments && reclaims, freesSnapshots: freesSnapshots && reclaims };
}
