/**
 * Keeps the large payloads of a log in segments, so that a large value is written once. The log stores a reference as
 * the payload of such an entry, and only after the segment is durable (rule V1). A reference therefore never names a
 * torn payload, and a checksum mismatch always means corruption.
 *
 * With entries of 512 KiB, segments write 1.04 bytes for each byte stored, where SQLite alone writes 2.15 and takes
 * twice as long. At 32 KiB the second fsync costs as much as SQLite's copies, so smaller payloads stay in SQLite.
 */
import { assert } from "../lib/assert.ts";
import { entryChecksum } from "../lib/checksum.ts";
import { decodeStart, encode, fields, u8, u32, unused } from "../lib/codec.ts";
import type { Entry, EntryId, GroupId, Index, LogReader, Membership, Persist } from "../raft/mod.ts";
import { afterCalls, type SegmentRange, type Segments, type SegmentStore } from "./segments.ts";
import type { LoadedLog, NewGroup, Storage, StoredGroups } from "./storage.ts";

/** No payload of a state machine begins with this byte. */
const referenceTag = 255;
const referenceBytes = 1 + 4 * 4;
/** `checksum` is that of the entry with its real payload. */
const reference = fields({ tag: unused(u8, referenceTag), segment: u32, offset: u32, length: u32, checksum: u32 });

/** The log counts only the bytes of a reference, so a read that may meet references is limited to this many entries. */
const entriesPerReadMax = 64;
/** Each lagging follower has one batch. The oldest is dropped beyond this number, because its follower may be gone. */
const batchesMax = 8;

/** Stored entries, and the payloads that were loaded for them. */
interface Batch {
  readonly stored: readonly Entry[];
  readonly payloads: Map<Entry, Uint8Array | null>;
  isLoading: boolean;
}

/** The range that holds the payload of a stored entry; null if the entry has its own payload. */
export function payloadRangeOf({ kind, payload }: Entry): (SegmentRange & { readonly checksum: number }) | null {
  const isReference = kind === "commands" && payload.length === referenceBytes && payload[0] === referenceTag;
  return isReference ? decodeStart(reference, payload) : null;
}

/** A stored entry with its real payload; null if that payload is missing or corrupt. */
export function resolveEntry(stored: Entry, segments: Segments, loaded?: Uint8Array | null): Entry | null {
  const range = payloadRangeOf(stored);
  if (range === null) return stored;
  const payload = loaded === undefined ? segments.read(range) : loaded;
  if (payload === null || entryChecksum({ ...stored, payload }) !== range.checksum) {
    segments.corruption = segments.corruptionOf(`log entry ${stored.index}`, range, payload === null).message;
    return null;
  }
  const entry = { ...stored, payload, checksum: range.checksum };
  segments.addEntry(entry, range);
  return entry;
}

/** Stops before the first entry whose payload is corrupt. */
function resolveAll(stored: readonly Entry[], segments: Segments, payloads?: Batch["payloads"]): readonly Entry[] {
  const entries: Entry[] = [];
  for (const each of stored) {
    const entry = resolveEntry(each, segments, payloads?.get(each));
    if (entry === null) break;
    entries.push(entry);
  }
  return entries;
}

function loadBatch(stored: readonly Entry[], segments: Segments, wake: () => void): Batch {
  const batch: Batch = { stored, payloads: new Map(), isLoading: true };
  const release = segments.hold();
  const onLoaded = afterCalls(stored.length, () => {
    batch.isLoading = false;
    release();
    wake();
  });
  for (const entry of stored) {
    const range = payloadRangeOf(entry);
    if (range === null) onLoaded();
    else
      segments.load(range, (payload) => {
        batch.payloads.set(entry, payload);
        onLoaded();
      });
  }
  return batch;
}

export class SegmentedLog implements Storage {
  /** The calls that wait for a sync of segments, or behind such a call. */
  private waiting: (() => void)[] = [];
  /** The groups with payloads that no sync covers yet. */
  private readonly unsynced = new Set<Segments>();
  private isSyncing = false;

  /** `log` must not be used directly any more. */
  constructor(
    private readonly log: Storage,
    private readonly segments: SegmentStore,
  ) {}

  set onPersisted(listener: Storage["onPersisted"]) {
    this.log.onPersisted = listener;
  }

  set onSynced(listener: (elapsedMs: number) => void) {
    this.log.onSynced = listener;
  }

  storedGroups(): StoredGroups {
    const stored = this.log.storedGroups();
    const groups = new Set(stored.groups);
    // Completes an interrupted drop. Without a drop, such files are newer than the log, and a rescue may need them.
    if (stored.droppedAt > 0) this.segments.drop((group) => !groups.has(group));
    return stored;
  }

