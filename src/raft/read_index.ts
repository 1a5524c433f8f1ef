/**
 * Linearizable reads without the log (thesis §6.4). The leader records a read index and confirms its leadership by
 * a heartbeat round or by its lease. Followers request such an index from the leader, and a voter's request is itself
 * a confirmation.
 */
import { assert, unreachable } from "../lib/assert.ts";
import { commitUpTo, committedInTerm, isQuorumWith } from "./commitment.ts";
import { announce, mayCount, readIndexOf } from "./follower_commit.ts";
import type { ReadIndex, ReadIndexResponse } from "./message.ts";
import type { Progress } from "./progress.ts";
import { quorumValue } from "./quorum.ts";
import type { Reader } from "./read_rounds.ts";
import type { Follower, Leader } from "./roles.ts";
import type { RaftState } from "./state.ts";
import type { Index, Millis } from "./types.ts";

/**
 * Handles a local or a follower's read: immediately if its request has confirmed the leader (rule R9) or the lease
 * allows (rule R4), otherwise after a round.
 */
export function read(
  state: RaftState,
  leader: Leader,
  { reader, lease, isConfirmed = false }: { reader: Reader; lease: boolean; isConfirmed?: boolean },
): void {
  state.busyAt = state.now;
  if (lease) leader.lease.onUsed(state.now);
  if (isConfirmed && committedInTerm(state)) {
    // The sender adds what it has committed itself.
    const index = readIndexOf(state, leader, (id) => reader.kind === "remote" && id === reader.from);
    respondToRead(state, leader, { reader, index, lease: false });
    return;
  }
  const isLeased =
    lease && committedInTerm(state) && leader.lease.holds(state.now, ackedRound(state, leader), state.options);
  const index = state.log.commitIndex;
  if (isLeased && readIndexOf(state, leader) === index) respondToRead(state, leader, { reader, index, lease });
  else leader.reads.add(reader);
}

function respondToRead(
  state: RaftState,
  leader: Leader,
  { reader, ...response }: { readonly reader: Reader; readonly index: Index; readonly lease: boolean },
): void {
  const { index } = response;
  if (reader.kind === "local") {
    state.reads.push({ token: reader.token, index });
    return;
  }
  const isPending = index > state.log.commitIndex;
  const { from, request, boot, forFloor } = reader;
  leader.commitNotificationAt = Math.min(leader.commitNotificationAt, state.now); // the follower's read waits for this commit index
  state.send({
    kind: "ReadIndexResponse",
    ...state.envelope(from),
    request,
    boot,
    ...response,
    ...(forFloor && { forFloor }),
    ...(isPending && { isPending }),
  });
  const progress = isPending ? leader.progress.get(from) : undefined;
  if (progress !== undefined && mayCount(state, leader, { to: from, progress }))
    announce(state, leader, { to: from, progress, index });
}

/** Resolves a follower's reads whose index has been committed meanwhile (rule R10). */
export function resolvePendingReads({ log, reads }: RaftState, follower: Follower): void {
  const { readsPending } = follower;
  if (readsPending.length === 0) return;
  follower.readsPending = [];
  for (const read of readsPending) (read.index > log.commitIndex ? follower.readsPending : reads).push(read);
}

/**
 * When the waiting reads start their own round. They start immediately if no read round is in flight. Otherwise they
 * are batched until that round completes, but for at most `readRoundMs`, because it may be lost. Infinity if no read is
 * waiting or none can be served yet.
 */
export function readsDeadline(state: RaftState, { reads }: Leader): Millis {
  if (!reads.hasWaiting || !committedInTerm(state)) return Infinity;
  return reads.inFlightSince + state.options.readRoundMs;
}

/** Answers the reads whose round a quorum has acknowledged. */
export function confirmReads(state: RaftState, leader: Leader): void {
  leader.reads.confirm(ackedRound(state, leader));
  serveConfirmedReads(state, leader);
}

/** Answers the confirmed reads, once the leader has committed what any follower may have committed before them (rule R10). */
export function serveConfirmedReads(state: RaftState, leader: Leader): void {
  const { confirmed } = leader.reads;
  for (let first = confirmed.peek(); first !== undefined; first = confirmed.peek()) {
    const { round, readers } = first;
    const reported = readIndexOf(state, leader, (_, progress) => progress.ackedRound >= round);
    const index = Math.min(first.index, reported);
    if (index > state.log.commitIndex) return;
    confirmed.shift();
    for (const reader of readers) respondToRead(state, leader, { reader, index, lease: false });
  }
}

