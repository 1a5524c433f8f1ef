/** What the checks need to know of a run besides the reference stores: the spaces, backups and policy of the cluster. */
import { defaultSpace, payloadStamp } from "../../../wire/mod.ts";
import type { Entry } from "../../../raft/mod.ts";
import type { Store } from "../../../store/mod.ts";
import { scheduleIn, resultIn } from "../../../service/backup/schedule.ts";
import type { WatchedGroup, WatchedGroups } from "../../checks/watched_groups.ts";
import type { ReferencePolicy } from "../../model/reference_policy.ts";
import { check } from "../../run/violation.ts";

/** The one space besides `default` in which clients keep keys. */
export const otherSpace = "s";

export class Ledger {
  /** The last entry of `default` that was applied anywhere. */
  appliedIndex = 0;
  backupTarget: string | null = null;
  /** The lowest `backup_keep` so far. */
  backupKeep = Infinity;
  readonly backupTargets = new Set<string | null>();
  verifiedBackup: string | null = null;
  /** The newest policy revision that revoked something and was acknowledged. Only such a policy binds the other spaces. */
  revokedFloor = 0;
  /** By space, the highest revision whose compaction was acknowledged. */
  readonly compactions = new Map<string, number>();
  /** By group and revision, the oldest policy revision under which a watcher may see the changes. */
  private readonly watchFloors: Map<number, number>[] = [];

  constructor(private readonly groups: WatchedGroups) {}

  of(space: string): WatchedGroup {
    return this.groups.of(space === defaultSpace ? 0 : (this.groups.of(0).reference.spaces.idOf(space) ?? -1));
  }

  get spaces(): readonly string[] {
    return this.groups.of(0).reference.spaces.idOf(otherSpace) === undefined
      ? [defaultSpace]
      : [defaultSpace, otherSpace];
  }

  get policy(): ReferencePolicy {
    return this.groups.of(0).reference.store.policy;
  }

  /** The policies from `revision` on. */
  policiesFrom(revision: number): readonly ReferencePolicy[] {
    if (revision >= this.policy.revision) return [this.policy];
    const all = new Set(this.groups.of(0).reference.states.map(({ policy }) => policy));
    return [...all].filter((policy) => policy.revision >= revision);
  }

  watchFloorOf(space: string, revision: number): number {
    return this.watchFloors[this.of(space).group]?.get(revision) ?? 0;
  }

  /** Returns false if the entry is not a new entry of `default`. */
  record(group: number, { index }: Entry, store: Store): boolean {
    if (group !== 0 || index <= this.appliedIndex) return false;
    this.appliedIndex = index;
    const schedule = scheduleIn(store.records);
    this.backupTarget = schedule?.to ?? null;
    this.backupKeep = Math.min(this.backupKeep, schedule?.keep ?? Infinity);
    this.backupTargets.add(this.backupTarget);
    this.verifiedBackup = resultIn(store.records)?.last?.address ?? null;
    return true;
  }

  /** Compares the first store that has applied `entry` with the reference. State hashes cover the other nodes. */
  compare({ group, reference }: WatchedGroup, entry: Entry, store: Store): void {
    const { revision, keys, policy, leases } = reference.store;
    const actual = [store.revision, store.keyCount, store.rules.revision, leasesText(store.leases())].join("; ");
    const expected = [revision, keys.size, policy.revision, leasesText(leases.values())].join("; ");
    check(
      actual === expected,
      "C5",
      () => `after entry ${entry.index}, the revision, keys, policy and leases are "${actual}", not "${expected}"`,
    );
    const stamp = entry.kind === "commands" ? payloadStamp(entry.payload) : 0;
    const floors = (this.watchFloors[group] ??= new Map());
    for (const change of reference.store.changesAfter(reference.revisionAt(entry.index - 1)))
      floors.set(change.revision, group === 0 ? stamp : Math.min(stamp, this.revokedFloor));
  }
}

function leasesText(
  leases: Iterable<{ readonly id: number; readonly renewal: number; readonly remainingMs: number }>,
): string {
  return Array.from(leases, ({ id, renewal, remainingMs }) => `${id}/${renewal}/${remainingMs}`).join();
}
