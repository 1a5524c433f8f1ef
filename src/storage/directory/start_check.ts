/**
 * The rules that decide whether a node can start on a data directory. The start, `proa log verify` and the doctor share
 * them. They only read. Corrupt values are no obstacle, because a running node repairs or reports them.
 */
import { constants, statSync } from "node:fs";
import { join } from "node:path";
import { CorruptError, type Hint, proa, ProaError } from "../../lib/errors.ts";
import { spacesText } from "../../lib/messages/phrases.ts";
import type { Progress } from "../../lib/progress_log.ts";
import { quoteWord } from "../../lib/text/shell_quote.ts";
import { errorCode, orNull } from "../../lib/system_errors.ts";
import type { Entry, GroupId, NodeId } from "../../raft/mod.ts";
import { checkOwner, missingStoreError } from "./data_directory.ts";
import {
  topLevelFiles,
  accessError,
  type CheckedDirectory,
  uidOf,
  databaseFile,
  closingAfter,
  sizeOf,
} from "../disk/mod.ts";
import { readIdentity, repairAdvice } from "../records/mod.ts";
import type { StoredLog } from "./inspection.ts";
import { checkLosses, isIntactSnapshot, type LossVerdict } from "./loss_check.ts";
import { segmentsDirectory, payloadRangeOf, type Segments } from "../segments/mod.ts";
import { resolveEntry } from "../log/mod.ts";
import {
  snapshotsDirectory,
  storedSnapshots,
  parseSnapshotName,
  snapshotName,
  type SnapshotReader,
} from "../snapshots/mod.ts";
import { corruptFrameError, wrapDatabaseErrors, presentPathOf, type VerifiedLog } from "../sqlite/mod.ts";
import { release } from "../../lib/bytes/release.ts";

/** The error of a refused start. */
export type Obstacle = ProaError | CorruptError;

/** The checks that need to decode entries and snapshots. */
export interface ContentRules {
  /** {@link CommitFloor.partner} in the newest configuration of the log, which is `id` for the only voter. */
  partnerOf(log: VerifiedLog, id: NodeId): NodeId | null;
  /** Throws if the first commands of a log belong to another kind of state machine. */
  checkCommands(entry: Entry): void;
  /** Throws unless the state machine knows the format of the snapshot. */
  checkSnapshot(snapshot: SnapshotReader): void;
  /** The numbers of the segments that a snapshot refers to. May be slow. */
  segmentsOf(snapshot: SnapshotReader, segments: Segments): Iterable<number>;
  /** The names of the spaces other than `default`, as far as the log has them. May be slow. */
  spaceNames?(log: StoredLog): ReadonlyMap<GroupId, string>;
}

/** The losses are empty if the database has a problem. They are no obstacle if the node can wait for a leader. */
export interface LogVerdict extends LossVerdict {
  /** Problems of the database. `proa log verify` lists these in more detail. */
  readonly ofDatabase: readonly Obstacle[];
  /** Problems of the files that the database refers to. */
  readonly ofFiles: readonly Obstacle[];
  /** The groups whose files the node has deleted with their space, although the database has lost that removal. */
  readonly discardedGroups: readonly GroupId[];
  /** The problems in the files of all other groups. An accepted loss does not end these. */
  readonly ofKeptFiles: readonly Obstacle[];
  readonly groups: ReadonlyMap<GroupId, VerifiedLog>;
  readonly soleVoterGroups: readonly GroupId[];
}

/** Checks the access to the directory and its entries. Needs no lock. Only a managed node checks the files in `pki`. */
export function accessObstacles(checked: CheckedDirectory): readonly ProaError[] {
  const uid = uidOf(checked) ?? 0;
  const isMistake = (path: string): boolean => {
    const status = uid === 0 ? null : orNull(() => statSync(path));
    return status !== null && (status.uid !== uid || (status.isDirectory() && (status.mode & constants.S_IXUSR) === 0));
  };
  const ofEntries = topLevelFiles.map(({ name, use, mayBeReadOnly = false }) => {
    const path = join(checked.directory, name);
    if (use === undefined || (mayBeReadOnly && !isMistake(path))) return null;
    const error = accessError(checked, path, use);
    return mayBeReadOnly && errorCode(error?.cause) === "EROFS" ? null : error;
  });
  return [accessError(checked, join(checked.directory), "folder"), ...ofEntries].filter((error) => error !== null);
}

