/** Replaces the logs and snapshots of a stopped node by snapshots of healthy replicas. The node keeps its identity. */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { skippedBoots } from "../lib/alarms.ts";
import { CorruptError, ProaError } from "../lib/errors.ts";
import type { GroupId, Term } from "../raft/mod.ts";
import { commitFile } from "./commit_note.ts";
import { missingStoreError } from "./data_directory.ts";
import { type DirectoryLocation, lockFile } from "./directory_lock.ts";
import { databaseFile, copyDurably, createDirectory, wrapFileErrors, copyOwner, closingAfter } from "./files.ts";
import { OfflineSegments } from "./offline_segments.ts";
import { segmentsDirectory } from "./segment_files.ts";
import { encodeIdentity, type Identity, identityFile } from "./identity.ts";
import { StoredLog } from "./inspection.ts";
import { checkLog, corruptEntryError, releasePayloads } from "./log_reading.ts";
import { writeRestoredSnapshot } from "./restored_directory.ts";
import { SqliteEntries } from "./sqlite_entries.ts";
import { liftQuarantine, readQuarantine } from "./quarantine.ts";
import { decodeGroup, encodeGroup, rowKeyRange } from "./rows.ts";
import type { SavedSnapshot } from "./saved_snapshot.ts";
import { openSnapshotFiles, snapshotsDirectory } from "./snapshot_files.ts";
import { type SnapshotMeta, snapshotName } from "./snapshots.ts";
import { finishClose } from "./sqlite_abandon.ts";
import { corruptHint, diskError, formatWithSegments, openDatabase } from "./sqlite_database.ts";
import { prepareAll, type Statements } from "./sqlite_statements.ts";
import { markIncomplete, markComplete } from "./incomplete_recovery.ts";

/** The caller holds the directory lock. The node's state changes only in {@link commit}, so a repair can be repeated. */
export class ReplicaRepair {
  private readonly added: { readonly meta: SnapshotMeta; readonly term: Term }[] = [];

  constructor(
    private readonly location: DirectoryLocation,
    private readonly identity: Identity,
  ) {}

  /** Copies the present data to `path`: a diverged replica may hold the only copy of an acknowledged write. */
  backUp(path: string): void {
    const { directory } = this.location;
    const files = [databaseFile, `${databaseFile}-wal`, commitFile, identityFile, snapshotsDirectory];
    wrapFileErrors(`copy the old data to ${path}`, () => {
      finishClose(join(directory, databaseFile));
      if (!existsSync(join(directory, databaseFile))) throw missingStoreError(directory);
      createDirectory(path);
      copyDurably(directory, path, files);
      if (existsSync(join(directory, segmentsDirectory)))
        closingAfter(new OfflineSegments(directory, directory), (segments) => segments.saveTo(path));
    });
  }

  /** `snapshot` must cover every entry that the node has acknowledged, and `term` every term in which it has voted. */
  add(snapshot: SavedSnapshot, term: Term): void {
    const { nodeId, directoryNumber } = this.identity;
    const bound = snapshot.meta.membership.directories.find(({ id }) => id === nodeId)?.directory;
    if (bound !== undefined && bound !== directoryNumber) {
      const reason = `the cluster knows node ${nodeId} with the directory_number ${bound}, and ${identityFile} has ${directoryNumber}`;
      throw new ProaError("DATA_FOREIGN", `Cannot repair ${this.location.directory}: ${reason}`, {
        hint: `restore the original ${identityFile}. If this is not the member's directory, replace the node by one with a new id`,
      });
    }
    const snapshots = openSnapshotFiles(join(this.location.directory, snapshotsDirectory));
    writeRestoredSnapshot(snapshots, { ...snapshot.meta, copyImage: (append) => snapshot.readAll(append) });
    this.added.push({ meta: snapshot.meta, term });
  }