  load(group: GroupId, bootstrap: Membership): LoadedLog {
    return this.register(group, this.log.load(group, bootstrap));
  }

  loadAll(groups: readonly NewGroup[]): readonly LoadedLog[] {
    return this.log.loadAll(groups).map((loaded, at) => this.register(groups[at]?.group ?? 0, loaded));
  }

  private register(group: GroupId, loaded: LoadedLog): LoadedLog {
    const segments = this.segments.of(group);
    for (const entry of loaded.references ?? []) segments.addEntry(entry, decodeStart(reference, entry.payload));
    return loaded;
  }

  drop(groups: readonly GroupId[], at: Index, done: () => void): void {
    this.inOrder(() =>
      this.log.drop(groups, at, () => {
        this.segments.drop((group) => groups.includes(group));
        done();
      }),
    );
  }

  deleteLeftovers(): boolean {
    return this.log.deleteLeftovers() || this.isSyncing; // a drop may be waiting
  }

  reader(group: GroupId, wake?: () => void): LogReader {
    const log = this.log.reader(group);
    const segments = this.segments.of(group);
    const batches = new Map<string, Batch>();
    const storedIn = (range: Parameters<LogReader["entries"]>[0]): readonly Entry[] => {
      const stored = log.entries({ ...range, to: Math.min(range.to, range.from + entriesPerReadMax - 1) });
      let bytes = 0;
      return stored.filter(
        (entry, at) => (bytes += (payloadRangeOf(entry) ?? entry.payload).length) <= range.bytesMax || at === 0,
      );
    };
    return {
      entries: (range) =>
        segments.hasEntriesFrom(range.from) ? resolveAll(storedIn(range), segments) : log.entries(range),
      entriesToSend(range, term) {
        if (wake === undefined || !segments.hasEntriesFrom(range.from)) return this.entries(range);
        const key = `${term}-${range.from}`;
        const batch = batches.get(key) ?? loadBatch(storedIn(range), segments, wake);
        batches.delete(key);
        if (!batch.isLoading) return resolveAll(batch.stored, segments, batch.payloads);
        if (batches.set(key, batch).size > batchesMax) batches.delete(batches.keys().next().value ?? key);
        return null;
      },
    };
  }

  persist(writes: readonly Persist[]): void {
    const isLarge = ({ kind, payload }: Entry): boolean =>
      payload.length >= this.segments.limits.payloadBytesMin && kind === "commands" && this.segments.disk.isEnabled;
    const stored = writes.map((write) => {
      if (!write.entries.some(isLarge)) return write;
      const entries = write.entries.map((entry) => (isLarge(entry) ? this.store(write.group, entry) : entry));
      return { ...write, entries };
    });
    this.inOrder(() => this.log.persist(stored));
  }

  noteCommitted(group: GroupId, committed: EntryId): void {
    this.log.noteCommitted(group, committed);
  }

  /** The writes that still wait for their payloads are lost, as in a crash. None of them was confirmed. */
  close(): void {
    this.log.close();
  }

  /** Appends the payload to a segment, and returns the entry that refers to it. */
  private store(group: GroupId, entry: Entry): Entry {
    const segments = this.segments.of(group);
    const position = segments.append("log", entry.payload);
    segments.addEntry(entry, position);
    this.unsynced.add(segments);
    const payload = encode(reference, {
      ...position,
      length: entry.payload.length,
      checksum: entry.checksum,
    });
    assert(payload.length === referenceBytes, "a reference would not be recognized when it is read");
    return { ...entry, payload, checksum: entryChecksum({ ...entry, payload }) };
  }

  private inOrder(call: () => void): void {
    assert(this.isSyncing || this.waiting.length === 0, "a write waits although no sync runs");
    if (!this.isSyncing && this.unsynced.size === 0) return call();
    this.waiting.push(call);
    if (!this.isSyncing) this.syncWaiting();
  }

  /** One sync covers all waiting writes. It runs while the log syncs the writes before them. */
  private syncWaiting(): void {
    assert(!this.isSyncing, "two syncs of payloads overlap, so writes could overtake each other");
    const calls = this.waiting;
    const groups = [...this.unsynced];
    this.waiting = [];
    this.unsynced.clear();
    this.isSyncing = true;
    const onSynced = afterCalls(groups.length, () => {
      for (const call of calls) call();
      this.isSyncing = false;
      if (this.waiting.length > 0) this.syncWaiting();
    });
    for (const segments of groups) segments.sync("log", onSynced);
  }
}
