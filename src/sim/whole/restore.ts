/** Replaces the cluster by two restores of one backup and then by an empty cluster, while clients of the old cluster keep running (U15). */
import { isOtherCluster } from "../../client/history_pin.ts";
import { assert } from "../../lib/assert.ts";
import { asProaError, ProaError } from "../../lib/errors.ts";
import { type GroupId, type Membership, newMembership } from "../../raft/mod.ts";
import { type Restored, restoreOf } from "../../recovery/restore.ts";
import type { Reference } from "../model/reference.ts";
import { Store } from "../../store/mod.ts";
import { show } from "../checks/matches.ts";
import { happens, pick, streamOf } from "../run/random_draws.ts";
import { check } from "../run/violation.ts";
import { serverOf } from "../world/incarnation.ts";
import { keyPrefix } from "./calls/draws.ts";
import { Availability } from "./checks/availability.ts";
import { recoveryMs, type WholeCluster } from "./world/whole_cluster.ts";
import { plainCall, makeCall } from "./clients/caller.ts";
import { Follower, keyViews } from "./clients/follower.ts";
import type { ConfigurationClients } from "./configurations/configuration_clients.ts";
import { Session } from "./clients/session.ts";
import { Workload, asRoot } from "./clients/workload.ts";
import { fileOfBytes, BackupFile, type RestoredGroup } from "../../storage/mod.ts";
import { fetchBackup } from "./calls/admin_calls.ts";

export async function checkRestore(cluster: WholeCluster, configurations: ConfigurationClients | null): Promise<void> {
  // The id of a restored single node is random, so its run could not be repeated.
  if (cluster.hosts.length < 2) return;
  // A client moves to another cluster only if that has the majority of its endpoints.
  if (2 * cluster.hosts.length <= cluster.machines.length) return;
  const random = streamOf(cluster.plan.seed, "restore");
  const survivor = new Session(cluster, "survivor", {
    ...asRoot,
    timeoutMs: recoveryMs,
    space: pick(random, cluster.ledger.spaces),
  });
  const { library } = survivor;
  const takeLock = () => library.lock("survivor", { ttlMs: 4500, timeoutMs: recoveryMs });
  const savedLock = happens(random, 0.5) ? await takeLock() : null;
  const register = () => library.register("/survivor", "here", { ttlMs: 4500 });
  const savedRegistration = happens(random, 0.5) ? await register() : null;
  const backup = await fetchBackup(new Session(cluster, "restorer", asRoot)).catch(asProaError);
  if (backup instanceof ProaError || backup.missing.length > 0) return;

  // The restore loses these changes.
  const lock = savedLock ?? (await takeLock());
  const registration = savedRegistration ?? (await register());
  await makeCall(survivor, plainCall("library", "put"));
  const followers = keyViews(survivor, keyPrefix).map((view) => new Follower(survivor, view));
  for (const follower of followers) cluster.spawn(follower.run());
  const hasWatchEnded = await watchUntilCompacted(survivor);

  const restores = new Restores(cluster, backup.bytes);
  // A directory may be restored long before it is started, even before that of the first restore.
  const secondAt = happens(random, 0.5) ? cluster.wallTime() : null;
  await restores.replaceCluster(null);
  const workload = new Workload(cluster);
  workload.startKeyClients();
  await new Availability(cluster).checkRecovery();
  const hasNoticed = () => lock.lost.aborted && hasWatchEnded();
  await cluster.eventually(hasNoticed, "U15", () => "a lock or a watch has outlived its cluster");
  const isRegistered = () => registration.error === null && survivor.reference.store.keys.has("/survivor");
  await cluster.eventually(isRegistered, "U15", () => `a key was not registered again: ${registration.error?.message}`);
  await workload.stop();
  await configurations?.restoreEach();
  await lock.release().catch(asProaError);
  const first = await takeLock();
  const { token } = first;
  check(token > lock.token, "U15", () => `the restored cluster gave the token ${token} after ${lock.token}`);
  await cluster.eventually(
    () => followers.every(({ isCurrent }) => isCurrent),
    "U15",
    () => "a follower kept the old keys",
  );
  await workload.checkResults();
  for (const follower of followers) follower.stop();
  restores.checkNumbers();

  // The second cluster has the id of the first, so only its numbers tell them apart.
  if (restores.isClockAhead) {
    const hasSecondWatchEnded = await watchUntilCompacted(survivor);
    await restores.replaceCluster(secondAt);
    const next = new Workload(cluster);
    next.startKeyClients();
    await new Availability(cluster).checkRecovery();
    await cluster.eventually(
      () => first.lost.aborted && hasSecondWatchEnded(),
      "U15",
      () => "a lock or a watch has outlived the first restored cluster",
    );
    await next.stop();
    const second = await takeLock();
    check(second.token > token, "U15", () => `the second restore gave the token ${second.token} after ${token}`);
    await next.checkResults();
    restores.checkNumbers();
  }
  library.close();
  await checkEmptyCluster(cluster);
}

/** Starts a watch. The result tells whether it has failed with COMPACTED. */
async function watchUntilCompacted({ cluster, library }: Session): Promise<() => boolean> {
  const watch = library.watch({ prefix: keyPrefix }, { initial: true });
  await watch.next();
  let code = "";
  cluster.spawn(Array.fromAsync(watch).catch((error: unknown) => ({ code } = asProaError(error))));
  return () => code === "COMPACTED";
}

