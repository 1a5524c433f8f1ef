/**
 * Linearizable reads without the log (thesis §6.4): the leader notes its commit index and confirms by a round of heartbeats, or by
 * its lease, that it still leads. Followers ask it for such an index.
 */
import { assert, unreachable } from "../lib/assert.ts";
import { committedInTerm } from "./commitment.ts";
import type { ReadIndex, ReadIndexResponse } from "./message.ts";
import { quorumValue } from "./quorum.ts";
import type { Reader } from "./read_rounds.ts";
import type { Follower, Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { Index, Millis } from "./types.ts";

/** A read of this node or of a follower: the lease answers it at once if it may, else it waits for a round (rule R4). */
export function read(state: RaftState, leader: Leader, { reader, lease }: { reader: Reader; lease: boolean }): void {
  state.busyAt = state.now;
  if (lease) leader.lease.onUsed(state.now);
  const isLeased =
    lease && committedInTerm(state) && leader.lease.holds(state.now, ackedRound(state, leader), state.options);
  if (isLeased) answerRead(state, leader, { reader, index: state.log.commitIndex, lease });
  else leader.reads.add(reader);
}

function answerRead(
  state: RaftState,
  leader: Leader,
  { reader, ...answer }: { readonly reader: Reader; readonly index: Index; readonly lease: boolean },
): void {
  if (reader.kind === "local") {
    state.reads.push({ token: reader.token, index: answer.index });
    return;
  }
  const { from, request, boot } = reader;
  leader.newsFrom = Math.min(leader.newsFrom, state.now); // it waits until it knows that so much is committed
  state.send({ kind: "ReadIndexResponse", ...state.envelope(from), request, boot, ...answer });
}

/**
 * When the reads that wait begin a round of their own: at once if no other read has one under way, else they share the next
 * with all that come until that is answered. Whether it is late or lost is not known, so they wait no longer than
 * `readRoundMs`. Infinity if none waits, or none may be answered yet.
 */
export function readsDeadline(state: RaftState, { reads }: Leader): Millis {
  if (!reads.hasWaiting || !committedInTerm(state)) return Infinity;
  return reads.underWayFrom + state.options.readRoundMs;
}

/** Answers the reads whose round a quorum has acknowledged. */
export function confirmReads(state: RaftState, leader: Leader): void {
  for (const { index, readers } of leader.reads.confirm(ackedRound(state, leader))) {
    for (const reader of readers) answerRead(state, leader, { reader, index, lease: false });
  }
}

/** The newest round of heartbeats that a quorum has acknowledged. */
function ackedRound(state: RaftState, leader: Leader): number {
  return quorumValue(state.membership, (id) =>
    id === state.id ? leader.round : (leader.progress.get(id)?.ackedRound ?? 0),
  );
}

/** The read of a follower or a learner is like our own. A node that is no member would never receive the entries up to the index (rule M11). */
export function stepReadIndex(state: RaftState, leader: Leader, message: ReadIndex): void {
  if (!leader.progress.has(message.from)) return;
  const { from, request, boot, lease } = message;
  read(state, leader, { reader: { kind: "remote", from, request, boot }, lease });
}

/** Sends the reads of this turn to the leader: those that trust a lease in one question, the others in another (rule R3). */
export function askReads(state: RaftState, follower: Follower): void {
  if (follower.readsWaiting.length === 0) return;
  const waiting = follower.readsWaiting;
  follower.readsWaiting = [];
  for (const lease of [true, false]) {
    const tokens = waiting.filter((read) => read.lease === lease).map((read) => read.token);
    if (tokens.length === 0) continue;
    follower.readsAsked.set(++state.readRequest, { tokens, lease });
    sendReadIndex(state, follower, { lease });
  }
}

/**
 * Sends the newest question, for the first time or again. A copy keeps its number, so that a slow answer to an earlier
 * one still counts; it asks without a lease, so that its answer settles whatever was asked before.
 */
export function sendReadIndex(state: RaftState, follower: Follower, { lease }: { lease: boolean }): void {
  assert(follower.leader !== null, "a read waits without a known leader");
  // Answers to leased questions settle no others, so they must not put off the repetition of one that was lost.
  if (!lease || follower.readsAsked.size === 1) follower.readsAskedAt = state.now;
  const { readRequest: request, boot } = state;
  state.send({ kind: "ReadIndex", ...state.envelope(follower.leader), request, boot, lease });
}

/**
 * The leader confirmed itself after it got our question: what it had committed by then is enough to answer, also all
 * that was asked before.
 */
export function stepReadIndexResponse(state: RaftState, follower: Follower, message: ReadIndexResponse): void {
  if (message.boot !== state.boot || follower.leader !== message.from || message.request > state.readRequest) return;
  for (const [request, { tokens, lease }] of follower.readsAsked) {
    if (request > message.request) return;
    if (message.lease && !lease) continue; // these reads do not allow a lease
    follower.readsAsked.delete(request);
    for (const token of tokens) state.reads.push({ token, index: message.index });
  }
}

/** Gives up all reads that wait, because leadership changed: they have to be asked again (rules R2 and R3). */
export function giveUpReads(state: RaftState): void {
  for (const token of takeWaitingReads(state)) state.reads.push({ token, index: null });
}

function takeWaitingReads(state: RaftState): readonly number[] {
  const { role } = state;
  switch (role.kind) {
    case "follower": {
      const asked = [...role.readsAsked.values()].flatMap((question) => question.tokens);
      const tokens = [...asked, ...role.readsWaiting.map((read) => read.token)];
      role.readsAsked.clear();
      role.readsWaiting = [];
      return tokens;
    }
    case "preCandidate":
    case "candidate":
      return [];
    case "leader":
      return role.reads.takeAll();
    default:
      return unreachable(role);
  }
}
