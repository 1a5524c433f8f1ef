/**
 * Keeps a restored or recovered cluster from issuing the revisions, lease ids and terms that its predecessor issued after
 * the saved state. Clients may still hold those. The lineage tells them that the cluster continues their own.
 */
import { assert } from "../lib/assert.ts";
import { ProaError } from "../lib/errors.ts";
import { lineageChange, recoveryChange } from "../service/cluster/lineage.ts";
import { sealIn, type Store, unsealing } from "../store/mod.ts";
import { featureLevels, type Space } from "../wire/mod.ts";
import type { Survivor } from "./survivor.ts";
import { imageSlices } from "./backup_reader.ts";
import type { OfflineSegments, RestoredGroup, RestoreOptions } from "../storage/mod.ts";
import { epochAt, type GroupId, type Membership, nextEpoch } from "../raft/mod.ts";

/** The lease ids that a cluster without a new epoch skips. Renewals use up lease ids too. */
const leaseIdBumpMin = 1e10;

/** The state of one space, and the log position at which it was saved. */
export type SavedState = Pick<Survivor, "store" | "replica" | "last">;

interface NewCluster {
  readonly clusterId: string;
  readonly membership: Membership;
  /** Without an epoch, the revisions continue as in etcd. */
  readonly beginsEpoch: boolean;
  /** How many revisions are skipped before any epoch. */
  readonly revisionBump: number;
  readonly wallTimeMs: number;
  /** Where the stores keep their large values; null if all values are in memory. */
  readonly segments: OfflineSegments | null;
}

export interface Fencing {
  /** How many revisions `default` skips at least. */
  readonly skippedRevisions: number;
  /** What the operator must know about clients of the old cluster. */
  readonly notes: readonly string[];
}

/**
 * Returns the groups of the new cluster. An epoch changes only their terms, so nodes that restore at different times have
 * the same state. Without an epoch, the lease ids depend on `clusterId`, so that two clusters from one backup use different
 * ids. Throws as {@link requireClock} does.
 */
export function fencedGroups(
  main: SavedState,
  spaces: readonly { readonly space: Space; readonly survivor: SavedState }[],
  { clusterId, membership, beginsEpoch, revisionBump, wallTimeMs, segments }: NewCluster,
): Omit<RestoreOptions, "owner"> & Fencing {
  assert(/^[0-9a-f]{32}$/.test(clusterId), "the new cluster id is not hexadecimal, so it yields no lease ids");
  assert(main.replica === null || revisionBump === 0, "revisions were to be skipped in a replica");
  assert(main.replica !== null || main.store.level >= featureLevels.epochs, "the new cluster's level has no epochs");
  // A space that is listed without a group would start empty.
  const listed = main.store.spaces.list.map(({ id }) => id).join();
  assert(listed === spaces.map(({ space }) => space.id).join(), "the new cluster lists other spaces than it has");
  const states = [main, ...spaces.map(({ survivor }) => survivor)];
  const stores = main.replica === null ? states.map(({ store }) => store) : [];
  for (const store of stores) if (sealIn(store.records) !== null) store.amend({ records: [unsealing] });
  if (beginsEpoch) requireClock(wallTimeMs);
  const savedRevision = main.store.revision;
  for (const store of stores) {
    store.bumpRevision(revisionBump);
    if (!beginsEpoch) store.skipLeaseIds(leaseIdBumpMin + Number.parseInt(clusterId.slice(-9), 16));
  }
  const epochAfter = ({ store, last }: SavedState): number =>
    beginsEpoch ? nextEpoch({ wallTimeMs, above: Math.max(last.term, store.revision, store.leaseIndex.count) }) : 0;
  const isCheckpoint = segments !== null && main.replica === null;
  const groupOf = (group: GroupId, saved: SavedState): RestoredGroup => {
    const { store, replica, last } = saved;
    const { base, entries } = replica ?? { base: last, entries: [] };
    const copyImage: RestoredGroup["copyImage"] = (append) => {
      for (const slice of replica?.snapshotSlices() ?? imageSlices(store, { isCheckpoint })) append(slice);
    };
    return { group, index: base.index, term: base.term, epoch: epochAfter(saved), entries, membership, copyImage };
  };
  const others = spaces.map(({ space, survivor }) => groupOf(space.id, survivor));
  const skippedRevisions = main.replica === null ? Math.max(epochAfter(main), main.store.revision) - savedRevision : 0;
  const notes = [
    ...(beginsEpoch && main.replica === null ? [epochNote(epochAfter(main))] : []),
    ...(states.some((saved) => epochAfter(saved) > epochAt(wallTimeMs)) ? [clockBehindNote] : []),
    ...(!beginsEpoch && revisionBump > 0 ? [bumpNote(revisionBump)] : []),
    ...(stores.some((store) => Iterator.from(store.leases()).some(() => true)) ? [leasesNote] : []),
  ];
  return { ...groupOf(0, main), others, ...(isCheckpoint && { segments }), skippedRevisions, notes };
}

/** Throws LOCAL_RESOURCE if no epoch can begin at this time. A clock that is reset at each boot would repeat an epoch. */
export function requireClock(wallTimeMs: number): void {
  if (epochAt(wallTimeMs) > 0) return;
  const year = new Date(wallTimeMs).getUTCFullYear();
  throw new ProaError(
    "LOCAL_RESOURCE",
    `Cannot keep the fencing tokens rising: the clock of this host shows the year ${year}`,
    {
      hint: "nothing was changed; set the clock, and repeat the command",
    },
  );
}

export const reusedRevisionsWarning =
  "fencing tokens do not keep rising: the revisions that the old cluster used after this state are issued again";

const clockBehindNote =
  "proa: warning: the clock of this host is behind the revisions of the new cluster; until it has caught up, another " +
  "restore or recovery may repeat fencing tokens";

const leasesNote =
  "leases are kept, but not the keys that were attached later; restart lock holders that use the etcd or HTTP API";

function epochNote(epoch: number): string {
  return `revisions and lease ids continue above ${epoch}, so that fencing tokens keep rising`;
}

function bumpNote(count: number): string {
  return `skipped ${count} revisions; fencing tokens keep rising only if no cluster has used a higher revision since this state`;
}

/** Lets running clients of the cluster `clusterId` follow its recovery, and keeps them from returning. */
export function recordRecovery(store: Store, clusterId: string): void {
  const records = [recoveryChange(store.records, clusterId)];
  if (typeof store.records.after(records) !== "string") store.amend({ records });
}

/** Gives a restored store that has no lineage the one that the cluster `clusterId` reported. Returns whether it did. */
export function inheritLineage(store: Store, clusterId: string): boolean {
  const records = [lineageChange(clusterId)];
  if (typeof store.records.after(records) === "string") return false;
  store.amend({ records });
  return true;
}
