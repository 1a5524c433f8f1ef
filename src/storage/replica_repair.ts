/** Replaces the logs and snapshots of a stopped node by snapshots of healthy replicas. The node keeps its identity. */
import { chownSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { skippedBoots } from "../lib/alarms.ts";
import type { NodeId, Term } from "../raft/mod.ts";
import { commitFile } from "./commit_note.ts";
import { snapshotsDirectory } from "./data_directory.ts";
import type { DirectoryLocation } from "./directory_lock.ts";
import { copyDurably, createDirectory, wrapFileErrors } from "./files.ts";
import { identityFile } from "./identity.ts";
import { liftQuarantine, readQuarantine } from "./quarantine.ts";
import { decodeGroup, encodeGroup, rowKeyRange } from "./rows.ts";
import type { SavedSnapshot } from "./saved_snapshot.ts";
import { openSnapshotFiles } from "./snapshot_files.ts";
import type { SnapshotMeta } from "./snapshots.ts";
import { finishClose } from "./sqlite_abandon.ts";
import { databaseFile, diskError, openDatabase } from "./sqlite_database.ts";
import { prepareAll } from "./sqlite_statements.ts";
import { markIncomplete, markComplete } from "./incomplete_recovery.ts";

/** The caller holds the directory lock. The node's state changes only in {@link commit}, so a repair can be repeated. */
export class ReplicaRepair {
  private readonly added: { readonly meta: SnapshotMeta; readonly term: Term }[] = [];

  constructor(
    private readonly location: DirectoryLocation,
    private readonly node: NodeId,
  ) {}

  /** Copies the present data to `path`: a diverged replica may hold the only copy of an acknowledged write. */
  backUp(path: string): void {
    const { directory } = this.location;
    const files = [databaseFile, `${databaseFile}-wal`, commitFile, identityFile, snapshotsDirectory];
    wrapFileErrors(`copy the old data to ${path}`, () => {
      finishClose(join(directory, databaseFile));
      createDirectory(path);
      copyDurably(directory, path, files);
    });
  }

  /** `snapshot` must cover every entry that the node has acknowledged, and `term` every term in which it has voted. */
  add(snapshot: SavedSnapshot, term: Term): void {
    const writer = openSnapshotFiles(join(this.location.directory, snapshotsDirectory)).create(snapshot.meta);
    try {
      snapshot.readAll((chunk) => writer.append(chunk));
      writer.commit();
    } finally {
      writer.abort();
    }
    this.added.push({ meta: snapshot.meta, term });
  }

  commit(): void {
    const { directory } = this.location;
    markIncomplete(directory, "repair");
    rmSync(join(directory, commitFile), { force: true });
    this.replaceLogs();
    const { uid, gid } = statSync(join(directory, identityFile));
    const folder = join(directory, snapshotsDirectory);
    for (const name of readdirSync(folder))
      if (statSync(join(folder, name)).uid !== uid) chownSync(join(folder, name), uid, gid); // root ran the repair
    liftQuarantine(directory);
    markComplete(directory, "repair");
  }

  private replaceLogs(): void {
    const { directory } = this.location;
    const seenBoot = readQuarantine(directory, this.node)?.boot ?? 0;
    const database = openDatabase(this.location);
    try {
      const statements = prepareAll(database);
      statements.begin.run();
      for (const { meta, term } of this.added) {
        const { group, index, membership } = meta;
        const stored = statements.selectGroup.get(group);
        const old = stored === null ? null : decodeGroup(group, stored);
        const snapshot = { index, term: meta.term };
        // The node may have forgotten a vote in this term. A vote for itself prevents a second one.
        const hardState = { term: Math.max(term, meta.term, old?.hardState.term ?? 0), vote: this.node };
        const boot = Math.max(old?.boot ?? 0, seenBoot) + skippedBoots;
        const row = { group, hardState, boot, membership, compacted: snapshot, snapshot, lastIndexMin: index };
        statements.deleteEntries.run(...rowKeyRange(group));
        statements.replaceGroup.run(...encodeGroup(row));
      }
      statements.commit.run();
    } catch (error) {
      throw diskError(`repair ${directory}`, error);
    } finally {
      database.close();
    }
  }
}
