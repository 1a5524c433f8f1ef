/**
 * Keeps a restored or recovered cluster from issuing the revisions, lease ids and terms that its predecessor issued after
 * the saved state. Clients may still hold those.
 */
import type { Store } from "../store/mod.ts";
import { defaultRevisionBump } from "../wire/mod.ts";

/** The term is the fencing token of `proa/raft`. */
export const replicaTermBump = 1_000_000;
/** Renewals use up lease ids too. */
const leaseIdBumpMin = 10 * defaultRevisionBump;

/** The lease ids also depend on `clusterId`, so that two clusters from one backup use different ids. */
export function fenceStore(store: Store, clusterId: string, revisionBump: number): void {
  store.bumpRevision(revisionBump);
  store.skipLeaseIds(leaseIdBumpMin + Number.parseInt(clusterId.slice(-9), 16));
}

export const reusedRevisionsWarning =
  "fencing tokens do not keep rising: the revisions that the old cluster used after this state are issued again";

/** What the operator must know about clients of the old cluster. */
export function fencingNotes(stores: readonly Store[], revisionBump: number): readonly string[] {
  const hasLeases = stores.some((store) => Iterator.from(store.leases()).some(() => true));
  return [
    ...(revisionBump === 0
      ? []
      : [
          `skipped ${revisionBump} revisions, so that fencing tokens keep rising; they do not if the old cluster ` +
            "has written more since this state, or if this is a second restore, unless you restore with a higher --bump-revision",
        ]),
    ...(hasLeases
      ? [
          "leases are kept, but not the keys that were attached later; restart lock holders that use etcd, HTTP or proa up to 0.3.0",
        ]
      : []),
  ];
}
