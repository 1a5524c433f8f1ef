/** Reads snapshots for sending. Keeps one open file per follower for the duration of its transfer. */
import { assert } from "../lib/assert.ts";
import { type Progress, progressLog, type ProgressPorts } from "../lib/progress_log.ts";
import type { ChunkRequest, EntryId, GroupId, InstallSnapshot, NodeId, RaftState } from "../raft/mod.ts";
import { snapshotName, type SnapshotReader, type SnapshotStore } from "../storage/snapshots.ts";

interface OpenReader {
  readonly name: string;
  readonly reader: SnapshotReader;
  readonly progress: Progress;
}

export class SnapshotReaders {
  private readonly open = new Map<NodeId, OpenReader>();

  constructor(
    private readonly group: GroupId,
    private readonly ports: ProgressPorts & { readonly store: SnapshotStore },
  ) {}

  /** Builds the message for `order`. Throws {@link CorruptError} if the snapshot is corrupt. */
  read({ message, length }: ChunkRequest): InstallSnapshot {
    const { reader, progress } = this.readerFor(message);
    progress(message.offset, message.bytes);
    assert(reader.bytes === message.bytes, "the snapshot file has another length than the one that is sent");
    const first = reader.read({ offset: message.offset, bytesMax: length });
    if (first.length === length) return { ...message, chunk: first };
    const chunk = new Uint8Array(length); // the chunk spans several checksummed blocks of the file
    chunk.set(first);
    for (let done = first.length; done < length;) {
      const next = reader.read({ offset: message.offset + done, bytesMax: length - done });
      chunk.set(next, done);
      done += next.length;
    }
    return { ...message, chunk };
  }

  /** Closes all readers of this snapshot. */
  drop({ index, term }: EntryId): void {
    const dropped = snapshotName({ group: this.group, index, term });
    for (const [to, { name, reader }] of this.open) {
      if (name !== dropped) continue;
      reader.close();
      this.open.delete(to);
    }
  }

  private readerFor({ to, snapshot: { index, term } }: ChunkRequest["message"]): OpenReader {
    const name = snapshotName({ group: this.group, index, term });
    const open = this.open.get(to);
    if (open?.name === name) return open;
    open?.reader.close();
    const progress = progressLog(this.ports, "sending snapshot", "bytes", { to, index });
    const opened = { name, reader: this.ports.store.open(name), progress };
    this.open.set(to, opened);
    return opened;
  }

  /** The snapshots being read. Some systems cannot delete an open file (rule S4). */
  get names(): readonly string[] {
    return [...this.open.values()].map(({ name }) => name);
  }

  /** Closes the readers of transfers that have ended. */
  closeUnused({ role }: Readonly<RaftState>): void {
    for (const [to, { name, reader }] of this.open) {
      const sending = role.kind === "leader" ? (role.progress.get(to)?.sending ?? null) : null;
      const { index, term } = sending?.snapshot ?? { index: 0, term: 0 };
      if (snapshotName({ group: this.group, index, term }) === name) continue;
      reader.close();
      this.open.delete(to);
    }
  }

  close(): void {
    for (const { reader } of this.open.values()) reader.close();
    this.open.clear();
  }
}
