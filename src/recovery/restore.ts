/** Creates the data directory of one node of a new cluster from a backup. */
import { statSync } from "node:fs";
import { createHash, randomUUID } from "node:crypto";
import { type BackupAccess, withLocalBackup } from "./backup_location.ts";
import type { NodeId, Membership, EntryId, GroupId } from "../raft/mod.ts";
import {
  type RestoreOptions,
  type MissingSpace,
  type BackupFile,
  type DirectoryLocation,
  rejectEtcdDirectory,
  restoreDirectory,
  type RestoredGroup,
} from "../storage/mod.ts";
import { Store } from "../store/mod.ts";
import { defaultRevisionBump, type Space } from "../wire/mod.ts";
import {
  missingSpaces,
  withBackup,
  imageSlices,
  type BackupContents,
  contentsOf,
  readDirectory,
} from "./backup_reader.ts";
import { readEtcdSnapshot } from "./etcd_snapshot.ts";
import { endSavedRotation } from "./restored_ca.ts";
import type { BackupSource } from "./plain_file.ts";
import type { ReplicaData } from "../raft_app/mod.ts";
import { ProaError } from "../lib/errors.ts";
import { fenceStore, fencingNotes, replicaTermBump } from "./fencing.ts";
import { stateOf, type Survivor } from "./survivor.ts";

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
  /** Default: {@link defaultRevisionBump}, but 0 for a snapshot or a member of etcd, as in etcdutl. */
  readonly bumpRevision?: number | undefined;
  readonly markCompacted?: boolean;
  readonly skipHashCheck?: boolean;
  readonly isEtcdMember?: boolean;
  /** As in {@link RestoreOptions}. */
  readonly security?: string | undefined;
}

export interface Restored extends RestoreOptions {
  /** The backup that was read. For a target of scheduled backups, it is the chosen file. */
  readonly file: string;
  /** The store of `default`. Empty for a replica. */
  readonly store: Store;
  readonly isReplica: boolean;
  /** The saved revision plus a bump that was requested, or the sequence number of the replica's last command. */
  readonly revision: number;
  /** How many revisions each space skips. */
  readonly revisionBump: number;
  /** See {@link fencingNotes}. */
  readonly notes: readonly string[];
  /** The other spaces that were restored, as the old cluster listed them. */
  readonly spaces: readonly Space[];
  readonly missing: readonly MissingSpace[];
  /** What the store lacks of a snapshot of etcd. */
  readonly losses: readonly string[];
}

/** The state of one space, and the log position at which it was saved. */
interface SavedStore extends EntryId, Pick<Survivor, "store" | "replica"> {
  readonly cluster?: string;
}

/** A backup in memory, after all checks. */
interface LoadedBackup extends BackupContents<SavedStore> {
  /** Set for a snapshot of etcd. */
  readonly losses?: readonly string[];
}

/** Completes, or leaves a directory on which no node starts and which can be restored again. Throws a `ProaError`. */
export function restoreBackup(location: DirectoryLocation, request: RestoreRequest): Promise<Restored> {
  for (const path of [request.file, location.directory]) rejectEtcdDirectory(path);
  return restoreDirectory(location, () =>
    withLocalBackup(request.file, { ...request, ambiguity: "reject" }, async (source) => {
      const isDirectory = statSync(source.path, { throwIfNoEntry: false })?.isDirectory() === true;
      const backup = await (isDirectory ? readDirectory(source, loadFile) : loadFile(source, request));
      return newCluster(backup, { ...request, file: source.name });
    }),
  );
}

/** The contents of that directory, for a backup that is already open. */
export function restoreOf(backup: BackupFile, request: Omit<RestoreRequest, keyof BackupAccess>): Restored {
  return newCluster(loadBackup(backup, backup.verify()), request);
}

function newCluster(
  { digest, main, others, missing: recorded, losses }: LoadedBackup,
  request: Omit<RestoreRequest, keyof BackupAccess>,
): Restored {
  const {
    id,
    membership,
    token,
    withoutAuth = false,
    bumpRevision = 0,
    markCompacted = false,
    isEtcdMember = false,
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
  const spaces = store.spaces.list.filter(({ name }) => others.has(name));
  store.replaceSpaces(store.spaces.forNewCluster(membership.voters, ({ name }) => others.has(name)));
  const hasEndedRotation = endSavedRotation(store);
  if (withoutAuth) store.disableAuth();
  const revision = (replica ?? store).revision + bumpRevision;
  const keepsRevisions = replica !== null || losses !== undefined || isEtcdMember;
  const revisionBump = request.bumpRevision ?? (keepsRevisions ? 0 : defaultRevisionBump);
  const changes = [
    ...(hasEndedRotation ? ["rotation ended"] : []),
    ...(withoutAuth ? ["without auth"] : []),
    ...(replica === null ? [`new lease ids, bump ${revisionBump}`] : []),
    ...(markCompacted ? ["compacted"] : []),
  ];
  const clusterId = clusterIdOf({ digest, cluster, membership, token, changes });
  const stores = replica === null ? [main, ...others.values()].map((saved) => saved.store) : [];
  for (const each of stores) {
    fenceStore(each, clusterId, revisionBump);
    if (markCompacted) each.compactAll();
  }
  return {
    ...restoredGroup(0, replica ?? store, main, membership),
    isReplica: replica !== null,
    ...{ revision, revisionBump, notes: fencingNotes(stores, revisionBump) },
    owner: { clusterId, cluster, nodeId: id },
    others: spaces.flatMap((space) => {
      const saved = others.get(space.name);
      return saved === undefined ? [] : restoredGroup(space.id, saved.store, saved, membership);
    }),
    ...{ isEtcdMember, store, spaces, missing },
    losses: losses ?? [],
    security: request.security,
    file: request.file,
  };
}

/** A group whose committed log ends at `last`, with the state of `store`. */
export function restoredGroup(
  group: GroupId,
  store: Store | ReplicaData,
  last: EntryId,
  membership: Membership,
): RestoredGroup {
  const copyImage: RestoredGroup["copyImage"] = (append) => {
    for (const slice of store instanceof Store ? imageSlices(store) : store.snapshotSlices()) append(slice);
  };
  const { base, entries } = store instanceof Store ? { base: last, entries: [] } : store;
  const termBump = store instanceof Store ? 0 : replicaTermBump;
  return { group, index: base.index, term: base.term, termBump, entries, membership, copyImage };
}

function loadBackup(backup: BackupFile, digest: string): LoadedBackup {
  return contentsOf(backup, digest, (saved) => ({ ...saved.facts, ...stateOf(saved, saved.facts.isReplica === true) }));
}

function loadFile(file: BackupSource, { skipHashCheck = false } = {}): Promise<LoadedBackup> {
  return withBackup<LoadedBackup>(file, {
    proa: loadBackup,
    etcd: (bytes) => {
      const { store, digest, losses } = readEtcdSnapshot(bytes, { skipHashCheck });
      return {
        digest,
        main: { store, replica: null, index: store.appliedIndex, term: 1 },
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
  /** The options that alter the restored state. Nodes that differ in them must not form one cluster. */
  readonly changes: readonly string[];
}): string {
  const { voters, learners, servers } = inputs.membership;
  const addresses = servers.map(({ id, replicate }) => [id, replicate]);
  const parts = ["restored", inputs.digest, inputs.cluster, inputs.token, voters, learners, addresses];
  const text = JSON.stringify([...parts, ...inputs.changes, ...(servers.length === 1 ? [randomUUID()] : [])]);
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
