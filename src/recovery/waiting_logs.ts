/** Finds the spaces in which a node waits to be refilled, or would wait after its start. Only reads. */
import { type GroupId, membersOf, type NodeId } from "../raft/mod.ts";
import { formatVersion } from "../raft_app/mod.ts";
import { membershipsOf } from "../server/checks/content_rules.ts";
import { readCommitted, storeOrReplicaRules } from "../server/checks/store_rules.ts";
import {
  checkStoredLog,
  closingAfter,
  type DirectoryLocation,
  inspectDirectory,
  missingLogs,
  notesIn,
  openRecordedSnapshot,
  rejectObstacles,
  snapshotName,
  type StoredLog,
} from "../storage/mod.ts";
import { defaultSpace } from "../wire/mod.ts";
import { floorsAtStart, type Waiting } from "./loss_plan.ts";
import { scratchDirectory } from "./scratch_directory.ts";

export interface Wait extends Waiting {
  /** Null if the log of `default` has lost the creation of the space. */
  readonly name: string | null;
  /** Whether the log has this node as the only voter, although it has had other voters since. */
  readonly isOutgrown: boolean;
}

export interface Waits {
  readonly waits: readonly Wait[];
  /** The groups that have a log. */
  readonly groups: readonly GroupId[];
  /** Whether a snapshot is newer than its log, which a start refuses. */
  readonly hasNewerSnapshots: boolean;
  /** The remaining fields describe the log of `default`, with its uncommitted entries. */
  readonly members: readonly NodeId[];
  readonly level: number;
  readonly isEmpty: boolean;
  /** Whether the directory belongs to a replica of `proa/raft`. */
  readonly isReplica: boolean;
}

/** Throws if the database is corrupt. */
export function examineWaits(
  location: DirectoryLocation & { readonly id: NodeId },
  { isRunning }: { readonly isRunning: boolean },
): Waits {
  return inspectDirectory({ ...location, scratch: scratchDirectory(), isLocked: true }, (log) => {
    const verdict = checkStoredLog(log, location, storeOrReplicaRules);
    const { groups, noted, soleVoterGroups } = verdict;
    rejectObstacles(verdict.ofDatabase);
    const logs = [...noted, ...missingLogs(notesIn(log.directory, log.owner), groups.keys())];
    // The notes of a running node are newer than the copy of its log. Its start has recorded every loss as a floor.
    const waiting = floorsAtStart(logs, isRunning ? new Map() : verdict.newNotes);
    const zero = groups.get(0);
    const isReplica = zero !== undefined && hasReplicaData(log);
    const needsStore = zero !== undefined && waiting.length > 0 && !isReplica;
    const store = needsStore
      ? readCommitted(log, ({ level, spaces }) => ({ level, spaces: spaces.list }), zero.last.index)
      : null;
    const waits = waiting.map(({ own, floor }) => ({
      own,
      floor,
      name: own.group === 0 ? defaultSpace : (store?.spaces.find(({ id }) => id === own.group)?.name ?? null),
      isOutgrown: soleVoterGroups.includes(own.group) && floor.partner !== location.id,
    }));
    return {
      waits,
      groups: [...groups.keys()],
      hasNewerSnapshots: !isRunning && verdict.newerSnapshots.length > 0,
      members: zero === undefined ? [] : membersOf(membershipsOf(zero).current),
      level: store?.level ?? 0,
      isEmpty: zero?.last.index === 0,
      isReplica,
    };
  });
}

function hasReplicaData(log: StoredLog): boolean {
  const snapshot = log.state(0)?.snapshot;
  if (snapshot === undefined || snapshot.index === 0) return log.firstCommands(0)?.payload[0] === formatVersion;
  const reader = openRecordedSnapshot(log, snapshotName({ group: 0, ...snapshot }));
  return closingAfter(reader, () => reader.read({ offset: 0, bytesMax: 1 })[0] === formatVersion);
}
