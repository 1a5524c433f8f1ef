/** The dependencies of a node of the store. */
import type { KeyValueStore } from "../mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import type { ReplicaPorts } from "../../driver/mod.ts";
import type { ScrubbedDirectory, ScrubSchedule } from "./scrub_schedule.ts";

export interface NodePorts extends ReplicaPorts {
  /** The clock that a leader records in the log, in milliseconds since 1970. Defaults to `timeOfDay`. */
  readonly wallTime?: () => number;
  /** Without it, the node scrubs only on request. */
  readonly scrubSchedule?: ScrubSchedule;
  /** Absent if the files are in memory. */
  readonly directory?: ScrubbedDirectory;
  /** Makes the empty state machine of a group. */
  readonly newMachine: (group: GroupId) => KeyValueStore;
}
