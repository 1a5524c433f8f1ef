/** What all machines of a run share: the plan, virtual time, the network, and the checks that watch them. */
import type { NodeEvent } from "../../events/mod.ts";
import type { Membership, Entry } from "../../raft/mod.ts";
import type { SimNetwork } from "./network.ts";
import type { Plan } from "../run/plan.ts";
import type { WatchedGroups, WatchedGroup } from "../checks/watched_groups.ts";
import type { Timeline } from "./timeline.ts";
import type { Trace } from "../run/trace.ts";
import type { NodeConfig, NodePorts, Node } from "../../store/groups/mod.ts";
import type { SimClock } from "./clock.ts";
import type { Store } from "../../store/mod.ts";

export interface SimEnvironment {
  readonly plan: Plan;
  /** The initial configuration. A machine outside it joins later. */
  readonly founders: Membership;
  /** 32 hexadecimal digits. */
  readonly clusterId: string;
  readonly clusterIdBytes: Uint8Array;
  readonly timeline: Timeline;
  readonly trace: Trace;
  readonly network: SimNetwork;
  readonly groups: WatchedGroups;
  readonly newNode: (config: NodeConfig, ports: NodePorts & { readonly clock: SimClock }) => Node;
  /** A node has applied `entry`, and `store` holds the resulting state. */
  readonly onApplied: (watched: WatchedGroup, entry: Entry, store: Store) => void;
  /** Called with every event that a node emits. */
  readonly onEvent: (event: NodeEvent) => void;
}
