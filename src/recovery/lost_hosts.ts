/** A recovery removes every host but the survivor's, so it ends their certificates of root as a removal does. */
import { deleteChange, issuedIn, revocationRecords, storeChange } from "../service/access/certificate_records.ts";
import type { Store } from "../store/mod.ts";

/** The certificates of the survivor's host stay valid, and belong to its node in the cluster `clusterId`. */
export function revokeLostHosts(
  store: Store,
  survivor: { readonly id: number; readonly clusterId: string },
  clusterId: string,
  now: number,
): void {
  const records = issuedIn(store.records).flatMap((certificate) => {
    const { host } = certificate;
    if (host?.clusterId !== survivor.clusterId) return [];
    if (host.node === survivor.id) return [storeChange({ ...certificate, host: { ...host, clusterId } })];
    return [deleteChange(certificate), ...revocationRecords({ ...certificate, revokedAt: now }, "store")];
  });
  if (records.length > 0 && typeof store.records.after(records) !== "string") store.amend({ records });
}
