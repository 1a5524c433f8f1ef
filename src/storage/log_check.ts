/**
 * Checks a data directory against every rule that a starting node relies on (rules P3, P11 and P12). Changes nothing,
 * and continues after finding a problem.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { CorruptError, ProaError } from "../lib/errors.ts";
import type { Entry, GroupId, Index, Membership, Term } from "../raft/mod.ts";
import { encodeIdentity, identityFile, readIdentity } from "./identity.ts";
import { inspectDirectory, type InspectionOptions, type StoredLog } from "./inspection.ts";
import { closingAfter } from "./files.ts";
import type { Segments } from "./segments.ts";
import type { SnapshotReader } from "./snapshots.ts";
import { databaseFile } from "./sqlite_database.ts";
import { openSnapshotFiles } from "./snapshot_files.ts";
import { snapshotsDirectory } from "./data_directory.ts";

/** The intact data of one group. */
export interface CheckedGroup {
  readonly group: GroupId;
  readonly term: Term | null;
  readonly vote: number | null;
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  readonly entries: number;
  readonly bytes: number;
}

export interface LogReport {
  readonly groups: readonly CheckedGroup[];
  readonly snapshots: number;
  /** One line per problem; empty if a node can start on the directory. */
  readonly problems: readonly string[];
  /** Whether all problems are corrupt values, which leave the log intact. */
  readonly hasOnlyCorruptValues: boolean;
}

type ValueCheck = (snapshot: SnapshotReader, segments: Segments) => readonly string[];

/** The maximum number of problems to report. */
const issuesMax = 100;

/**
 * Reads the whole directory. `validatePayload` validates an entry's payload and returns the problem, or null.
 * `checkValues` returns the problems of the values that a snapshot refers to. Throws like {@link inspectDirectory}.
 */
export function checkDirectory(
  location: InspectionOptions,
  validatePayload: (entry: Entry) => string | null,
  checkValues: ValueCheck = () => [],
): LogReport {
  const { directory } = location;
  const issues: string[] = [];
  let corruptValues = 0;
  const { groups, snapshots } = inspectDirectory(location, (log) => {
    const frame = log.corruptFrame;
    if (frame !== null)
      issues.push(`${databaseFile}-wal: frame ${frame} is corrupt, and the acknowledged data after it was not checked`);
    for (const issue of [...log.integrityErrors(), ...identityIssues(directory, log)]) issues.push(issue);
    return {
      groups: log.groups.map((group) => checkGroup(log, group, issues, validatePayload)),
      snapshots: checkSnapshots(log, issues, (snapshot, segments) => {
        const problems = checkValues(snapshot, segments);
        corruptValues += problems.length;
        return problems;
      }),
    };
  });
  const hasOnlyCorruptValues = corruptValues === issues.length;
  const more = issues.length - issuesMax;
  if (more > 0) issues.splice(issuesMax, more, `and ${more} more`);
  return { groups, snapshots, problems: issues, hasOnlyCorruptValues };
}

function identityIssues(directory: string, log: StoredLog): readonly string[] {
  try {
    const identity = readIdentity(directory);
    if (identity === null) return [`${identityFile} is missing`];
    return log.owner === encodeIdentity(identity) ? [] : [`${databaseFile} was written for ${log.owner ?? "nobody"}`];
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    return [error.message];
  }
}

function checkGroup(
  log: StoredLog,
  group: GroupId,
  issues: string[],
  validatePayload: (entry: Entry) => string | null,
): CheckedGroup {
  const report = (issue: string): number => issues.push(`group ${group}: ${issue}`);
  const state = stateOf(log, group, report);
  const { first, last } = log.bounds(group);
  const found = { entries: 0, bytes: 0 };
  let previousTerm = state?.compacted.term ?? 0;
  for (const inspected of log.entries(group, { from: first, to: last })) {
    if (inspected.entry === null) {
      report(`entry ${inspected.index}: ${inspected.problem}`);
      continue;
    }
    const { index, term, payload } = inspected.entry;
    found.entries++;
    found.bytes += payload.length;
    if (term < previousTerm) report(`entry ${index}: term ${term} follows term ${previousTerm}`);
    if (state !== null && term > state.hardState.term)
      report(`entry ${index}: term ${term} is above the stored term ${state.hardState.term}`);
    previousTerm = Math.max(previousTerm, term);
    const issue = validatePayload(inspected.entry);
    if (issue !== null) report(`entry ${index}: ${issue}`);
  }
  const { term, vote } = state?.hardState ?? { term: null, vote: null };
  return { group, term, vote, firstIndex: first, lastIndex: last, ...found };
}

function stateOf(log: StoredLog, group: GroupId, report: (issue: string) => void): ReturnType<StoredLog["state"]> {
  try {
    const state = log.state(group);
    if (state === null) report("its state is missing: term, vote and members");
    else if (state.hardState.vote !== null && !mayVoteFor(state.membership, state.hardState.vote)) {
      report(`it voted for node ${state.hardState.vote}, which is not a known member`);
    }
    return state;
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    report(`its state: ${error.problem}`);
    return null;
  }
}

/** A node without members is still joining, and members may have changed since the vote. */
function mayVoteFor({ voters, outgoing, learners, retired }: Membership, id: number): boolean {
  return voters.length === 0 || [voters, outgoing, learners, retired].some((ids) => ids.includes(id));
}

/** Verifies the snapshots and returns their number. The segments of a snapshot that was superseded may be gone. */
function checkSnapshots(log: StoredLog, issues: string[], checkValues: ValueCheck): number {
  const path = join(log.directory, snapshotsDirectory);
  if (!existsSync(path)) return 0;
  const store = openSnapshotFiles(path);
  const names = store.list();
  for (const name of names) {
    try {
      store.verify(name);
      closingAfter(store.open(name), (snapshot) => {
        const { group, index } = snapshot.meta;
        if (!log.groups.includes(group) || stateOf(log, group, () => undefined)?.snapshot.index !== index) return;
        for (const issue of checkValues(snapshot, log.segments.of(group))) issues.push(`group ${group}: ${issue}`);
      });
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error;
      if (existsSync(join(path, name))) issues.push(error.message); // a running node may have removed it
    }
  }
  return names.length;
}
