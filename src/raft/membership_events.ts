/** Emits an event when a node's active configuration changes. */
import { sameMembers } from "./membership.ts";
import type { RaftState } from "./state.ts";
import type { Membership } from "./types.ts";

/** Call after the log changes. Does nothing in the usual case that the configuration is still `before`. */
export function emitMembershipChange(state: RaftState, before: Membership): void {
  const { membership, log } = state;
  if (membership === before) return;
  const index = log.memberships.currentIndex;
  const { voters, learners, outgoing, directories } = membership;
  if (!sameMembers(membership, before))
    state.emit({ kind: "members-changed", facts: { index, voters, learners, outgoing } });
  else state.emit({ kind: "voters-bound", facts: { index, nodes: directories.map(({ id }) => id) } });
}