/** The newest round of heartbeats that a quorum has acknowledged. */
function ackedRound(state: RaftState, leader: Leader): number {
  return quorumValue(state.membership, (id) =>
    id === state.id ? leader.round : (leader.progress.get(id)?.ackedRound ?? 0),
  );
}

/**
 * Handles a follower's or learner's read. Ignores non-members, which would never receive the entries up to the index
 * (rule M11).
 *
 * The request may confirm this leader (rule R9). The sender was in our term after its reads began, and we still are, so
 * neither had voted in a later term by then. If the two are a quorum, no later leader existed when the reads began. A
 * late or repeated request is as good, because it covers only reads that began before its first copy.
 */
export function stepReadIndex(state: RaftState, leader: Leader, message: ReadIndex): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined) return;
  const { from, request, boot, lease, forFloor = false } = message;
  const isConfirmed = !forFloor && remembersVotes(progress, message) && isQuorumWith(state, from);
  read(state, leader, { reader: { kind: "remote", from, request, boot, forFloor }, lease, isConfirmed });
}

/** A node on another or an older directory may have forgotten a vote. Its heartbeat responses do not count either. */
function remembersVotes(progress: Progress, { boot, directory }: ReadIndex): boolean {
  return boot === progress.boot && directory === progress.directory && !progress.hasReverted;
}

/** Sends this loop iteration's reads to the leader: one request for lease reads, one for the rest (rule R3). */
export function forwardReads(state: RaftState, follower: Follower): void {
  if (follower.readsWaiting.length === 0) return;
  const waiting = follower.readsWaiting;
  follower.readsWaiting = [];
  for (const lease of [true, false]) {
    const tokens = waiting.filter((read) => read.lease === lease).map((read) => read.token);
    if (tokens.length === 0) continue;
    follower.readsInFlight.set(++state.readRequest, { tokens, lease });
    sendReadIndex(state, follower, { lease });
  }
}

/**
 * Sends or resends the latest request. A resend keeps its number, so that a slow response to an earlier copy still
 * counts. It does not allow a lease, so that its response resolves all earlier requests.
 */
export function sendReadIndex(state: RaftState, follower: Follower, { lease }: { lease: boolean }): void {
  assert(follower.leader !== null, "a read waits without a known leader");
  // A lease response does not resolve other requests, so a lease request must not delay resending a lost one.
  if (!lease || follower.readsInFlight.size === 1) follower.readsSentAt = state.now;
  const { readRequest: request, boot } = state;
  state.send({ kind: "ReadIndex", ...state.envelope(follower.leader), request, boot, lease });
}

/**
 * The leader confirmed its leadership after we created the request, so its index is valid for that request and all
 * earlier ones.
 */
export function stepReadIndexResponse(state: RaftState, follower: Follower, message: ReadIndexResponse): void {
  if (message.boot !== state.boot || follower.leader !== message.from || message.request > state.readRequest) return;
  const { index, term, isPending = false } = message;
  // An entry of the leader's term proves that our log matches up to the index (rule L3). The leader's commit notification
  // may be lost, or wait behind a full window.
  if (!isPending && state.log.matches({ index, term })) commitUpTo(state, index);
  // The leader leaves out the entries that we have committed by our own count (rule R10).
  const readIndex = Math.max(index, state.countedIndex);
  for (const [request, { tokens, lease }] of follower.readsInFlight) {
    if (request > message.request) return;
    if (message.lease && !lease) continue; // these reads do not allow a lease
    follower.readsInFlight.delete(request);
    for (const token of tokens) (isPending ? follower.readsPending : state.reads).push({ token, index: readIndex });
  }
}

/** Fails all pending reads because leadership changed. The caller must retry them (rules R2 and R3). */
export function failReads(state: RaftState): void {
  for (const token of takeWaitingReads(state)) state.reads.push({ token, index: null });
}

function takeWaitingReads(state: RaftState): readonly number[] {
  const { role } = state;
  switch (role.kind) {
    case "follower": {
      const inFlight = [...role.readsInFlight.values()].flatMap((request) => request.tokens);
      // The next leader's log may never reach the index of a pending read.
      const tokens = [...inFlight, ...[...role.readsPending, ...role.readsWaiting].map((read) => read.token)];
      role.readsPending = [];
      role.readsInFlight.clear();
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
