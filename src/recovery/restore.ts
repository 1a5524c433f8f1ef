/** Creates the data directory of one node of a new cluster from a backup. */
import { statSync } from "node:fs";
import { createHash, randomUUID } from "node:crypto";
import { type BackupAccess, findBackup } from "./backup_location.ts";
import type { GroupId, NodeId, Membership } from "../raft/mod.ts";
import {
  type RestoreOptions,
  type MissingSpace,
  type BackupFile,
  type DirectoryLocation,
  rejectEtcdDirectory,
  restoreDirectory,
  type OfflineSegments,
  type SavedSnapshot,
} from "../storage/mod.ts";
import { type Store, ValueCache, type ValueStorage } from "../store/mod.ts";
import { defaultSpace, featureLevels, supportedLevel, type Space } from "../wire/mod.ts";
import { missingSpaces, withBackup, type BackupContents, contentsOf, readDirectory } from "./backup_reader.ts";
import { readEtcdSnapshot } from "./etcd_snapshot.ts";
import { endSavedRotation, markCaInherited } from "./restored_ca.ts";
import type { BackupSource } from "./plain_file.ts";
import { assert } from "../lib/assert.ts";
import { ProaError } from "../lib/errors.ts";
import { fencedGroups, type Fencing, inheritLineage, type SavedState } from "./fencing.ts";
import { stateOf } from "./survivor.ts";
import { scratchDirectory } from "./scratch_directory.ts";
import { markLostRenewals } from "./restored_certificates.ts";

export interface RestoreRequest extends BackupAccess {
  /** A backup of proa, a snapshot of etcd, a directory of backups, or an S3 address. */
  readonly file: string;
  readonly id: NodeId;
  readonly cluster: string;
  /** Whether the backup of a `proa/raft` replica keeps its own name instead. Its program opens only that one. */
  readonly keepsReplicaName?: boolean;
  /** Rejects the backup of a store. */
  readonly needsReplica?: boolean;
  readonly membership: Membership;
  /** Distinguishes clusters that are restored from the same backup for the same members. */
  readonly token: string;
  /** Whether the new cluster starts with authentication disabled. */
  readonly withoutAuth?: boolean;
  /** Skips at least this many revisions. With 0, and for a snapshot or a member of etcd, no epoch begins, as in etcdutl. */
  readonly bumpRevision?: number | undefined;
  /** The time at which the epoch begins. Default: now. */
  readonly wallTimeMs?: number;
  readonly markCompacted?: boolean;
  readonly skipHashCheck?: boolean;
  readonly isEtcdMember?: boolean;
  /** As in {@link RestoreOptions}. */
  readonly security?: string | undefined;
}

export interface Restored extends RestoreOptions, Fencing {
  /** The backup that was read. For a target of scheduled backups, it is the chosen file. */
  readonly file: string;
  /** The store of `default`. Empty for a replica. */
  readonly store: Store;
  readonly isReplica: boolean;
  /** The saved revision plus a bump that was requested, or the sequence number of the replica's last command. */
  readonly revision: number;
  /** The other spaces that were restored, as the old cluster listed them. */
  readonly spaces: readonly Space[];
  readonly missing: readonly MissingSpace[];
  /** What the store lacks of a snapshot of etcd. */
  readonly losses: readonly string[];
}

interface LoadedSpace extends SavedState {
  readonly cluster?: string;
  /** The cluster that a restore continues. Only `default` has it: another space alone becomes an unrelated cluster. */
  readonly clusterId?: string;
}

/** A backup after all checks. */
interface LoadedBackup extends BackupContents<LoadedSpace> {
  /** Set for a snapshot of etcd. */
  readonly losses?: readonly string[];
}

/** Completes, or leaves a directory on which no node starts and which can be restored again. Throws a `ProaError`. */
export function restoreBackup(location: DirectoryLocation, request: RestoreRequest): Promise<Restored> {
  const { directory } = location;
  for (const path of [request.file, directory]) rejectEtcdDirectory(path);
  return restoreDirectory(location, async (segments) => {
    const source = { ...(await findBackup(request.file, request, "reject")), scratch: scratchDirectory(directory) };
    const isDirectory = statSync(source.path, { throwIfNoEntry: false })?.isDirectory() === true;
    const cache = new ValueCache();
    const storageOf = (group: GroupId): ValueStorage => ({ segments: segments.groups.of(group), cache });
    const backup = await (isDirectory
      ? readDirectory(source, (file, group) => loadFile(file, storageOf, { group }))
      : loadFile(source, storageOf, request));
    return newCluster(backup, { ...request, file: source.name }, segments);
  });
}

/** The contents of that directory, for a backup that is already open. */
export function restoreOf(backup: BackupFile, request: Omit<RestoreRequest, keyof BackupAccess>): Restored {
  return newCluster(
    contentsOf(backup, backup.verify(), (saved) => loadSpace(saved, null)),
    request,
    null,
  );
}

