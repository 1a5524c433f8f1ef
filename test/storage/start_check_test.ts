/** Every combination of the evidence that a log is outdated, on both sides of each boundary. */
import { expect, test } from "bun:test";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { newMembership } from "../../src/raft/mod.ts";
import { encodeMembership } from "../../src/wire/mod.ts";
import { partnerInLog } from "../../src/server/checks/content_rules.ts";
import { CommitFile, commitFile } from "../../src/storage/log/commit_note.ts";
import { FormerLog } from "../../src/storage/replacement/former_log.ts";
import {
  AcknowledgementFile,
  encodeIdentity,
  checkDirectory,
  checkStoredLog,
  closingAfter,
  HeldDirectory,
  inspectDirectory,
  openDataDirectory,
  openSnapshotFiles,
  readIdentity,
  writeQuarantine,
} from "../../src/storage/mod.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { combinations } from "./combinations.ts";
import { testIdentity } from "./identities.ts";
import { imageOf, metaAt, write } from "./snapshot_conformance.ts";
import { flipBit, walName } from "./sqlite_world.ts";
import { entriesOf, entryOf, threeVoters, writeOf } from "./writes.ts";

const runtime = { openSqlite };
const rules = { partnerOf: partnerInLog, checkCommands() {}, checkSnapshot() {}, segmentsOf: () => [] };
const alone = newMembership({ voters: [1] });
const [lastIndex, storedTerm] = [5, 2];

/** The first configuration, the configuration in the last entry, and whether the node is then the only voter. */
const configurations = {
  "a sole voter": [alone, alone, true],
  "the last voter, with a learner": [threeVoters, newMembership({ voters: [1], learners: [2] }), true],
  "a founder with a second voter": [alone, newMembership({ voters: [1, 2] }), false],
  "a voter in a joint configuration": [threeVoters, { ...alone, outgoing: [1, 2, 3] }, false],
  "a learner": [threeVoters, newMembership({ voters: [2], learners: [1] }), false],
} as const;

/** Writes the same log for the groups 0 and 1. */
function writeLogs(directory: string, [first, newest], more = (_storage): void => undefined) {
  const options = { runtime, directory, rules, scratch: directory, expected: testIdentity };
  closingAfter(openDataDirectory(options).storage, (storage) => {
    const last = entryOf({ index: lastIndex, term: 1, kind: "membership", payload: encodeMembership(newest) });
    const entries = [...entriesOf({ from: 1, to: lastIndex - 1, term: 1 }), last];
    storage.loadAll([0, 1].map((group) => ({ group, bootstrap: first })));
    storage.persist([0, 1].map((group) => writeOf(1, { group, hardState: { term: storedTerm, vote: null }, entries })));
    more(storage);
  });
  return options;
}

function writeNote({ directory, owner }, { group, index, term }): void {
  rmSync(join(directory, commitFile), { force: true });
  closingAfter(new CommitFile(directory, owner), (file) => file.write(group, { index, term }));
}

for (const [name, configuration] of Object.entries(configurations)) {
  const isSole = configuration[2];
  test(`P18 ${name} ${isSole ? "does not start" : "starts with floors"} if only a commit note shows a loss`, () =>
    inTempDirectory((directory) => {
      const options = writeLogs(directory, configuration);
      inspectDirectory(options, (log) => {
        for (const row of combinations({
          group: [0, 1],
          index: [lastIndex - 1, lastIndex, lastIndex + 1],
          term: [storedTerm, storedTerm + 1],
          wal: ["present", "missing"],
        })) {
          const { group, index, term, wal } = row;
          writeNote(log, row);
          writeFileSync(join(directory, walName), "header");
          if (wal === "missing") rmSync(join(directory, walName));
          const { ofDatabase, ofFiles, losses, newNotes } = checkStoredLog(log, { directory }, rules);
          const isShort = index > lastIndex;
          const isRefused = isShort && isSole;
          expect([row, ofDatabase, ofFiles.length, losses.length]).toEqual([row, [], +isRefused, +isShort]);
          expect([row, [...newNotes.keys()]]).toEqual([row, isShort ? [0, 1] : []]);
          const floor = {
            index,
            term: term + 1,
            partner: isSole ? 1 : configuration[1].voters.join() === "1,2" ? 2 : null,
            lostIndex: index,
          };
          if (isShort) expect(newNotes.get(group)).toMatchObject({ floor, termMin: term + 1 });
          if (wal !== "missing") continue;
          expect([row, checkDirectory(options, () => null).problems.length]).toEqual([row, +isShort]);
          const start = () => new HeldDirectory(options).close();
          if (isRefused) expect(start).toThrow(`ends at entry ${lastIndex}, but entry ${index} was committed`);
          else start();
        }
      });
    }));
}

