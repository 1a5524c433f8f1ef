/** The snapshots of one machine, held in memory. The node may crash at any step of writing one. */
import type { GroupId } from "../../raft/mod.ts";
import type { SnapshotMeta, SnapshotReader, SnapshotStore, SnapshotWriter } from "../../storage/mod.ts";

export class SnapshotDisk implements SnapshotStore {
  /** `onStep` is called around each step of writing a snapshot; it may throw to end the incarnation at that point. */
  constructor(
    private readonly snapshots: SnapshotStore,
    private readonly onStep: () => void,
  ) {}

  create(meta: SnapshotMeta): SnapshotWriter {
    this.onStep();
    const writer = this.snapshots.create(meta);
    const { onStep } = this;
    return {
      name: writer.name,
      get bytes() {
        return writer.bytes;
      },
      append: (slice) => {
        onStep();
        writer.append(slice);
      },
      commit: () => {
        onStep();
        writer.commit();
        onStep();
      },
      abort: () => writer.abort(),
    };
  }

  open(name: string): SnapshotReader {
    return this.snapshots.open(name);
  }

  verify(name: string): void {
    this.snapshots.verify(name);
  }

  list(): readonly string[] {
    return this.snapshots.list();
  }

  groups(): ReadonlySet<GroupId> {
    return this.snapshots.groups();
  }

  removeAllBut(group: GroupId, names: readonly string[]): void {
    this.snapshots.removeAllBut(group, names);
  }
}
