/** Replaces a cluster with its own CA by a restore of its backup, at the addresses of its members. */
import { assert } from "../../../../lib/assert.ts";
import { newMembership } from "../../../../raft/mod.ts";
import { type Restored, restoreOf } from "../../../../recovery/restore.ts";
import { authorityIn } from "../../../../service/join/join_records.ts";
import { BackupFile, fileOfBytes } from "../../../../storage/mod.ts";
import { serverOf } from "../../../world/incarnation.ts";
import type { ManagedCluster } from "../managed_cluster.ts";

/** The cluster must have two members or more, because the id of a restored single node is random. */
export async function restoreCluster(cluster: ManagedCluster, backup: Uint8Array): Promise<void> {
  const { members } = cluster;
  for (const host of cluster.hosts) if (!members.includes(host)) cluster.retire(host);
  for (const host of members) cluster.kill(host, () => cluster.failPermanently(host));
  cluster.network.dropAll();
  await cluster.sleep(300);

  const voters = members.map(({ id }) => id);
  const membership = newMembership({ voters, servers: voters.map(serverOf) });
  const request = { file: "backup", cluster: "sim", membership, token: "", wallTimeMs: cluster.wallTime() };
  const restoreOn = (id: number): Restored => restoreOf(new BackupFile(fileOfBytes(backup)), { ...request, id });
  const restored = restoreOn(1);
  const { clusterId } = restored.owner;
  const authority = authorityIn(restored.store.records);
  assert(authority !== null, "a backup lacks the CA");
  cluster.trace.note(restored.index, () => `the cluster is restored to entry ${restored.index}`);
  cluster.refound(clusterId, membership);
  const { safety, times } = cluster.groups.of(0);
  safety.beginAfter(restored, restored.store.stateHash());
  times.isChecked = false;
  for (const host of members) {
    host.disk.restore([restoreOn(host.id)]);
    const member = { cluster: "sim", clusterId, self: serverOf(host.id), seeds: [], wantsPromotion: false };
    cluster.pkiOf(host).create(member, { "ca.crt": authority.cert, "ca.key": authority.key });
    cluster.resume(host);
  }
}
