/** A repaired node must not vote twice in a term, or lack an entry that it has acknowledged. */
import { expect, test } from "bun:test";
import { rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { HttpClient } from "../../src/client/http/client.ts";
import { skippedBoots } from "../../src/lib/cluster/alarms.ts";
import { repairDirectory } from "../../src/recovery/repair.ts";
import { storeRules } from "../../src/server/checks/store_rules.ts";
import { readAcknowledgement } from "../../src/storage/notes/acknowledgement_file.ts";
import {
  closingAfter,
  encodeIdentity,
  fileOfBytes,
  inspectDirectory,
  openDataDirectory,
  readIdentity,
  readQuarantine,
  ReplicaRepair,
  SavedSnapshot,
  writeQuarantine,
} from "../../src/storage/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { openSqlite } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { testIdentity } from "../storage/identities.ts";
import { imageOf, metaAt, write } from "../storage/snapshot_conformance.ts";
import { runSql } from "../storage/sqlite_world.ts";
import { entriesOf, threeVoters, writeOf } from "../storage/writes.ts";
import { savedSnapshot } from "./saved_spaces.ts";

const runtime = { openSqlite };
const open = (directory: string) => openDataDirectory({ runtime, directory, expected: { ...testIdentity, nodeId: 3 } });
const inspect = (directory: string, read) => inspectDirectory({ runtime, directory, scratch: directory }, read);

/** Node 3 in term 5 after one boot. Each of three groups has ten committed entries and a snapshot at index 9. */
function writeQuarantined(directory: string, seenBoot = 0): void {
  const { storage, snapshots } = open(directory);
  for (const group of [0, 1, 2]) {
    storage.load(group, threeVoters);
    storage.persist([
      writeOf(1, { group, hardState: { term: 5, vote: null }, entries: entriesOf({ from: 1, to: 10, term: 2 }) }),
    ]);
    storage.noteCommitted(group, { index: 10, term: 2 });
    write(snapshots, metaAt(9, { group }), imageOf(1));
  }
  storage.close();
  writeQuarantine(directory, { alarm: { kind: "ROLLBACK", node: 3, message: "" }, group: 0, boot: seenBoot });
}

const wallTime = 1_800_000_000_000;
const rules = { ...storeRules, checkSnapshot: () => undefined };

/** Replaces the groups 0 and 1. Returns the result of keeping group 2. */
function repair(directory: string, meta, peerTerm = 1) {
  return closingAfter(new ReplicaRepair({ runtime, directory }, readIdentity(directory), rules), (job) => {
    const kept = job.keep(2);
    for (const group of [0, 1]) job.add(new SavedSnapshot(fileOfBytes(savedSnapshot({ ...meta, group }))), peerTerm);
    job.commit({ wallTime });
    return kept;
  });
}

test.each([
  { index: 8, term: 4, peerTerm: 4, seenBoot: 0 },
  { index: 8, term: 6, peerTerm: 4, seenBoot: 2000 },
  { index: 11, term: 4, peerTerm: 6, seenBoot: 1 },
])(
  "a repair keeps the highest term and boot count, and none of the replaced data: %j",
  ({ index, term, peerTerm, seenBoot }) =>
    inTempDirectory((directory) => {
      writeQuarantined(directory, seenBoot);
      repair(directory, { index, term }, peerTerm);
      expect([readQuarantine(directory, 3), inspect(directory, (log) => log.notedIndex(0))]).toEqual([null, index]);
      const { storage, snapshots } = open(directory);
      const loaded = closingAfter(storage, () => [0, 1, 2].map((group) => storage.load(group, threeVoters)));
      const hardState = { term: Math.max(5, term, peerTerm), vote: 3 };
      const repaired = { hardState, lastIndex: index, boot: Math.max(1, seenBoot) + skippedBoots + 1 };
      expect(loaded).toMatchObject([repaired, repaired, { hardState: { term: 5, vote: null }, lastIndex: 10 }]);
      for (const group of [0, 1]) expect(snapshots.listOf(group).at(-1)).toBe(`${group}-${index}-${term}.snapshot`);
    }),
);

test.each([
  ["is missing", (directory) => rmSync(join(directory, "raft.db"))],
  ["is empty", (directory) => truncateSync(join(directory, "raft.db"))],
  ["is no database", (directory) => writeFileSync(join(directory, "raft.db"), "x".repeat(5000))],
  ["has corrupt votes", (directory) => runSql(directory, "UPDATE groups SET vote = 1")],
  ["has a corrupt schema", (directory) => runSql(directory, "ALTER TABLE groups RENAME TO grouqs")],
  ["belongs to another node", (directory) => runSql(directory, "UPDATE meta SET value = 'x' WHERE name = 'owner'")],
])(
  "P17 if raft.db %s, the node gets the term of its peers, no free vote, and a boot count from the clock",
  (_, damage) =>
    inTempDirectory((directory) => {
      writeQuarantined(directory);
      damage(directory);
      expect(repair(directory, { index: 11, term: 4 }, 7)).toBeInstanceOf(Error);
      const { storage, snapshots } = open(directory);
      const [groups, loaded] = closingAfter(storage, () => [
        storage.storedGroups().groups,
        storage.load(1, threeVoters),
      ]);
      expect([groups, snapshots.listOf(2)]).toEqual([[0, 1], []]);
      expect(loaded).toMatchObject({
        hardState: { term: 7, vote: 3 },
        lastIndex: 11,
        boot: wallTime + skippedBoots + 1,
      });
    }),
);

test("a repair leaves a foreign directory in quarantine, and keeps no group that lacks an entry", () =>
  inTempDirectory((directory) => {
    writeQuarantined(directory);
    const membership = { ...threeVoters, directories: [{ id: 3, directory: 1 }] };
    expect(() => repair(directory, { membership })).toThrow("directory_number");
    expect([readQuarantine(directory, 3)?.group, inspect(directory, (log) => log.bounds(0).last)]).toEqual([0, 10]);
    runSql(directory, "DELETE FROM entries WHERE group_id = 2 AND idx = 10");
    expect(String(repair(directory, {}))).toContain("entry 10");
  }));

test("a log that is truncated under its node is reported as corrupt, not as a failed disk that has kept everything", () =>
  inTempDirectory((directory) =>
    closingAfter(open(directory).storage, (storage) => {
      storage.load(0, threeVoters);
      truncateSync(join(directory, "raft.db-wal"), 100);
      expect(() => storage.checkpoint({ syncs: true })).toThrow(expect.objectContaining({ code: "DATA_CORRUPT" }));
    }),
  ));

test("a repair is refused while a node has the database open, even without its lock file", () =>
  inTempDirectory((directory) => {
    writeQuarantined(directory);
    closingAfter(open(directory).storage, () => expect(() => repair(directory, {})).toThrow("another process holds"));
  }));

/** Downloads from `endpoint`. Each survey returns the next list of reports, and the last list repeats. */
async function repairOutcome({ directory, endpoint }, surveys): Promise<string> {
  let state = "running";
  const outcome = await repairDirectory({
    ...{ runtime, directory, timeoutMs: 30_000 },
    clientFor: (space) => new HttpClient({ endpoints: [endpoint], space, deadline: performance.now() + 30_000 }),
    survey: async () => ({ reports: surveys.length > 1 ? surveys.shift() : surveys[0], silent: [] }),
    stopNode: async () => void (state = "stopped"),
  }).then(() => "repaired", String);
  return `${state}: ${outcome}`;
}

test("P17 a repair needs the term of every other voter, and the whole log of the leader", () =>
  withSingleNode(({ url, endpoint }) =>
    inTempDirectory(async (root) => {
      const directory = join(root, "data");
      writeQuarantined(directory);
      const status = await (await fetch(`${url}/api/status`)).json();
      const membersOf = (voters: number[], outgoing = []) => ({ members: { ...status.members, voters, outgoing } });
      const leader = { ...status, ...membersOf([1, 2, 3]) };
      const follower = { ...leader, node_id: 2, role: "follower", term: 9 };
      const outcomeOf = (...surveys) => repairOutcome({ directory, endpoint }, surveys);
      const health = { alarms: [{ kind: "CLONE", node: 3, message: "" }], unavailable_spaces: [] };
      for (const [reports, outcome] of [
        [[leader], /^running.*node 2 must respond/],
        [[leader, { ...follower, cluster_id: "other" }], /^running.*node 2 must respond/],
        [[{ ...leader, node_id: 3 }], /^running.*no other node/],
        [[{ ...leader, ...membersOf([1, 2, 3], [1, 2, 4]) }, follower], /^running.*node 4 must respond/],
        [[{ ...leader, ...membersOf([3]) }], /^running.*no quorum/],
        [[{ ...leader, ...membersOf([3], [1, 3]) }], /^running.*no quorum/],
        [[leader, { ...follower, health }], /^running.*cloned/],
        [[{ ...leader, ...membersOf([1, 2]) }, follower], /^stopped.*not a member/],
        [[{ ...leader, last_index: 1000 }, follower], /^stopped.*does not commit/],
      ])
        expect(await outcomeOf(reports)).toMatch(outcome);
      expect(await outcomeOf([leader, follower], [leader], [leader, follower])).toBe("stopped: repaired");
      expect(inspect(directory, (log) => log.state(0).hardState)).toEqual({ term: 9, vote: 3 });
    }),
  ));

test("P18 a repair copies from the other one of two voters only if that voter is intact, and waits for unapplied entries", () =>
  withSingleNode(({ url, endpoint }) =>
    inTempDirectory(async (root) => {
      const directory = join(root, "data");
      writeQuarantined(directory);
      const status = await (await fetch(`${url}/api/status`)).json();
      const partner = { ...status, role: "follower", leader: null, members: { ...status.members, voters: [1, 3] } };
      const outcomeOf = (report) => repairOutcome({ directory, endpoint }, [[{ ...partner, term: 9, ...report }]]);
      const floor = () => readAcknowledgement(directory, encodeIdentity(readIdentity(directory)), 0)?.floor ?? null;

      const refill = { awaited: [3], is_only_voter: false, lost_index: 10 };
      for (const leader of [null, 3])
        expect(await outcomeOf({ refill, leader })).toMatch(/^running.*node 1 may have lost writes too/);
      // The snapshot lacks entry 10, which node 3 has noted as committed.
      expect(await outcomeOf({ last_index: 10 })).toBe("stopped: repaired");
      expect(floor()).toEqual({ term: 10, index: 10, partner: 1, lostIndex: 10 });
    }),
  ));
