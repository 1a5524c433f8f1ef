/** Hands leadership to another voter (thesis §3.10). */
import { assert } from "../lib/assert.ts";
import { matchIndexOf } from "./commitment.ts";
import { campaign } from "./election.ts";
import { membersOf } from "./membership.ts";
import type { TimeoutNow } from "./message.ts";
import type { Progress } from "./progress.ts";
import type { TransferStart } from "./ready.ts";
import type { Follower, Leader, Transfer } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { NodeId } from "./types.ts";

/** Starts a leadership transfer to `target`, or to the most caught-up voter. Times out after the campaign timeout. */
export function startTransfer(state: RaftState, leader: Leader, target: NodeId | null): TransferStart {
  const to = target ?? mostCaughtUp(state, leader);
  const reject = (reason: "alreadyLeader" | "unknownNode" | "learner" | "transferring"): TransferStart => ({
    ok: false,
    reason,
    leader: state.id,
  });
  if (to === null) return reject("unknownNode");
  if (to === state.id) return reject("alreadyLeader");
  if (membersOf(state.membership).includes(to) && !state.membership.voters.includes(to)) return reject("learner");
  if (!state.membership.voters.includes(to)) return reject("unknownNode");
  if (leader.transfer !== null) return leader.transfer.target === to ? { ok: true } : reject("transferring");
  leader.lease.end();
  leader.transfer = newTransfer(state, to);
  return { ok: true };
}

/**
 * A removed leader transfers leadership once its removal is committed. It stops proposing and, when the whole log is
 * committed, sends TimeoutNow to the most caught-up voter. It remains leader until that voter wins (thesis §4.2.2, rule
 * M9).
 */
export function transferFromRemoved(state: RaftState, leader: Leader): void {
  if (leader.transfer !== null) return;
  const target = mostCaughtUp(state, leader);
  assert(target !== null, "no other voter to transfer leadership to");
  leader.lease.end();
  leader.transfer = newTransfer(state, target);
}

function newTransfer(state: RaftState, target: NodeId): Transfer {
  state.emit({ kind: "transfer-started", facts: { to: target } });
  return { target, deadline: state.now + state.campaignMs, isSent: false, wasSent: false };
}

/** The voter with the highest match index; ties go to the most recent contact. */
function mostCaughtUp(state: RaftState, leader: Leader): NodeId | null {
  let best: { readonly id: NodeId; readonly progress: Progress } | null = null;
  for (const [id, progress] of leader.progress) {
    if (!state.membership.voters.includes(id)) continue;
    const ahead = best === null ? 1 : progress.matchIndex - best.progress.matchIndex;
    if (best === null || ahead > 0 || (ahead === 0 && progress.contactAt > best.progress.contactAt))
      best = { id, progress };
  }
  return best === null ? null : best.id;
}

/** Sends TimeoutNow once the target has the whole log, without which it could not win (thesis §3.10). */
export function sendTimeoutNow(state: RaftState, leader: Leader): void {
  const { transfer } = leader;
  if (transfer === null || transfer.isSent) return;
  if (matchIndexOf(leader, transfer.target) !== state.log.lastIndex) return;
  // The next leader does not replicate to a removed node, so clients waiting here for a commit would never get a
  // response.
  if (!state.isVoter && state.log.commitIndex < state.log.lastIndex) return;
  if (!state.isVoter && !transfer.wasSent) transfer.deadline = state.now + state.campaignMs;
  if (!transfer.wasSent) state.emit({ kind: "transfer-ordered", facts: { to: transfer.target } });
  transfer.isSent = true;
  transfer.wasSent = true;
  state.send({ kind: "TimeoutNow", ...state.envelope(transfer.target) });
}

/**
 * Campaigns immediately, without a pre-vote, at the leader's request (thesis §3.10, rule T2). A node that has since
 * been removed ignores the request.
 */
export function stepTimeoutNow(state: RaftState, follower: Follower, message: TimeoutNow): void {
  if (follower.leader !== message.from || !state.isVoter || !state.mayCampaign || follower.receiving !== null) return;
  campaign(state, { transfer: true });
}
