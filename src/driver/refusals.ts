/** Builds the outcomes with which a group rejects a request. */
import type { RaftState } from "../raft/mod.ts";
import type { Refusal, RefusalReason } from "./outcomes.ts";

/** Rejects a request for `reason`, naming the leader if it is known. */
export function refuse({ leader }: Readonly<RaftState>, reason: RefusalReason): Refusal {
  return { kind: "notApplied", reason, leader };
}

/** Rejects a request that only the leader can handle. */
export function refuseAsNonLeader(state: Readonly<RaftState>): Refusal {
  return refuse(state, state.leader !== null ? "notLeader" : state.isRemoved ? "removed" : "noLeader");
}