test("a sole voter rejects a log that is older than an intact snapshot, or that lacks the snapshot's group", async () => {
  for (const hasDropped of [false, true]) {
    await inTempDirectory((directory) => {
      const options = writeLogs(directory, [alone, alone], (storage) => {
        if (!hasDropped) return;
        storage.load(2, alone);
        storage.drop([2], 1, () => undefined);
      });
      const folder = join(directory, "snapshots");
      inspectDirectory(options, (log) => {
        for (const row of combinations({ group: [0, 1, 2], index: [lastIndex, lastIndex + 1] })) {
          const path = join(folder, write(openSnapshotFiles(folder), metaAt(0, row), imageOf(1000)));
          const isEvidence = row.group === 2 ? !hasDropped : row.index > lastIndex;
          const { ofFiles, newNotes } = checkStoredLog(log, options, rules);
          expect([row, ofFiles.length, newNotes.size]).toEqual([row, +isEvidence, 2 * isEvidence]);
          flipBit(path, statSync(path).size - 500);
          expect([row, checkStoredLog(log, options, rules).ofFiles]).toEqual([row, []]);
          rmSync(path);
        }
      });
    });
  }
});

test("P18 the note of a group that the log lacks shows a loss, unless the group was discarded", () =>
  inTempDirectory((directory) => {
    const options = writeLogs(directory, [alone, alone]);
    inspectDirectory(options, (log) => {
      const note = {
        hardState: { term: 1, vote: 1 },
        last: { index: 1, term: 1 },
        partner: 1,
        floor: null,
        termMin: 0,
      };
      const flooredWith = (changes) => {
        closingAfter(new AcknowledgementFile(directory, log.owner), (file) => file.write(2, { ...note, ...changes }));
        return [...checkStoredLog(log, options, rules).newNotes.keys()];
      };
      expect([flooredWith({}), flooredWith({ mayLackLog: true })]).toEqual([[0, 1, 2], []]);
    });
  }));

test("P18 a repair distrusts every log that it keeps, whatever shows the loss, and in whichever group", () =>
  inTempDirectory((root) => {
    const alarm = { kind: "ROLLBACK", node: 1, message: "" };
    const rows = combinations({ evidence: ["none", "note", "peer", "quarantine"], group: [0, 1] });
    for (const { evidence, group } of rows) {
      const directory = join(root, `${evidence}-${group}`);
      const options = writeLogs(directory, [alone, alone]);
      const identity = readIdentity(directory);
      if (evidence === "quarantine") writeQuarantine(directory, { alarm, group, boot: 1 });
      if (evidence === "note")
        writeNote({ directory, owner: encodeIdentity(identity) }, { group, index: lastIndex + 1, term: 1 });
      closingAfter(new FormerLog(options, identity, rules), (former) => {
        // A repair compares every space with its peers. This node has no log of group 2.
        for (const each of [0, 1, 2])
          former.compareWithPeer(each, evidence === "peer" && each === group ? lastIndex + 1 : lastIndex);
        const partners = [0, 1].map((each) => former.check(each).noted.note?.floor.partner);
        const partner = evidence === "none" ? undefined : 1;
        expect({ evidence, group, partners }).toEqual({ evidence, group, partners: [partner, partner] });
      });
    }
  }));

test("a start reads all of the recorded snapshot of each group", () =>
  inTempDirectory((directory) => {
    const snapshot = { index: 1, term: 1 };
    const compaction = { compacted: snapshot, snapshot, membership: threeVoters };
    const options = writeLogs(directory, [threeVoters, threeVoters], (storage) =>
      storage.persist([0, 1].map((group) => writeOf(2, { group, compaction }))),
    );
    const start = () => new HeldDirectory(options).close();
    const folder = join(directory, "snapshots");
    for (const group of [0, 1]) {
      expect(start).toThrow(`${group}-1-1.snapshot: missing`);
      const name = write(openSnapshotFiles(folder), metaAt(1, { group, term: 1 }), imageOf(300_000));
      flipBit(join(folder, name), 299_000);
      expect(start).toThrow(`${name}: chunk 2`);
      flipBit(join(folder, name), 299_000);
    }
    start();
  }));

test("a corrupt list of free pages prevents the start, although every entry can be read", () =>
  inTempDirectory((directory) => {
    const options = writeLogs(directory, [threeVoters, threeVoters]);
    const path = join(directory, "raft.db");
    closingAfter(openSqlite(path), (database) =>
      database.exec("CREATE TABLE t AS SELECT zeroblob(200000); DROP TABLE t; PRAGMA wal_checkpoint(TRUNCATE)"),
    );
    const problems = () =>
      inspectDirectory(options, (log) => checkStoredLog(log, { directory }, rules).ofDatabase.map(String));
    expect(problems()).toEqual([]);
    const file = readFileSync(path);
    const [pageBytes, firstFreePage] = [file.readUInt16BE(16), file.readUInt32BE(32)];
    writeFileSync(path, file.fill(0, (firstFreePage - 1) * pageBytes, firstFreePage * pageBytes));
    expect(problems()).toEqual([expect.stringContaining("list of free pages")]);
  }));