/** All nodes return with empty disks, and create a cluster with the same id. */
async function checkEmptyCluster(cluster: WholeCluster): Promise<void> {
  const { library } = new Session(cluster, "mirror", { ...asRoot, timeoutMs: recoveryMs });
  const prefix = "/mirrored/";
  const registration = await library.register("/registered", "here", { ttlMs: 4500 });
  await library.lock("queue", { ttlMs: 4500 });
  const queued = Promise.withResolvers();
  const waits = [library.waitFor({ prefix }), library.lock("queue", { ttlMs: 4500, onWaiting: queued.resolve })];
  const hasEnded = await Promise.race([
    queued.promise.then(() => false),
    ...waits.map((wait) => wait.then(() => true)),
  ]);
  check(!hasEnded, "U6", () => "a client did not wait for a held lock or a missing key");
  const iterators = [
    library.mirror({ prefix }),
    library.prefix(prefix).follow(),
    library.election("mirrored").observe(),
  ];
  await Promise.all(iterators.map((states) => states.next()));
  let running = iterators.length + waits.length;
  const onEnd = (outcome: unknown): void => {
    check(isOtherCluster(outcome), "U15", () => `a follower did not reject a new cluster: ${show(outcome)}`);
    running--;
  };
  for (const next of [...waits, ...iterators.map((states) => states.next())]) cluster.spawn(next.then(onEnd, onEnd));
  cluster.refound(cluster.clusterId, await stopCluster(cluster));
  cluster.start();
  await cluster.eventually(
    () => running === 0 && isOtherCluster(registration.error),
    "U15",
    () => `${running} followers or a registration did not reject a new cluster: ${registration.error?.message}`,
  );
}

/** Returns the membership of the next cluster. */
async function stopCluster(cluster: WholeCluster): Promise<Membership> {
  for (const host of cluster.hosts) cluster.kill(host, () => cluster.failPermanently(host));
  cluster.network.dropAll();
  await cluster.sleep(300);
  const voters = cluster.ids.toSorted((a, b) => a - b);
  return newMembership({ voters, servers: voters.map(serverOf) });
}

/** Replaces the cluster by restores of one backup. */
class Restores {
  /** The models of the cluster that has saved the backup. */
  private readonly originals: ReadonlyMap<GroupId, Reference>;
  /** The highest numbers of each group in all earlier clusters. */
  private readonly issued = new Map<GroupId, { readonly revision: number; readonly leaseSequence: number }>();

  constructor(
    private readonly cluster: WholeCluster,
    private readonly file: Uint8Array,
  ) {
    this.originals = new Map(Array.from(cluster.groups.all, ({ group, reference }) => [group, reference]));
  }

  /** False if a wrong clock has begun an epoch in the future, after which a second restore may repeat numbers. */
  get isClockAhead(): boolean {
    const { cluster } = this;
    return [...cluster.groups.all].every(({ reference }) => reference.store.revision < 1000 * cluster.wallTime());
  }

  /** `restoredAt` is the time of the restore; null gives each node another recent time. */
  async replaceCluster(restoredAt: number | null): Promise<void> {
    const { cluster } = this;
    const membership = await stopCluster(cluster);
    for (const { group, reference } of cluster.groups.all) this.issued.set(group, reference.store);
    const restore = (id: number): Restored =>
      restoreOf(new BackupFile(fileOfBytes(this.file)), {
        file: "backup",
        id,
        cluster: "sim",
        membership,
        token: "",
        wallTimeMs: restoredAt ?? cluster.wallTime() - 10 * id,
      });
    const restored = restore(1);
    cluster.trace.note(restored.index, () => `the cluster is restored to entry ${restored.index}`);
    cluster.refound(restored.owner.clusterId, membership);
    for (const saved of groupsOf(restored)) {
      const store = new Store();
      const sink = store.restore(saved.index);
      saved.copyImage((slice) => sink.push(slice));
      sink.finish();
      const { safety, reference, times } = cluster.groups.getOrBootstrap(saved.group, () => membership);
      const original = this.originals.get(saved.group);
      assert(original !== undefined, "a restored group was not in the old cluster");
      safety.beginAfter(saved, store.stateHash());
      reference.restore(original, saved.index);
      times.isChecked = false;
    }
    for (const host of cluster.hosts) {
      const own = restore(host.id);
      check(own.owner.clusterId === restored.owner.clusterId, "U15", () => `n${host.id} has restored another cluster`);
      host.disk.restore(groupsOf(own));
    }
    cluster.onBackup = (name) => check(false, "U15", () => `the restored cluster wrote ${name} to the old target`);
    cluster.start();
  }

  /** Checks that the current cluster has issued only higher revisions and lease ids than all earlier clusters. */
  checkNumbers(): void {
    for (const { group, reference } of this.cluster.groups.all) {
      const issued = this.issued.get(group);
      if (issued === undefined) continue;
      const saved = reference.stateAt(0);
      const revision = reference.store.changesAfter(saved.revision)[0]?.revision ?? Infinity;
      check(revision > issued.revision, "U15", () => `a restore issued revision ${revision} after ${issued.revision}`);
      for (const { leases } of reference.states)
        for (const { id, granted } of leases.values()) {
          const isNew = granted <= saved.leaseSequence || granted > issued.leaseSequence;
          check(isNew, "U15", () => `a restore issued lease ${id} after ${issued.leaseSequence}`);
        }
    }
  }
}

function groupsOf(restored: Restored): readonly RestoredGroup[] {
  return [restored, ...(restored.others ?? [])];
}
