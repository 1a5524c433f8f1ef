/**
 * Checks that a disk could lose its power at any moment: every range that its log or its recorded checkpoint refers to is
 * durable (rule V1), and is not deleted (rule V3).
 */
import type { GroupId, Index, Persist } from "../../raft/mod.ts";
import {
  payloadRangeOf,
  segmentName,
  type SegmentRange,
  snapshotName,
  type SnapshotReader,
} from "../../storage/mod.ts";
import { referencesIn } from "../../store/mod.ts";
import { check } from "../run/violation.ts";

/** What the next start of one group would read. */
interface Recorded {
  snapshot: string;
  payloads: { readonly index: Index; readonly range: SegmentRange }[];
}

export class SegmentReferences {
  /** By the name of the snapshot. */
  private readonly values = new Map<string, readonly SegmentRange[]>();
  private readonly recorded = new Map<GroupId, Recorded>();

  constructor(private readonly durableBytesOf: (name: string) => number) {}

  /** A snapshot was committed. It may replace the recorded snapshot, if that has the same name. */
  onSnapshot(snapshot: SnapshotReader): void {
    const name = snapshotName(snapshot.meta);
    this.values.set(name, referencesIn(snapshot));
    this.checkSnapshot(snapshot.meta.group, name, "V1");
  }

  onWrite({ group, entries }: Persist): void {
    for (const entry of entries) {
      const range = payloadRangeOf(entry);
      if (range !== null) this.checkRange(group, range, `entry ${entry.index}`, "V1");
    }
  }

  onDurable({ group, truncateFrom, compaction, entries }: Persist): void {
    const recorded = this.recorded.getOrInsert(group, { snapshot: "", payloads: [] });
    if (truncateFrom !== null) recorded.payloads = recorded.payloads.filter(({ index }) => index < truncateFrom);
    for (const entry of entries) {
      const range = payloadRangeOf(entry);
      if (range !== null) recorded.payloads.push({ index: entry.index, range });
    }
    if (compaction === null) return;
    recorded.payloads = recorded.payloads.filter(({ index }) => index > compaction.compacted.index);
    recorded.snapshot = snapshotName({ group, ...compaction.snapshot });
    this.checkSnapshot(group, recorded.snapshot, "V3");
  }

  /** A repair has stored the entry with its payload. */
  onRewritten(group: GroupId, index: Index): void {
    const recorded = this.recorded.get(group);
    if (recorded !== undefined) recorded.payloads = recorded.payloads.filter((payload) => payload.index !== index);
  }

  /** The drop of a group is durable. */
  onDropped(group: GroupId): void {
    this.recorded.delete(group);
  }

  onRemoved(name: string): void {
    const [group = 0, segment] = name.split("-").map((part) => Number.parseInt(part));
    const { snapshot = "", payloads = [] } = this.recorded.get(group) ?? {};
    const isInSnapshot = this.values.get(snapshot)?.some((range) => range.segment === segment) === true;
    check(!isInSnapshot, "V3", () => `${name} is deleted, although the recorded checkpoint ${snapshot} refers to it`);
    const entry = payloads.find(({ range }) => range.segment === segment);
    check(entry === undefined, "V3", () => `${name} is deleted, although entry ${entry?.index} refers to it`);
  }

  private checkSnapshot(group: GroupId, name: string, rule: "V1" | "V3"): void {
    for (const range of this.values.get(name) ?? []) this.checkRange(group, range, name, rule);
  }

  private checkRange(group: GroupId, range: SegmentRange, owner: string, rule: "V1" | "V3"): void {
    const name = segmentName(group, range.segment);
    const isDurable = range.offset + range.length <= this.durableBytesOf(name);
    check(isDurable, rule, () => `${owner} refers to offset ${range.offset} of ${name}, which is not durable`);
  }
}