  /**
   * Throws DATA_CORRUPT, and leaves the node's state as it was, if data that is not replaced would prevent a start.
   * `allowsSegments` lets the node move values to disk while it loads a snapshot, whose feature level comes last.
   */
  commit({ allowsSegments = false } = {}): void {
    const { directory } = this.location;
    const database = openDatabase(this.location);
    try {
      const statements = prepareAll(database);
      statements.begin.run();
      if (statements.selectGroup.get(0) === null) throw new CorruptError(`${databaseFile} has lost the node's state`);
      this.replaceLogs(statements);
      closingAfter(new OfflineSegments(directory, directory), ({ groups }) =>
        this.verify(new StoredLog(database, directory, null, groups), statements),
      );
      if (allowsSegments) statements.replaceMeta.run("format", `${formatWithSegments}`);
      statements.replaceMeta.run("owner", encodeIdentity(this.identity)); // the cluster has confirmed this copy
      markIncomplete(directory, "repair");
      rmSync(join(directory, commitFile), { force: true });
      statements.commit.run();
    } catch (cause) {
      if (!(cause instanceof CorruptError)) throw diskError(`repair ${directory}`, cause);
      throw new ProaError("DATA_CORRUPT", `Cannot repair ${directory}: ${cause.message}`, { hint: corruptHint, cause });
    } finally {
      database.close();
    }
    for (const name of [snapshotsDirectory, databaseFile, lockFile])
      copyOwner(join(directory, identityFile), join(directory, name));
    const snapshots = openSnapshotFiles(join(directory, snapshotsDirectory));
    for (const { meta } of this.added) {
      rmSync(join(directory, segmentsDirectory, `${meta.group}.corrupt`), { force: true });
      // A start would keep a snapshot of the replaced state that is ahead of the new log.
      const names = snapshots.listOf(meta.group);
      snapshots.removeAllBut(meta.group, names.slice(0, names.indexOf(snapshotName(meta)) + 1));
    }
    liftQuarantine(directory);
    markComplete(directory, "repair");
  }

  private replaceLogs(statements: Statements): void {
    const { nodeId } = this.identity;
    const seenBoot = readQuarantine(this.location.directory, nodeId)?.boot ?? 0;
    for (const { meta, term } of this.added) {
      const { group, index, membership } = meta;
      const stored = statements.selectGroup.get(group);
      const old = stored === null ? null : decodeGroup(group, stored);
      const snapshot = { index, term: meta.term };
      // The node may have forgotten a vote in this term. A vote for itself prevents a second one.
      const hardState = { term: Math.max(term, meta.term, old?.hardState.term ?? 0), vote: nodeId };
      const boot = Math.max(old?.boot ?? 0, seenBoot) + skippedBoots;
      const row = { group, hardState, boot, membership, compacted: snapshot, snapshot, lastIndexMin: index };
      statements.deleteEntries.run(...rowKeyRange(group));
      statements.replaceGroup.run(...encodeGroup(row));
    }
  }

  /** Reads every group as a start does, including the groups that were kept. Throws {@link CorruptError}. */
  private verify(log: StoredLog, statements: Statements): void {
    const { directory } = this.location;
    const [integrityError] = log.integrityErrors();
    if (integrityError !== undefined) throw new CorruptError(integrityError);
    const owner = encodeIdentity(this.identity);
    const isReplaced = (group: GroupId): boolean => this.added.some(({ meta }) => meta.group === group);
    const snapshots = openSnapshotFiles(join(directory, snapshotsDirectory));
    for (const group of log.groups) {
      const state = log.state(group);
      if (state === null) throw new CorruptError(`state of group ${group}: missing`);
      if (!isReplaced(group) && log.owner !== owner && !log.wasWrittenBy(owner, group))
        throw new CorruptError(`${databaseFile} was written for ${log.owner ?? "no node"}`);
      const { first: from, last: to } = log.bounds(group);
      checkLog(state, releasePayloads(new SqliteEntries(statements).all(group, { from, to }, () => undefined)));
      for (const found of log.entries(group, { from: state.snapshot.index + 1, to }))
        if (found.entry === null) throw corruptEntryError(group, found.index, found.problem);
      if (state.snapshot.index > 0) snapshots.verify(snapshotName({ group, ...state.snapshot }));
    }
  }
}
