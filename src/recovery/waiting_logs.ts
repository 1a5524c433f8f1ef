/** Finds the spaces in which a node waits to be refilled, or would wait after its start. Only reads. */
import { proa, ProaError } from "../lib/errors.ts";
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
  type Obstacle,
  openRecordedSnapshot,
  rejectObstacles,
  snapshotName,
  type StoredLog,
  withoutEntries,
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
  /** The groups that have a usable log. */
  readonly groups: readonly GroupId[];
  /** Whether the files are newer than the log, which a start refuses: a snapshot was written, or a space was removed. */
  readonly hasNewerFiles: boolean;
  /** The remaining fields describe the log of `default`, with its uncommitted entries. */
  readonly members: readonly NodeId[];
  readonly level: number;
  readonly isEmpty: boolean;
  /** Whether the directory belongs to a replica of `proa/raft`. */
  readonly isReplica: boolean;
}

/** Throws if the database is corrupt, or a file of a stopped node. */
export function examineWaits(
  location: DirectoryLocation & { readonly id: NodeId },
  { isRunning }: { readonly isRunning: boolean },
): Waits {
  return inspectDirectory({ ...location, scratch: scratchDirectory(), isLocked: true }, (log) => {
    const verdict = checkStoredLog(log, location, storeOrReplicaRules);
    const { groups, noted, soleVoterGroups } = verdict;
    // A running node replaces and deletes files after its log was copied.
    const discardedGroups = isRunning ? [] : verdict.discardedGroups;
    const ofKeptFiles = isRunning ? [] : verdict.ofKeptFiles;
    const isKept = (group: GroupId): boolean => !discardedGroups.includes(group);
    rejectObstacles([...verdict.ofDatabase, ...ofKeptFiles.map((obstacle) => fileError(log.directory, obstacle))]);
    const logs = [
      ...noted.map((own) => (isKept(own.group) ? own : withoutEntries(own))),
      ...missingLogs(notesIn(log.directory, log.owner), groups.keys()),
    ];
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
      isOutgrown: isKept(own.group) && soleVoterGroups.includes(own.group) && floor.partner !== location.id,
    }));
    return {
      waits,
      groups: [...groups.keys()].filter(isKept),
      hasNewerFiles: !isRunning && verdict.newerSnapshots.length + discardedGroups.length > 0,
      members: zero === undefined ? [] : membersOf(membershipsOf(zero).current),
      level: store?.level ?? 0,
      isEmpty: zero?.last.index === 0,
      isReplica,
    };
  });
}

/** The error for a file that a log needs. Only a copy from another node, or a rescue, replaces such a file. */
export function fileError(directory: string, obstacle: Obstacle): ProaError {
  if (obstacle instanceof ProaError) return obstacle;
  return new ProaError("DATA_CORRUPT", `Cannot accept the loss in ${directory}: ${obstacle.message}`, {
    cause: obstacle,
    hint: [
      "if the other voters have a quorum, run ",
      proa`node repair --data ${directory}`,
      ". Otherwise, continue from another member: ",
      proa`help node recover`,
      ". If there is none, save what can be read, and restore that backup: ",
      proa`backup save rescued.snapshot --data ${directory}`,
    ],
  });
}

function hasReplicaData(log: StoredLog): boolean {
  const snapshot = log.state(0)?.snapshot;
  if (snapshot === undefined || snapshot.index === 0) return log.firstCommands(0)?.payload[0] === formatVersion;
  const reader = openRecordedSnapshot(log, snapshotName({ group: 0, ...snapshot }));
  return closingAfter(reader, () => reader.read({ offset: 0, bytesMax: 1 })[0] === formatVersion);
}
