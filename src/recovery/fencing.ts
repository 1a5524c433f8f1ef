/**
 * Keeps a restored or recovered cluster from issuing the revisions, lease ids and terms that its predecessor issued after
 * the saved state. Clients may still hold those. The lineage tells them that the cluster continues their own.
 */
import { assert } from "../lib/assert.ts";
import { lineageChange, recoveryChange } from "../service/cluster/lineage.ts";
import type { Store } from "../store/mod.ts";
import { defaultRevisionBump, floorLevel, type Space } from "../wire/mod.ts";
import type { Survivor } from "./survivor.ts";
import { imageSlices } from "./backup_reader.ts";
import type { OfflineSegments, RestoredGroup, RestoreOptions } from "../storage/mod.ts";
import type { GroupId, Membership } from "../raft/mod.ts";

/** The term is the fencing token of `proa/raft`. */
const replicaTermBump = 1_000_000;
/** Renewals use up lease ids too. */
const leaseIdBumpMin = 10 * defaultRevisionBump;

/** The state of one space, and the log position at which it was saved. */
export type SavedState = Pick<Survivor, "store" | "replica" | "last">;

interface NewCluster {
  readonly clusterId: string;
  readonly membership: Membership;
  readonly revisionBump: number;
  /** Only a restore lets the operator choose `revisionBump`. */
  readonly origin: "restore" | "recovery";
  /** Where the stores keep their large values; null if all values are in memory. */
  readonly segments: OfflineSegments | null;
}

/**
 * Fences the stores of `default` and of `spaces`, and returns the groups of the new cluster. The lease ids also depend on
 * `clusterId`, so that two clusters from one backup use different ids.
 */
export function fencedGroups(
  main: SavedState,
  spaces: readonly { readonly space: Space; readonly survivor: SavedState }[],
  { clusterId, membership, revisionBump, origin, segments }: NewCluster,
): Omit<RestoreOptions, "owner"> & { readonly notes: readonly string[] } {
  assert(/^[0-9a-f]{32}$/.test(clusterId), "the new cluster id is not hexadecimal, so it yields no lease ids");
  assert(main.replica === null || revisionBump === 0, "revisions were to be skipped in a replica");
  assert(main.replica !== null || main.store.level >= floorLevel, "the new cluster's feature level is below the floor");
  // A space that is listed without a group would start empty.
  const listed = main.store.spaces.list.map(({ id }) => id).join();
  assert(listed === spaces.map(({ space }) => space.id).join(), "the new cluster lists other spaces than it has");
  const stores = main.replica === null ? [main.store, ...spaces.map(({ survivor }) => survivor.store)] : [];
  for (const store of stores) {
    const { revision } = store;
    store.bumpRevision(revisionBump);
    assert(store.revision === revision + revisionBump, "a store did not skip its revisions");
    store.skipLeaseIds(leaseIdBumpMin + Number.parseInt(clusterId.slice(-9), 16));
  }
  const isCheckpoint = segments !== null && main.replica === null;
  const groupOf = (group: GroupId, { store, replica, last }: SavedState): RestoredGroup => {
    const { base, entries } = replica ?? { base: last, entries: [] };
    const copyImage: RestoredGroup["copyImage"] = (append) => {
      for (const slice of replica?.snapshotSlices() ?? imageSlices(store, { isCheckpoint })) append(slice);
    };
    const termBump = replica === null ? 0 : replicaTermBump;
    return { group, index: base.index, term: base.term, termBump, entries, membership, copyImage };
  };
  const others = spaces.map(({ space, survivor }) => groupOf(space.id, survivor));
  const notes = fencingNotes(stores, revisionBump, origin);
  return { ...groupOf(0, main), others, ...(isCheckpoint && { segments }), notes };
}

export const reusedRevisionsWarning =
  "fencing tokens do not keep rising: the revisions that the old cluster used after this state are issued again";

/** What the operator must know about clients of the old cluster. */
function fencingNotes(stores: readonly Store[], revisionBump: number, origin: NewCluster["origin"]): readonly string[] {
  const hasLeases = stores.some((store) => Iterator.from(store.leases()).some(() => true));
  const remedy = origin === "restore" ? ", unless you restore with a higher --bump-revision" : "";
  return [
    ...(revisionBump === 0
      ? []
      : [
          `skipped ${revisionBump} revisions, so that fencing tokens keep rising; they do not if the old cluster ` +
            `has written more since this state, or if this is a second ${origin}${remedy}`,
        ]),
    ...(hasLeases
      ? [
          "leases are kept, but not the keys that were attached later; restart lock holders that use the etcd or HTTP API",
        ]
      : []),
  ];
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
