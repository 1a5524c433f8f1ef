/** Builds the outcomes with which a group rejects a request. */
import type { RaftState } from "../raft/mod.ts";
import type { Rejection, RejectionReason } from "./outcomes.ts";

/** Rejects a request for `reason`, naming the leader if it is known. */
export function reject({ leader }: Readonly<RaftState>, reason: RejectionReason): Rejection {
  return { kind: "notApplied", reason, leader };
}

/** Rejects a request that only the leader can handle. */
export function rejectAsNonLeader(state: Readonly<RaftState>): Rejection {
  return reject(state, state.leader !== null ? "notLeader" : state.isRemoved ? "removed" : "noLeader");
}
