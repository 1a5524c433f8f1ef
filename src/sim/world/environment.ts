/** What all machines of a run share: the plan, virtual time, the network, and the checks that watch them. */
import type { NodeEvent } from "../../events/mod.ts";
import type { Membership } from "../../raft/mod.ts";
import type { SimNetwork } from "./network.ts";
import type { Plan } from "../run/plan.ts";
import type { WatchedGroups } from "../checks/watched_groups.ts";
import type { Timeline } from "./timeline.ts";
import type { Trace } from "../run/trace.ts";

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
  /** Called with every event that a node emits. */
  readonly onEvent: (event: NodeEvent) => void;
}
