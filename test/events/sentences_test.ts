import { expect, test } from "bun:test";
import { allKinds, textOf } from "../../src/events/mod.ts";
import { samples } from "./samples.ts";

const sentences: Readonly<Record<string, string>> = {
  "election-timeout": "election timeout: no heartbeat from leader 1 for 612ms",
  "pre-votes-asked": "no heartbeat for 612ms: asks for pre-votes for term 5 (its log ends at 41, term 4)",
  "pre-vote-granted": "would vote for node 2 in term 5",
  "pre-vote-refused": "would not vote for node 2 in term 5: it heard from leader 1 less than an election timeout ago",
  "votes-asked": "no heartbeat for 612ms: asks for votes in term 5 (its log ends at 41, term 4)",
  "vote-granted": "votes for node 2 in term 5",
  "vote-refused": "does not vote for node 2 in term 5: its own log is more up-to-date (it ends at 41, term 4)",
  elected: "is elected leader of term 5 with 2 of 3 votes (nodes 1 and 2)",
  "leader-followed": "follows node 2, the leader of term 5",
  "stepped-down": "steps down as leader of term 5: it lost contact with the majority",
  "transfer-started": "starts transferring leadership to node 3 and pauses writes",
  "transfer-ordered": "tells node 3, which has caught up, to start an election",
  "transfer-failed": "remains leader: node 3 did not take over in time",
  "noop-appended": "appends a no-op entry at 42 (term 5): committing it commits all earlier entries",
  "entries-sent": "sends entries 42–45 (term 5) to node 3",
  "entries-stored": "has entry 42 (term 5) on disk",
  "append-refused": "rejects entries from leader 1 after entry 60 (term 5): its log ends at 41",
  "follower-behind": "learns that node 3 is missing entries: retries from 42",
  "tail-cut": "truncates its uncommitted entries 42–43 (term 4) after a conflict with leader 2",
  committed: "commits entries 42–45: on disk on 2 of 3 nodes (1 and 3)",
  applied: "applies entries 42–45: its store is at revision 12",
  "flow-skipped": "is busy: 7312 events omitted for entries 1809–9120, committed up to 9100",
  "snapshot-taken": "takes a snapshot up to entry 41 (1.2 MiB): its log begins at 20",
  "snapshot-sent": "sends node 3 a snapshot up to entry 41 (12 KiB): the missing entries are compacted",
  "snapshot-installed": "installs the leader's snapshot up to entry 41 (812 B) in place of its own log",
  "corruption-found": "finds corrupt data: the value at offset 0 of 0-1.segment: missing",
  "members-changed": "adopts the configuration at 44: voters 1, 2 and 3; learners 4",
  "voter-replaced": "replaces node 3 by the spare node 4",
  "replacement-started": "starts to replace node 3, which has been stalled for 1m, by the spare node 4",
  "voters-bound": "registers the data directories of nodes 1 and 2 at 2",
  removed: "was removed from the cluster",
  "peer-lost": "has heard nothing from node 3 for 406ms",
  "peer-back": "hears from node 3 again, after 1m1s",
  "faults-set": "injects network faults: 1 ↔ 2 cut",
  started: "restarts in term 5 (its log ends at 41, term 4)",
  stopping: "stops",
};

test("every event kind is rendered as a sentence about its node", () => {
  expect(Object.fromEntries(samples.map((event) => [event.kind, textOf(event)]))).toEqual(sentences);
  expect(Object.keys(sentences)).toHaveLength(allKinds.length);
});
