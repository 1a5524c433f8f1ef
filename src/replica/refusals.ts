/** How a group says that it has not done what it was asked for. */
import type { RaftState } from "../raft/mod.ts";
import type { Refusal, RefusalReason } from "./outcomes.ts";

/** Nothing was done, for `reason`; names the leader if this node knows one. */
export function refuse({ leader }: Readonly<RaftState>, reason: RefusalReason): Refusal {
  return { kind: "notApplied", reason, leader };
}

/** Only a leader can do it, and this node does not lead. */
export function refuseAsNonLeader(state: Readonly<RaftState>): Refusal {
  return refuse(state, state.leader !== null ? "notLeader" : state.isRemoved ? "removed" : "noLeader");
}
