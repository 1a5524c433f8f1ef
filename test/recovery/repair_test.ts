/** A repaired node must not vote twice in a term, or lack an entry that it has acknowledged. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { HttpClient } from "../../src/client/http/client.ts";
import { skippedBoots } from "../../src/lib/alarms.ts";
import { repairDirectory } from "../../src/recovery/repair.ts";
import {
  closingAfter,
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

/** Repairs the groups 0 and 1. */
function repair(directory: string, meta, peerTerm = 1): void {
  const job = new ReplicaRepair({ runtime, directory }, readIdentity(directory));
  for (const group of [0, 1]) job.add(new SavedSnapshot(fileOfBytes(savedSnapshot({ ...meta, group }))), peerTerm);
  job.commit();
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
      expect([readQuarantine(directory, 3), inspect(directory, (log) => log.notedIndex(0))]).toEqual([null, 0]);
      const { storage, snapshots } = open(directory);
      const loaded = closingAfter(storage, () => [0, 1, 2].map((group) => storage.load(group, threeVoters)));
      const hardState = { term: Math.max(5, term, peerTerm), vote: 3 };
      const repaired = { hardState, lastIndex: index, boot: Math.max(1, seenBoot) + skippedBoots + 1 };
      expect(loaded).toMatchObject([repaired, repaired, { hardState: { term: 5, vote: null }, lastIndex: 10 }]);
      for (const group of [0, 1]) expect(snapshots.listOf(group).at(-1)).toBe(`${group}-${index}-${term}.snapshot`);
    }),
);

test("a repair leaves a foreign directory, or a corrupt group that it would keep, in quarantine", () =>
  inTempDirectory((directory) => {
    writeQuarantined(directory);
    const membership = { ...threeVoters, directories: [{ id: 3, directory: 1 }] };
    expect(() => repair(directory, { membership })).toThrow("directory_number");
    runSql(directory, "DELETE FROM entries WHERE group_id = 2 AND idx = 10");
    expect(() => repair(directory, {})).toThrow("entry 10");
    runSql(directory, "UPDATE meta SET value = 'another node' WHERE name = 'owner'");
    expect(() => repair(directory, {})).toThrow("written for another node");
    expect([readQuarantine(directory, 3)?.group, inspect(directory, (log) => log.bounds(0).last)]).toEqual([0, 10]);
  }));

test("a repair needs the term of every other voter, and the whole log of the leader", () =>
  withSingleNode(({ url, endpoint }) =>
    inTempDirectory(async (root) => {
      const directory = join(root, "data");
      writeQuarantined(directory);
      const status = await (await fetch(`${url}/api/status`)).json();
      const membersOf = (voters: number[], outgoing = []) => ({ members: { ...status.members, voters, outgoing } });
      const leader = { ...status, ...membersOf([1, 2, 3]) };
      const follower = { ...leader, node_id: 2, role: "follower", term: 9 };
      /** Each survey returns the next list of reports, and the last list repeats. */
      const outcomeOf = async (...surveys): Promise<string> => {
        let state = "running";
        const outcome = await repairDirectory({
          ...{ runtime, directory, timeoutMs: 30_000 },
          clientFor: (space) => new HttpClient({ endpoints: [endpoint], space, deadline: performance.now() + 30_000 }),
          survey: async () => (surveys.length > 1 ? surveys.shift() : surveys[0]),
          stopNode: async () => void (state = "stopped"),
        }).then(() => "repaired", String);
        return `${state}: ${outcome}`;
      };
      const health = { alarms: [{ kind: "CLONE", node: 3, message: "" }], unavailable_spaces: [] };
      for (const [reports, outcome] of [
        [[leader], /^running.*node 2 must respond/],
        [[leader, { ...follower, cluster_id: "other" }], /^running.*node 2 must respond/],
        [[{ ...leader, node_id: 3 }], /^running.*no other node/],
        [[{ ...leader, ...membersOf([1, 2, 3], [1, 2, 4]) }, follower], /^running.*node 4 must respond/],
        [[{ ...leader, ...membersOf([1, 3]) }], /^running.*no quorum/],
        [[leader, { ...follower, health }], /^running.*cloned/],
        [[{ ...leader, ...membersOf([1, 2]) }, follower], /^stopped.*not a member/],
        [[{ ...leader, last_index: 1000 }, follower], /^stopped.*does not commit/],
      ])
        expect(await outcomeOf(reports)).toMatch(outcome);
      expect(await outcomeOf([leader, follower], [leader], [leader, follower])).toBe("stopped: repaired");
      expect(inspect(directory, (log) => log.state(0).hardState)).toEqual({ term: 9, vote: 3 });
    }),
  ));