function newCluster(
  { digest, main, others, missing: recorded, losses }: LoadedBackup,
  request: Omit<RestoreRequest, keyof BackupAccess>,
  segments: OfflineSegments | null,
): Restored {
  const {
    id,
    membership,
    token,
    withoutAuth = false,
    bumpRevision = 0,
    markCompacted = false,
    isEtcdMember = false,
    wallTimeMs = Date.now(),
  } = request;
  const { store, replica } = main;
  const cluster = (replica !== null && request.keepsReplicaName === true ? main.cluster : null) ?? request.cluster;
  if (replica === null && request.needsReplica === true)
    throw new ProaError(
      "USAGE",
      `Cannot restore a replica from ${request.file}: it is a backup of the key-value store`,
    );
  if (replica !== null && (withoutAuth || bumpRevision > 0 || markCompacted || isEtcdMember)) {
    throw new ProaError("USAGE", `Cannot restore ${request.file}: it is a backup of a proa/raft replica`, {
      hint: "omit the options for users, revisions and etcd",
    });
  }
  const missing = missingSpaces(store, others, recorded);
  const hosted = store.spaces.list.flatMap((space) => {
    const survivor = others.get(space.name);
    return survivor === undefined ? [] : { space, survivor };
  });
  assert(hosted.length + missing.length === store.spaces.list.length, "a space is neither restored nor reported");
  store.replaceSpaces(store.spaces.forNewCluster(membership.voters, ({ name }) => others.has(name)));
  if (replica === null) store.raiseLevel(featureLevels.epochs);
  const hasMarkedRenewals = markLostRenewals(store);
  const hasEndedRotation = endSavedRotation(store);
  const hasMarkedCa = markCaInherited(store);
  const hasInherited = replica === null && main.clusterId !== undefined && inheritLineage(store, main.clusterId);
  if (withoutAuth) store.disableAuth();
  const revision = (replica ?? store).revision + bumpRevision;
  const isOfEtcd = losses !== undefined || isEtcdMember;
  const beginsEpoch = replica !== null || (!isOfEtcd && request.bumpRevision !== 0);
  const changes = [
    ...(hasEndedRotation ? ["rotation ended"] : []),
    ...(hasMarkedCa ? ["inherited CA"] : []),
    ...(hasMarkedRenewals ? ["lost renewals"] : []),
    ...(hasInherited ? ["lineage"] : []),
    ...(withoutAuth ? ["without auth"] : []),
    ...(beginsEpoch ? [] : ["new lease ids"]),
    ...(bumpRevision > 0 ? [`bump ${bumpRevision}`] : []),
    ...(markCompacted ? ["compacted"] : []),
    // Compatibility (0.7.0): its restore of a replica gets the same id, because an epoch changes no state.
    ...(replica === null ? [`level ${store.level}`] : []),
  ];
  const clusterId = clusterIdOf({ digest, cluster, membership, token, changes });
  const fence = { beginsEpoch, revisionBump: bumpRevision, wallTimeMs };
  const groups = fencedGroups(main, hosted, { clusterId, membership, segments, ...fence });
  if (markCompacted) for (const saved of [main, ...others.values()]) saved.store.compactAll();
  return {
    ...groups,
    isReplica: replica !== null,
    revision,
    owner: { clusterId, cluster, nodeId: id },
    spaces: hosted.map(({ space }) => space),
    isEtcdMember,
    store,
    missing,
    losses: losses ?? [],
    security: request.security,
    file: request.file,
  };
}

function loadSpace(saved: SavedSnapshot, storage: ValueStorage | null): LoadedSpace {
  const { cluster, clusterId, space = defaultSpace, isReplica = false } = saved.facts;
  return {
    last: saved.meta,
    cluster,
    ...(space === defaultSpace && { clusterId }),
    ...stateOf(saved, isReplica, storage),
  };
}

function loadFile(
  file: BackupSource,
  storageOf: (group: GroupId) => ValueStorage,
  { skipHashCheck = false, group = 0 },
): Promise<LoadedBackup> {
  return withBackup<LoadedBackup>(file, {
    proa: (backup, digest) => {
      const contents = contentsOf(backup, digest, (saved, id) => loadSpace(saved, storageOf(id)), group);
      if (group === 0) contents.main.store.raiseLevel(Math.min(backup.main.facts.level ?? 0, supportedLevel));
      return contents;
    },
    etcd: (bytes) => {
      const { store, digest, losses } = readEtcdSnapshot(bytes, { skipHashCheck, storage: storageOf(group) });
      assert(store.appliedIndex > 0, "an imported store is at index 0, for which no snapshot is written");
      return {
        digest,
        origin: null,
        main: { store, replica: null, last: { index: store.appliedIndex, term: 1 } },
        others: new Map(),
        missing: [],
        losses,
      };
    },
  });
}

/** Derived from the inputs, so all nodes of one restored cluster compute the same id. A single node gets a new id. */
function clusterIdOf(inputs: {
  readonly digest: string;
  readonly cluster: string;
  readonly membership: Membership;
  readonly token: string;
  /** What alters the restored state. Nodes that differ in them must not form one cluster. */
  readonly changes: readonly string[];
}): string {
  const { voters, learners, servers } = inputs.membership;
  const addresses = servers.map(({ id, replicate }) => [id, replicate]);
  const parts = ["restored", inputs.digest, inputs.cluster, inputs.token, voters, learners, addresses];
  const text = JSON.stringify([...parts, ...inputs.changes, ...(servers.length === 1 ? [randomUUID()] : [])]);
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
