/**
 * Creates the data directory of a node whose log begins with a snapshot of another cluster. `identity.json` is written
 * last. No node starts on a directory that has a group but no identity, so an interrupted restore is never mistaken for
 * a complete one.
 */
import { chownSync, existsSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { ProaError } from "../lib/errors.ts";
import type { GroupId, Index, Membership, Term } from "../raft/mod.ts";
import { snapshotsDirectory } from "./data_directory.ts";
import type { DirectoryLocation } from "./directory_lock.ts";
import { createDirectory, wrapFileErrors, namesIn } from "./files.ts";
import { encodeIdentity, identityFile, newDirectoryNumber, writeIdentity, type Owner } from "./identity.ts";
import { openSnapshotFiles } from "./snapshot_files.ts";
import { openSqliteStorage } from "./sqlite.ts";
import { databaseFile } from "./sqlite_database.ts";
import { quarantineFile } from "./quarantine.ts";

export interface RestoreOptions extends RestoredGroup {
  readonly owner: Owner;
  /** Additional groups to restore. */
  readonly others?: readonly RestoredGroup[];
}

export interface RestoredGroup {
  readonly group: GroupId;
  /** The log position of the snapshot, where the new node's log begins. */
  readonly index: Index;
  readonly term: Term;
  /** The members of the new cluster. */
  readonly membership: Membership;
  /** Supplies the snapshot data in slices. If it throws, the restore is rolled back. */
  readonly copyImage: (append: (slice: Uint8Array) => void) => void;
}

/**
 * Creates the directory, which must be empty or missing. The result is durable on return. Throws a `ProaError` and
 * leaves the directory unchanged: DATA_FOREIGN, LOCAL_RESOURCE or DISK_FAILED.
 */
export function createRestoredDirectory({ runtime, directory }: DirectoryLocation, options: RestoreOptions): void {
  const existed = existsSync(directory);
  wrapFileErrors(`restore to ${directory}`, () => {
    rejectNonEmpty(directory);
    createDirectory(directory);
    try {
      populateDirectory({ runtime, directory }, options);
      if (existed) copyOwner(directory, directory);
    } catch (error) {
      for (const name of namesIn(directory)) rmSync(join(directory, name), { recursive: true, force: true });
      if (!existed) rmSync(directory, { recursive: true, force: true });
      throw error;
    }
  });
}

/** Whether an entry of a data directory belongs to the log, the snapshots or the identity. */
export function isStoreFile(name: string): boolean {
  if (name === quarantineFile) return true; // it applies to these files, not to their replacements
  return name === snapshotsDirectory || name.startsWith(databaseFile) || name.startsWith(identityFile);
}

/** Gives files that root created under `path` to the owner of `reference`, who could not start a node on them otherwise. */
export function copyOwner(reference: string, path: string): void {
  const { uid, gid } = statSync(reference);
  const status = statSync(path);
  if (status.uid === 0 && uid !== 0) chownSync(path, uid, gid);
  if (status.isDirectory()) for (const name of namesIn(path)) copyOwner(reference, join(path, name));
}

function rejectNonEmpty(directory: string): void {
  if (namesIn(directory).length === 0) return;
  throw new ProaError("DATA_FOREIGN", `Cannot restore to ${directory}: it is not empty`, {
    hint: "a snapshot is restored to a directory that is empty or does not exist; no data is ever overwritten",
  });
}

function populateDirectory(location: DirectoryLocation, { owner, others = [], ...first }: RestoreOptions): void {
  const { directory } = location;
  const identity = { ...owner, directoryNumber: newDirectoryNumber() };
  const groups: readonly RestoredGroup[] = [first, ...others];
  const storage = openSqliteStorage(location);
  try {
    const snapshots = openSnapshotFiles(join(directory, snapshotsDirectory));
    for (const { copyImage, ...meta } of groups) {
      const writer = snapshots.create(meta);
      try {
        copyImage((slice) => writer.append(slice));
        writer.commit();
      } finally {
        writer.abort();
      }
    }
    storage.claim(encodeIdentity(identity));
    for (const { group, membership } of groups) storage.load(group, membership);
    storage.persist(
      groups.map(({ group, index, term, membership }) => {
        const entryId = { index, term };
        return {
          group,
          seq: 1,
          hardState: { term, vote: null },
          truncateFrom: null,
          compaction: { compacted: entryId, snapshot: entryId, membership },
          entries: [],
          sendWhenDurable: [],
        };
      }),
    );
    writeIdentity(directory, identity);
  } finally {
    storage.close();
  }
}
