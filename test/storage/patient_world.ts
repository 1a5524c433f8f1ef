/** Storage that goes on while its disk syncs, for tests: each write is synced apart, however small. */
import { mkdirSync } from "node:fs";
import type { EntryId, GroupId, LogReader, Membership, Persist, Restored } from "../../src/raft/mod.ts";
import { type NewGroup, GroupCommitStorage, type Storage, type StoredGroups } from "../../src/storage/mod.ts";
import type { World } from "./conformance.ts";
import { copyDirectory, openStorage, worldOf } from "./sqlite_world.ts";

export function openPatient(directory: string, quickBytesMax = -1): GroupCommitStorage {
  mkdirSync(directory, { recursive: true });
  return new GroupCommitStorage(openStorage(directory), directory, { quickBytesMax });
}

/** Confirms before it returns, so that the conformance suite, which has no turns, sees what becomes of each write. */
class Flushed implements Storage {
  private readonly patient: GroupCommitStorage;

  constructor(directory: string) {
    this.patient = openPatient(directory);
  }

  set onPersisted(listener: (group: GroupId, seq: number) => void) {
    this.patient.onPersisted = listener;
  }

  storedGroups(): StoredGroups {
    return this.patient.storedGroups();
  }

  loadAll(groups: readonly NewGroup[]): readonly Restored[] {
    return this.patient.loadAll(groups);
  }

  drop(groups: readonly GroupId[], at: number, done: () => void): void {
    this.patient.drop(groups, at, done);
  }

  deleteLeftovers(): boolean {
    const isLeft = this.patient.deleteLeftovers();
    this.patient.flush();
    return isLeft;
  }

  load(id: GroupId, bootstrap: Membership): Restored {
    return this.patient.load(id, bootstrap);
  }

  noteCommitted(id: GroupId, committed: EntryId): void {
    this.patient.noteCommitted(id, committed);
  }

  reader(id: GroupId): LogReader {
    return this.patient.reader(id);
  }

  persist(writes: readonly Persist[]): void {
    this.patient.persist(writes);
    this.patient.flush();
  }

  close(): void {
    this.patient.close();
  }
}

export const patientWorld = (): World => worldOf((directory) => new Flushed(directory), copyDirectory);
