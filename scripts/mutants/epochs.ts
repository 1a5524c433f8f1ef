/** Bugs that let a revision, a lease id or a term repeat, or that hide a gap from a client. */
import type { Edit, Mutant, Scenario } from "./mutant.ts";

function core(name: string, edit: Edit): Mutant {
  return { name: `epochs: ${name}`, edits: [edit], faults: ["epochs"] };
}

function restored(name: string, edit: Edit): Mutant {
  return { name: `epochs: ${name}`, edits: [edit], isWhole: true, faults: ["restores"] };
}

function tested(name: string, edit: Edit, scenario: Scenario): Mutant {
  return { name: `epochs: ${name}`, edits: [edit], scenario };
}

export const epochMutants: readonly Mutant[] = [
  core("the store keeps its revision", { file: "src/store/key_space.ts", find: "this.skipTo(epoch);", replace: "" }),
  core("a skipped revision can be read", {
    file: "src/store/queries.ts",
    find: "gap?.after ?? keys.history.compactedRevision",
    replace: "keys.history.compactedRevision",
  }),
  restored("the store keeps its lease ids", {
    file: "src/store/key_space.ts",
    find: "this.leases.skipTo(epoch);",
    replace: "",
  }),
  restored("a restore begins no epoch", {
    file: "src/recovery/fencing.ts",
    find: "epoch: epochAfter(saved),",
    replace: "",
  }),
  restored("an epoch dates from the restore, not from its first election", {
    file: "src/raft/transitions.ts",
    find: "campaignBase(state) + 1",
    replace: "state.term + 1",
  }),
  tested(
    "an open watch continues from a skipped revision",
    {
      file: "src/service/watch/change_feed.ts",
      find: "next.revision - revision > changes.length + 1",
      replace: "false",
    },
    { file: "test/service/change_feed_test.ts", title: "the feed drops a subscriber that waits" },
  ),
  tested(
    "a compaction ends within a gap",
    { file: "src/store/key_space.ts", find: "epochOf(gapEnd) > 0", replace: "false" },
    { file: "test/service/epoch_test.ts", title: "a compaction to a skipped revision" },
  ),
  tested(
    "retained changes hide a gap",
    { file: "src/store/changes.ts", find: " && !run.isSkipped(query.from.revision - 1)", replace: "" },
    { file: "test/store/retained_changes_test.ts", title: "a watcher that has seen a skipped revision" },
  ),
  tested(
    "etcd's retention counts skipped revisions",
    {
      file: "src/store/groups/compactor.ts",
      find: "this.store.revisionBefore(sampled, kept)",
      replace: "sampled - kept",
    },
    { file: "test/store/groups/auto_compaction_test.ts", title: "does not count skipped revisions" },
  ),
  tested(
    "a restore trusts a clock of 1970",
    { file: "src/recovery/fencing.ts", find: "if (epochAt(wallTimeMs) > 0) return;", replace: "return;" },
    { file: "test/recovery/restore_test.ts", title: "a restore rejects a clock" },
  ),
  tested(
    "an undo follows a restore",
    { file: "src/client/apply/from_object.ts", find: "revision, pin }", replace: "revision, pin: new HistoryPin() }" },
    { file: "test/e2e/repeated_restore_test.ts", title: "the undo of an apply fails" },
  ),
];
