/**
 * The records of each group of a run, including removed groups: its safety checker, client history and reference store.
 */
import { assert } from "../../lib/assert.ts";
import type { GroupId, Index, Membership } from "../../raft/mod.ts";
import type { Reference } from "../model/reference.ts";
import type { ClientHistory } from "./history.ts";
import type { RecordedTimes } from "./recorded_times.ts";
import type { Safety } from "./safety.ts";

export interface WatchedGroup {
  readonly group: GroupId;
  readonly safety: Safety;
  readonly times: RecordedTimes;
  readonly reference: Reference;
  readonly history: ClientHistory;
  /** The highest feature level that a replica has reached. */
  level: number;
}

export class WatchedGroups {
  private readonly groups = new Map<GroupId, WatchedGroup>();
  /** Called when a group other than the first is bootstrapped by its first node. */
  onBootstrapped: (watched: WatchedGroup) => void = () => undefined;

  constructor(private readonly make: (group: GroupId, founders: Membership) => WatchedGroup) {}

  get all(): Iterable<WatchedGroup> {
    return this.groups.values();
  }

  clear(): void {
    this.groups.clear();
  }

  /** All nodes must be down, and must replay the whole log. That rebuilds the reference, while the history begins again. */
  giveUpAfter(group: GroupId, index: Index): void {
    const { safety, history, level } = this.of(group);
    safety.giveUpAfter(index);
    const watched = { ...this.make(group, safety.configurations.current.membership), safety, level };
    // A value identifies its write.
    for (let used = history.newValueId(); used > 0; used--) watched.history.newValueId();
    this.groups.set(group, watched);
  }

  of(group: GroupId): WatchedGroup {
    const watched = this.groups.get(group);
    assert(watched !== undefined, "the group was never founded");
    return watched;
  }

  /** Returns the group, and bootstraps it with `founders` if no node has done so yet. */
  getOrBootstrap(group: GroupId, founders: () => Membership): WatchedGroup {
    const known = this.groups.get(group);
    if (known !== undefined) return known;
    const watched = this.make(group, founders());
    this.groups.set(group, watched);
    if (group !== 0) this.onBootstrapped(watched);
    return watched;
  }
}
