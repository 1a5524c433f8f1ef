/** Bugs in what snapshots stand for, how they travel, and what they leave of the log. */
import { mutant, type Mutant } from "./mutant.ts";

export const snapshotsMutants: readonly Mutant[] = [
  mutant(
    "log compacted before the snapshot is durable",
    {
      file: "src/driver/snapshotter.ts",
      find: "taking.isCommitting = true;\n    writer.commit();",
      replace: "taking.isCommitting = true;\n    Object.assign(this, { late: writer });",
    },
    {
      file: "src/driver/snapshotter.ts",
      find: "    this.closeUnused(raft);\n    if (this.taking",
      replace:
        "    this.closeUnused(raft);\n    const { late } = this as { late?: SnapshotWriter };\n    late?.commit();\n    Object.assign(this, { late: undefined });\n    if (this.taking",
    },
  ),
  mutant("old snapshot removed before the new one is recorded", {
    file: "src/driver/snapshotter.ts",
    find: "this.recording.push({ seq, name, releaseFiles,",
    replace: "this.ports.store.removeAllBut(this.group, [name]); this.recording.push({ seq, name, releaseFiles,",
  }),
  mutant("a released store serves reads", {
    file: "src/store/store.ts",
    find: 'if (this.released !== null) return "unsettled";',
    replace: "",
  }),
  mutant("start keeps the snapshots that a power cut brought back", {
    file: "src/driver/snapshotter.ts",
    find: "this.removeAllBut(index === 0 ? [] : [name]);",
    replace: "",
  }),
  mutant(
    "snapshot says that it holds what is committed",
    {
      file: "src/driver/snapshotter.ts",
      find: "const index = machine.appliedIndex;",
      replace: "const index = log.commitIndex;",
    },
    {
      file: "src/raft/log_compaction.ts",
      find: 'assert(snapshot.index <= log.appliedIndex && log.matches(snapshot), "a snapshot holds unapplied entries (rule S1)");',
      replace: "",
    },
  ),
  mutant("start from a snapshot applies the trailing entries again", {
    file: "src/raft/log.ts",
    find: "this.handedOutIndex = restored.snapshot.index;",
    replace: "this.handedOutIndex = restored.compacted.index;",
  }),
  mutant("installed snapshot leaves the old log on disk", {
    file: "src/raft/log.ts",
    find: "      this.truncateFrom = this.compactedWritten + 1;\n    this.start",
    replace: "      this.truncateFrom = null;\n    this.start",
  }),
  mutant(
    "snapshot drops a matching tail",
    {
      file: "src/raft/install_snapshot.ts",
      find: "if (log.matches(snapshot)) commitUpTo(state, snapshot.index);",
      replace: "",
    },
    {
      file: "src/raft/install_snapshot.ts",
      find: "(snapshot.index > log.commitIndex && !log.matches(snapshot))",
      replace: "snapshot.index > log.commitIndex",
    },
    { file: "src/raft/install_snapshot.ts", find: "if (log.matches(snapshot)) {", replace: "if (state.needsRepair) {" },
    {
      file: "src/raft/log.ts",
      find: 'assert(!this.matches(snapshot), "dropped a log that contains the last entry of the snapshot");',
      replace: "",
    },
  ),
  {
    ...mutant("snapshot that the log has overtaken is installed", {
      file: "src/driver/snapshotter.ts",
      find: "if (isLast && !raft.canInstall(snapshot)) {",
      replace: "if (isLast && !raft.canInstall(snapshot) && raft.view.term < 0) {",
    }),
    scenario: { file: "test/long/store/groups/snapshots_test.ts", title: "delayed entries overtake it" },
  },
  mutant("leader never leaves the snapshot state", {
    file: "src/raft/progress.ts",
    find: "if (this.matchIndex + 1 < firstIndex) return hasAdvanced;",
    replace: "if (this.matchIndex + 1 < firstIndex + Infinity) return hasAdvanced;",
  }),
  mutant("request for an entry in a snapshot waits for ever", {
    file: "src/driver/group.ts",
    find: "this.writes.onSkipped(chunk.snapshot.index);",
    replace: "",
  }),
];
