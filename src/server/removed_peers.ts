/** Limits what a removed node can do on the peer connection that stays open so that it learns of its removal. */
import type { GroupId, Message, MessageKind, RaftState } from "../raft/mod.ts";

/** The core answers these messages of a removed node with `Removed`, and changes nothing (rule M11). */
const allowedKinds: ReadonlySet<MessageKind> = new Set(["RequestPreVote", "RequestVote", "ReadIndex"]);

/**
 * Whether a message from a node outside the newest configuration may reach the core. `stateOf` returns null for a group
 * that this node does not host.
 */
export function admitsFormerPeer(message: Message, stateOf: (group: GroupId) => Readonly<RaftState> | null): boolean {
  const { from, group, kind, term } = message;
  // A removal that is not committed can still be undone, and the removed node may be needed to commit it.
  if (stateOf(0)?.hasLeft(from) !== true) return true;
  const state = stateOf(group);
  if (state === null) return false;
  if (state.leader === from && state.term === term) return true; // a removed leader is transferring leadership
  if (group === 0) return allowedKinds.has(kind);
  const { voters, outgoing } = state.committedMembership;
  return voters.includes(from) || outgoing.includes(from); // version 0.1.0 may remove a node that votes in a space
}
