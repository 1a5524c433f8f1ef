/**
 * The log of a node that runs: goes on while its disk syncs, where that takes long. A small write on a quick disk is waited for: the way to
 * another thread and back costs as much as the disk. What comes while the disk is busy becomes the next transaction.
 */
import { join } from "node:path";
import type { EntryId, GroupId, Index, LogReader, Membership, Persist, Restored } from "../raft/mod.ts";
import { FileSync } from "./file_sync.ts";
import type { SqliteStorage } from "./sqlite.ts";
import { databaseFile } from "./sqlite_database.ts";
import type { NewGroup, Storage, StoredGroups } from "./storage.ts";
import { changesDisk } from "./write_rules.ts";

/** Larger writes are not waited for: they hold the commands of many clients, which have more to ask meanwhile. Bytes. */
const quickBytesMax = 2048;
/** A disk that takes longer, in milliseconds, is not waited for. */
const quickMsMax = 2;
/** How much of the time that a sync takes is learned from each. */
const learned = 1 / 8;

/** What waits for a busy disk is written in bites of about this size: a node that has fallen behind would else hear of nothing for long. Bytes. */
const transactionBytesMax = 1024 * 1024;

/** What SQLite of macOS does for a sync is more than what the runtimes do: there it syncs for itself. */
const canSyncApart = process.platform !== "darwin";

export class GroupCommitStorage implements Storage {
  onSynced: (elapsedMs: number) => void = () => undefined;
  private readonly log: FileSync;
  private readonly database: FileSync;
  /** Taken, and not written: the disk is busy. */
  private waiting: Persist[] = [];
  /** Whether a file is being synced, or {@link checkpointIsDue}. */
  private isBusy = false;
  private checkpointIsDue = false;
  /** How long a sync takes on the way. Milliseconds. */
  private syncMs = 0;
  private closed = false;

  /** Owns `store`, which nobody else may write to. `directory` is where it lies. */
  constructor(
    private readonly store: SqliteStorage,
    directory: string,
    private readonly limits = { quickBytesMax },
  ) {
    this.log = new FileSync(join(directory, `${databaseFile}-wal`));
    this.database = new FileSync(join(directory, databaseFile));
    if (!canSyncApart) store.onSynced = (elapsedMs) => this.learn(elapsedMs);
  }

  set onPersisted(listener: (group: GroupId, seq: number) => void) {
    this.store.onPersisted = listener;
  }

  storedGroups(): StoredGroups {
    return this.store.storedGroups();
  }

  load(group: GroupId, bootstrap: Membership): Restored {
    this.flush();
    const restored = this.store.load(group, bootstrap);
    // After a failed fsync the page cache can hold frames that the disk does not. Write them again before relying on them.
    if (restored.boot > 1) this.store.truncateWal();
    return restored;
  }

  /** See {@link SqliteStorage.shrink}. */
  shrink(copyBytesMax: number): void {
    this.flush();
    this.store.shrink(copyBytesMax);
  }

  loadAll(groups: readonly NewGroup[]): readonly Restored[] {
    this.flush(); // nothing is written while a file is being synced
    return this.store.loadAll(groups);
  }

  drop(groups: readonly GroupId[], at: Index, done: () => void): void {
    this.flush();
    this.store.drop(groups, at, done);
  }

  deleteLeftovers(): boolean {
    if (this.isBusy) return true; // nothing is written while a file is being synced
    if (!this.store.deleteLeftovers({ syncs: !canSyncApart })) return false;
    if (canSyncApart) this.sync([]);
    else this.onDurable([], true);
    return true;
  }

  noteCommitted(group: GroupId, committed: EntryId): void {
    this.store.noteCommitted(group, committed);
  }

  reader(group: GroupId): LogReader {
    return this.store.reader(group);
  }

  persist(writes: readonly Persist[]): void {
    this.store.assertTaking();
    this.waiting.push(...writes);
    this.goOn();
  }

  /** Waits until all that was taken is durable, and confirms it. */
  flush(): void {
    while (this.isBusy) {
      if (this.checkpointIsDue) this.checkpoint();
      this.log.finish();
      this.database.finish();
    }
  }

  /** Lets go of the directory, after a {@link flush}. Throws what the flush throws, and lets go then, too. */
  close(): void {
    if (this.closed) return;
    try {
      this.flush();
    } finally {
      this.closed = true;
      this.store.close();
      this.log.close();
      this.database.close();
    }
  }

  private goOn(): void {
    while (!this.isBusy && this.waiting.length > 0) {
      const writes = this.takeWaiting();
      const changes = writes.some(changesDisk);
      this.store.write(writes, { syncs: !canSyncApart });
      if (!changes || !canSyncApart) this.onDurable(writes, changes);
      else if (this.isQuick(writes)) this.syncInline(writes);
      else this.sync(writes);
    }
  }

  /** The next transaction: in order, at least one write, and about {@link transactionBytesMax}. */
  private takeWaiting(): readonly Persist[] {
    let bytes = 0;
    const end = this.waiting.findIndex((write) => (bytes += bytesOf(write)) >= transactionBytesMax);
    if (end !== -1) return this.waiting.splice(0, end + 1);
    const writes = this.waiting;
    this.waiting = [];
    return writes;
  }

  private isQuick(writes: readonly Persist[]): boolean {
    if (this.syncMs > quickMsMax) return false;
    return writes.reduce((bytes, write) => bytes + bytesOf(write), 0) <= this.limits.quickBytesMax;
  }

  /** SQLite's own sync is an `fsync`, which also waits for the file's modification time to reach the disk. */
  private syncInline(writes: readonly Persist[]): void {
    const startedAt = performance.now();
    const error = this.log.syncNow();
    if (error !== null) this.store.fail(error);
    this.learn(performance.now() - startedAt);
    this.onDurable(writes, true);
  }

  private sync(writes: readonly Persist[]): void {
    const startedAt = performance.now();
    this.syncApart(this.log, () => {
      this.learn(performance.now() - startedAt);
      this.onDurable(writes, true);
    });
  }

  private onDurable(writes: readonly Persist[], changed: boolean): void {
    this.checkpointIsDue = this.isBusy = changed && this.store.checkpointIsDue();
    this.store.confirm(writes);
    // After the turn in which the node hears of that: nobody waits for a checkpoint.
    if (this.checkpointIsDue) setImmediate(() => this.checkpoint());
  }

  private checkpoint(): void {
    if (!this.checkpointIsDue) return; // a flush was faster
    this.checkpointIsDue = this.isBusy = false;
    this.store.checkpoint({ syncs: !canSyncApart });
    if (canSyncApart) this.syncApart(this.database, () => undefined);
    else this.goOn();
  }

  /** Nothing is written until `file` is synced. */
  private syncApart(file: FileSync, done: () => void): void {
    this.isBusy = true;
    file.start((error) => {
      this.isBusy = false;
      if (error !== null) this.store.fail(error);
      done();
      this.goOn();
    });
  }

  private learn(elapsedMs: number): void {
    this.syncMs += learned * (elapsedMs - this.syncMs);
    this.onSynced(elapsedMs);
  }
}

function bytesOf({ entries }: Persist): number {
  let bytes = 0;
  for (const { payload } of entries) bytes += payload.length;
  return bytes;
}
