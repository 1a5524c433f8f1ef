/** Loaded before a node by `bench/timeline.ts features`: takes away the features that its environment names. Such a node keeps no promise. */
import { RequestCounts } from "../../src/service/metrics/request_counts.ts";
import { KeySpace } from "../../src/store/key_space.ts";
import { Durations } from "../../src/lib/duration_histogram.ts";
import { GroupMetrics } from "../../src/driver/group_metrics.ts";
import { HostedGroup } from "../../src/driver/hosted_group.ts";
import { RaftState } from "../../src/raft/state.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import type { SqliteDatabase } from "../../src/runtime/runtime.ts";
import { SqliteStorage } from "../../src/storage/sqlite.ts";

export const withoutVariable = "TIMELINE_WITHOUT";

const nothing = (): void => undefined;

/** The sync comes first: it hides what the others cost. */
export const removals: Readonly<Record<string, () => void>> = {
  "the sync": () => {
    const opened: SqliteDatabase[] = [];
    const { openSqlite } = bunRuntime;
    const { write } = SqliteStorage.prototype;
    bunRuntime.openSqlite = (path) => (opened[0] = openSqlite(path)); // the log is opened last
    // The real one would turn syncs on again.
    SqliteStorage.prototype.checkpoint = () => {
      opened[0]?.exec("PRAGMA wal_checkpoint(PASSIVE)");
    };
    let isOff = false;
    SqliteStorage.prototype.write = function (this: SqliteStorage, writes) {
      if (!isOff) opened[0]?.exec("PRAGMA synchronous = off");
      isOff = true;
      write.call(this, writes, { syncs: true });
    };
  },
  SQLite: () => {
    SqliteStorage.prototype.write = nothing;
    SqliteStorage.prototype.checkpointIsDue = () => false;
  },
  "the store": () => {
    KeySpace.prototype.create = nothing;
  },
  events: () => {
    RaftState.prototype.tell = nothing;
  },
  metrics: () => {
    GroupMetrics.prototype.onProposed = GroupMetrics.prototype.onCommitted = nothing;
    RequestCounts.prototype.addRpc = Durations.prototype.record = nothing;
  },
  "the file that notes commits": () => {
    HostedGroup.prototype.noteCommitted = nothing;
  },
};

for (const name of process.env[withoutVariable]?.split(";") ?? []) removals[name]?.();
