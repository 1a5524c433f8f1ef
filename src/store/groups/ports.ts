/** The dependencies of a node of the store. */
import type { KeyValueStore } from "../mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import type { ReplicaPorts } from "../../driver/mod.ts";

export interface NodePorts extends ReplicaPorts {
  /** The clock that a leader records in the log, in milliseconds since 1970. Defaults to `timeOfDay`. */
  readonly wallTime?: () => number;
  /** Makes the empty state machine of a group. */
  readonly newMachine: (group: GroupId) => KeyValueStore;
}
