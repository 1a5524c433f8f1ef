/** Composes the files of a disk that has forgotten, from the states that the disk had at different times. */
import type { Random } from "../../lib/random.ts";
import { type EntryId, type GroupId, type NodeId, votersOf } from "../../raft/mod.ts";
import { happens, pick } from "../run/random_draws.ts";
import type { DiskFiles } from "../world/disk.ts";
import { storedLogsOf } from "../world/stored_logs.ts";

/** How often stale notes are drawn before the current notes are used. */
const drawsMax = 8;

/**
 * The log of `earlier` among the files of `present`, as after the loss, truncation or corruption of the write-ahead log.
 * `unsynced` is the disk before its power failed. Its notes may be stale, but they still show a loss in some group.
 */
export function withLostEnd(
  { earlier, unsynced, present }: Readonly<Record<"earlier" | "unsynced" | "present", DiskFiles>>,
  random: Random,
): DiskFiles {
  const withNotes = (survivor: (count: number) => number): DiskFiles => {
    const commitNotes = new Map<GroupId, readonly EntryId[]>();
    for (const [group, notes] of unsynced.log.commitNotes) {
      const note = [null, ...notes][survivor(notes.length + 1)] ?? null;
      if (note !== null) commitNotes.set(group, [note]);
    }
    return { ...present, log: { ...earlier.log, commitNotes }, notes: unsynced.notes.crash(survivor) };
  };
  for (let left = happens(random, 0.7) ? drawsMax : 0; left > 0; left--) {
    const files = withNotes((count) => pick(random, [0, 0, random.integer(0, count - 1), count - 1]));
    if (present.log.groups.keys().some((group) => showsLoss(files, group))) return files;
  }
  return withNotes((count) => count - 1);
}

/** Whether a note of the group is ahead of its log. Shares no code with the check of a start. */
function showsLoss({ log, notes }: DiskFiles, group: GroupId): boolean {
  const { state, entries = [] } = log.groups.get(group) ?? {};
  const lastIndex = (state?.compacted.index ?? 0) + entries.length;
  const note = notes.read(group);
  const notedIndex = Math.max(note?.last.index ?? 0, log.commitNotes.get(group)?.at(-1)?.index ?? 0);
  return notedIndex > lastIndex || (note?.hardState.term ?? 0) > (state?.hardState.term ?? 0);
}

/** The files without `raft.db`. */
export function withoutLog(present: DiskFiles): DiskFiles {
  return { ...present, log: { ...present.log, groups: new Map(), droppedAt: 0 } };
}

/** Whether the snapshots and segments that the log of `earlier` may refer to still exist. A name may have been reused. */
export function hasFilesOf(present: DiskFiles, earlier: DiskFiles): boolean {
  const snapshots = present.snapshots.list();
  const hasSegment = (name: string): boolean => {
    const before = earlier.folder.contentOf(name);
    const now = present.folder.contentOf(name);
    return before !== null && now !== null && before.every((byte, offset) => now[offset] === byte);
  };
  return (
    earlier.snapshots.list().every((name) => snapshots.includes(name)) && earlier.folder.list().keys().every(hasSegment)
  );
}

/** The groups whose only voter is node `id`, according to its log. */
export function soleVoterGroups({ log, notes }: DiskFiles, id: NodeId): readonly GroupId[] {
  return storedLogsOf(log, notes).flatMap(({ group, members }) =>
    votersOf(members).join() === String(id) ? [group] : [],
  );
}
