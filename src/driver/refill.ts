/** Describes the wait of a replica that may have forgotten entries. */
import type { Json } from "../api/types.ts";
import { awaitedVoters, type RaftState } from "../raft/mod.ts";

/** Null unless the replica is a member and has a floor. */
export function refillWaitOf(raft: Readonly<RaftState>): NonNullable<Json<"status">["refill"]> | null {
  const { floor, id } = raft;
  if (floor === null || raft.isRemoved) return null;
  const wait = { awaited: awaitedVoters(raft), is_only_voter: floor.partner === id, lost_index: floor.lostIndex };
  if (floor.epoch !== undefined) return { ...wait, is_accepted: true };
  const logs = [...raft.comparison.logEnds].map(([node, { index, term }]) => ({ node, index, term }));
  return logs.length === 0 ? wait : { ...wait, waiting_logs: logs };
}
