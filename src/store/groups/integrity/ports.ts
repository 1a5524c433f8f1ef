/** What the parts of this folder need of their node. */
import type { HostedGroup, ReplicaPorts } from "../../../driver/mod.ts";
import type { Millis } from "../../../raft/mod.ts";
import type { HostedGroups } from "../hosted_groups.ts";
import type { ScrubbedDirectory } from "../scrub_schedule.ts";
import type { StoreMachine } from "../store_machine.ts";

export type Replica = HostedGroup<StoreMachine>;

export interface IntegrityPorts extends ReplicaPorts {
  readonly electionTimeoutMs: Millis;
  readonly directory?: ScrubbedDirectory;
  /** Not available while the node opens its first groups. */
  readonly groups: () => HostedGroups;
  /** Schedules a turn of the group. */
  readonly wake: (hosted: HostedGroup) => void;
}

export function spaceNameOf({ id }: Replica, { groups }: IntegrityPorts): string {
  return groups().zero.group.machine.store.spaces.byId(id)?.name ?? (id === 0 ? "default" : String(id));
}
