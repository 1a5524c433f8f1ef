/**
 * Measures how long each peer has been silent, stalled or responsive, as the leader of `default` has seen it. Only time that this
 * leader has observed counts: a new term starts at zero, and a pause of the leader counts as one short interval.
 */
import { assert } from "../../lib/assert.ts";
import { type Index, majority, type Millis, type NodeId, type RaftState } from "../../raft/mod.ts";

export interface PeerObservation {
  /** Whether the peer has missed an election timeout, and has not responded since. */
  readonly isLost: boolean;
  readonly silentMs: Millis;
  /** Whether the peer cannot store entries: its disk is stalled, or its build cannot read them. */
  readonly isStalled: boolean;
  /** For how long it has stored nothing while a majority of the voters could. A disk that all of them share does not count. */
  readonly stalledMs: Millis;
  /** For how long the peer has responded without an interruption, a restart, an alarm, a stall or a change of its role. */
  readonly steadyMs: Millis;
  /** For how long the peer has also been caught up; null if it is not caught up now. */
  readonly caughtUpMs: Millis | null;
  readonly rttMs: Millis;
}

/** What the health monitor knows about the members. */
export interface MemberHealth {
  /** The nodes that have an alarm. */
  readonly alarmed: readonly NodeId[];
  /** For how long the disk of a node has been stalled; 0 if it works. */
  readonly stalledMs: (id: NodeId) => Millis;
}

interface Sample extends PeerObservation {
  readonly matchIndex: Index;
  readonly contactAt: Millis;
  readonly boot: number;
  readonly isVoter: boolean;
  readonly isWorking: boolean;
}

export const sampleIntervalMs = 500;
/** A longer gap between two samples means that the leader was paused or blocked, and could hear no peer. */
const gapMsMax = 2 * sampleIntervalMs;

export class PeerObserver {
  private samples: ReadonlyMap<NodeId, Sample> = new Map();
  private term = 0;
  private sampledAt: Millis = 0;

  /** Takes a sample. Empty unless the node leads. */
  observe(raft: Readonly<RaftState>, health: MemberHealth, now: Millis): ReadonlyMap<NodeId, PeerObservation> {
    assert(now >= this.sampledAt, "the clock ran backwards");
    const { role, term, membership } = raft;
    const elapsedMs = Math.min(now - this.sampledAt, gapMsMax);
    const earlier = term === this.term ? this.samples : null;
    const samples = new Map<NodeId, Sample>();
    [this.samples, this.term, this.sampledAt] = [samples, term, now];
    if (role.kind !== "leader") return samples;
    const storing = membership.voters.filter((id) => health.stalledMs(id) === 0);
    const canCommit =
      storing.length >= majority(membership.voters.length) && raft.log.commitIndex >= role.pastLastIndex.earlier;
    for (const [id, progress] of role.progress) {
      const { contactAt, boot, matchIndex, isLost, needsRepair, cannotRead } = progress;
      // The last report bounds the duration, because the stall may have ended since.
      const stalledMsMax = cannotRead ? Infinity : health.stalledMs(id);
      const isStalled = stalledMsMax > 0;
      const isVoter = membership.voters.includes(id);
      const last = earlier?.get(id)?.isVoter === isVoter ? earlier.get(id) : undefined;
      const isWorking = boot > 0 && !isLost && !needsRepair && !isStalled && !health.alarmed.includes(id);
      const staysStalled =
        canCommit && last?.isStalled === true && last.boot === boot && last.matchIndex === matchIndex;
      const isSteady = isWorking && last?.isWorking === true && last.boot === boot;
      const isCaughtUp = isSteady && progress.state === "replicate" && matchIndex >= role.pastLastIndex.earlier;
      samples.set(id, {
        ...{ contactAt, boot, matchIndex, isLost, isStalled, isVoter, isWorking },
        // The first response after a restart changes only the boot count.
        silentMs: last?.contactAt === contactAt && last.boot === boot ? last.silentMs + elapsedMs : 0,
        stalledMs: staysStalled ? Math.min(last.stalledMs + elapsedMs, stalledMsMax) : 0,
        steadyMs: isSteady ? last.steadyMs + elapsedMs : 0,
        caughtUpMs: !isCaughtUp ? null : last.caughtUpMs === null ? 0 : last.caughtUpMs + elapsedMs,
        rttMs: progress.rttMs ?? Infinity,
      });
    }
    return samples;
  }
}