/** Verifies the log of every group, and the files that it refers to. */
export function checkStoredLog(
  log: StoredLog,
  checked: CheckedDirectory,
  rules: ContentRules,
  progress?: Progress,
): LogVerdict {
  const { directory, corruptFrame } = log;
  const ofDatabase: Obstacle[] = corruptFrame === null ? [] : [corruptFrameError(directory, corruptFrame)];
  const groups = new Map<GroupId, VerifiedLog>();
  const obstaclesIn = (work: () => void): readonly Obstacle[] =>
    obstaclesOf(() => wrapDatabaseErrors(`read ${join(directory, databaseFile)}`, work));
  const read = (work: () => void): void => {
    for (const obstacle of obstaclesIn(work)) ofDatabase.push(obstacle);
  };
  let id: NodeId = 0;
  read(() => {
    const identity = readIdentity(directory);
    id = identity?.nodeId ?? 0;
    // SQLite would delete the write-ahead log of an empty file, even if that log has every page.
    if (identity !== null && sizeOf(presentPathOf(join(directory, databaseFile))) === 0)
      throw missingStoreError(directory);
    if (log.hasTables) log.checkFormat();
    checkOwner(log.hasTables ? log : { owner: null, hasGroups: false }, directory, identity);
  });
  read(() => {
    for (const group of log.hasTables ? log.loadedGroups : []) {
      if (groups.has(group)) throw new CorruptError("stored twice", { location: `state of group ${group}` });
      read(() => groups.set(group, log.verify(group, progress)));
    }
  });
  // A write that takes a page from a corrupt list would stop the running node.
  if (ofDatabase.length === 0) read(() => log.checkFreePages());
  const files = new GroupFiles(log, checked, rules);
  const ofGroups = [...groups].flatMap(([group, verified]) =>
    obstaclesIn(() => files.check(verified, id)).map((obstacle) => ({ group, obstacle })),
  );
  const partners = new Map([...groups].map(([group, verified]) => [group, rules.partnerOf(verified, id)]));
  const isSoleVoter = (group: GroupId): boolean => partners.get(group) === id;
  const soleVoterGroups = [...groups.keys()].filter(isSoleVoter);
  const partnerInLog = ({ row }: VerifiedLog): NodeId | null => partners.get(row.group) ?? null;
  const verdict =
    ofDatabase.length === 0 && groups.size > 0
      ? checkLosses(log, { id, owner: log.owner, logs: [...groups.values()], partnerInLog })
      : noLosses;
  const dropped = new Set(verdict.noted.flatMap(({ group, note }) => (note?.mayLackLog === true ? group : [])));
  const discardedGroups = ofGroups.flatMap(({ group, obstacle }) =>
    dropped.has(group) && isDamage(obstacle) ? group : [],
  );
  const ofKeptFiles = ofGroups.flatMap(({ group, obstacle }) => (discardedGroups.includes(group) ? [] : obstacle));
  // Without the space `default` a node serves nothing, so a refusal tells the operator sooner than a wait. A start would also
  // delete a snapshot that its log does not know.
  const isRefused = (isSoleVoter(0) && verdict.newNotes.size > 0) || verdict.newerSnapshots.length > 0;
  let ofFiles = ofGroups.map(({ obstacle }) => obstacle);
  if (isRefused && ofKeptFiles.length === 0)
    ofFiles = [lostEndError(directory, verdict, { id, spaces: spaceNamesOf(log, rules, soleVoterGroups) })];
  return { ...verdict, ofDatabase, ofFiles, discardedGroups, ofKeptFiles, groups, soleVoterGroups };
}

const noLosses: LossVerdict = { noted: [], losses: [], newerSnapshots: [], newNotes: new Map() };

/** A space whose creation the log has lost is named by its id. */
export function spaceNamesOf(log: StoredLog, rules: ContentRules, groups: readonly GroupId[]): readonly string[] {
  const names = groups.some((group) => group !== 0) ? rules.spaceNames?.(log) : undefined;
  return groups.map((group) => (group === 0 ? "default" : (names?.get(group) ?? `#${group}`)));
}

function lostEndError(
  directory: string,
  { noted, losses, newerSnapshots }: LossVerdict,
  { id, spaces }: { readonly id: NodeId; readonly spaces: readonly string[] },
): ProaError {
  const newer = newerSnapshots.length > 0 ? newerSnapshots.join(" and ") : `its notes: ${losses[0] ?? ""}`;
  const reason = `${spacesText(spaces)} may lack acknowledged writes, because the log is older than ${newer}`;
  // Only a note that is newer than the log shows that no voter has joined since.
  const isAlone = newerSnapshots.length === 0 && noted.some(({ group, note }) => group === 0 && note?.partner === id);
  return new ProaError("DATA_CORRUPT", `Cannot use the data in ${directory}: ${reason}`, {
    hint: lostEndHint(directory),
    reason: isAlone ? "log_incomplete" : undefined,
  });
}

/** For a node that is the only voter of a space, and has lost writes. */
export function lostEndHint(directory: string): Hint {
  return [
    `unless the node has started since the loss, put the current ${databaseFile} and ${databaseFile}-wal back. If they are ` +
      `lost, and members that joined later have a quorum, ${repairAdvice}. To save what can be read, run proa backup save ` +
      `rescued.snapshot --data ${quoteWord(directory)}. To give up the newer writes, as for a copy of a running node or ` +
      "after you have copied an old data directory over this one, run ",
    proa`node repair --accept-loss --data ${directory}`,
  ];
}

/** Throws the first obstacle among the files that one verified log refers to. */
export function checkGroupFiles(log: StoredLog, verified: VerifiedLog, id: NodeId, rules: ContentRules): void {
  new GroupFiles(log, log, rules).check(verified, id);
}

/** Whether the error means that a file in the directory is lost or corrupt, rather than inaccessible or out of space. */
export function isDamage(error: unknown): boolean {
  if (error instanceof CorruptError) return true;
  return error instanceof ProaError && (error.code === "DATA_CORRUPT" || error.reason === "corrupt_file");
}

/** The error that `check` throws, if any. A bug propagates. */
export function obstaclesOf(check: () => unknown): readonly Obstacle[] {
  try {
    check();
    return [];
  } catch (error) {
    if (error instanceof ProaError || error instanceof CorruptError) return [error];
    throw error;
  }
}

/** Throws the first of `obstacles`. */
export function rejectObstacles([first]: readonly (Obstacle | null)[]): void {
  if (first) throw first;
}

/** Opens a snapshot that the log has recorded. Throws an {@link Obstacle}. */
export function openRecordedSnapshot(
  checked: CheckedDirectory,
  name: string,
  store = storedSnapshots(checked.directory),
): SnapshotReader {
  rejectObstacles([accessError(checked, join(checked.directory, snapshotsDirectory, name), "read")]);
  return store.open(name);
}

/** The name of a snapshot of the group that can be read whole. */
export function intactSnapshotOf(directory: string, group: GroupId): string | undefined {
  return storedSnapshots(directory)
    .list()
    .find((name) => parseSnapshotName(name)?.group === group && isIntactSnapshot(directory, name));
}

/** The snapshots and segments of all groups. Files that no group refers to are left over from a crash, and do not count. */
class GroupFiles {
  constructor(
    private readonly log: StoredLog,
    private readonly checked: CheckedDirectory,
    private readonly rules: ContentRules,
  ) {}

  check(verified: VerifiedLog, id: NodeId): void {
    const { log, rules } = this;
    const { group, snapshot } = verified.row;
    this.withSnapshot(verified, (reader) => {
      reader.readAll(() => undefined);
      rules.checkSnapshot(reader);
    });
    this.checkSegmentAccess(verified);
    const commands = group === 0 && snapshot.index === 0 ? log.firstCommands(group) : null;
    if (commands !== null) rules.checkCommands(commands);
    if (rules.partnerOf(verified, id) !== id) return; // the leader sends what is missing
    const segments = log.segments.of(group);
    for (const stored of verified.references.filter(({ index }) => index > snapshot.index)) {
      const entry = resolveEntry(stored, segments);
      if (entry instanceof CorruptError) throw new CorruptError(`cannot apply entry ${stored.index}: ${entry.message}`);
      release(entry.payload);
    }
  }

  private withSnapshot<T>({ row: { group, snapshot } }: VerifiedLog, work: (reader: SnapshotReader) => T): T | null {
    if (snapshot.index === 0) return null;
    return closingAfter(openRecordedSnapshot(this.checked, snapshotName({ group, ...snapshot })), work);
  }

  private checkSegmentAccess(verified: VerifiedLog): void {
    const segments = this.log.segments.of(verified.row.group);
    const errorsOf = (numbers: Iterable<number>): readonly ProaError[] =>
      [...numbers].flatMap((number) => segmentAccessError(this.checked, segments.nameOf(number)) ?? []);
    if (errorsOf(segments.all().map(({ number }) => number)).length === 0) return;
    rejectObstacles(errorsOf(verified.references.flatMap((entry) => payloadRangeOf(entry)?.segment ?? [])));
    rejectObstacles(errorsOf(this.withSnapshot(verified, (reader) => this.rules.segmentsOf(reader, segments)) ?? []));
  }
}

/** A node can run without writing to a segment of an earlier run. */
export function segmentAccessError(checked: CheckedDirectory, name: string): ProaError | null {
  return accessError(checked, join(checked.directory, segmentsDirectory, name), "read");
}
