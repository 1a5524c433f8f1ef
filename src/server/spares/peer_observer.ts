/**
 * Measures how long each peer has been silent or responsive, as the leader of `default` has seen it. Only time that this
 * leader has observed counts: a new term starts at zero, and a pause of the leader counts as one short interval.
 */
import type { Millis, NodeId, RaftState } from "../../raft/mod.ts";

export interface PeerObservation {
  /** Whether the peer has missed an election timeout, and has not responded since. */
  readonly isLost: boolean;
  readonly silentMs: Millis;
  /** For how long the peer has responded without an interruption, a restart, an alarm or a change of its role. */
  readonly steadyMs: Millis;
  /** For how long the peer has also been caught up; null if it is not caught up now. */
  readonly caughtUpMs: Millis | null;
  readonly rttMs: Millis;
}

interface Sample extends PeerObservation {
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

  /** Takes a sample. `alarmed` lists the nodes that have an alarm. Empty unless the node leads. */
  observe(raft: Readonly<RaftState>, alarmed: readonly NodeId[], now: Millis): ReadonlyMap<NodeId, PeerObservation> {
    const { role, term, membership } = raft;
    const elapsedMs = Math.min(now - this.sampledAt, gapMsMax);
    const earlier = term === this.term ? this.samples : null;
    const samples = new Map<NodeId, Sample>();
    [this.samples, this.term, this.sampledAt] = [samples, term, now];
    if (role.kind !== "leader") return samples;
    for (const [id, progress] of role.progress) {
      const { contactAt, boot, isLost, needsRepair, cannotRead } = progress;
      const isVoter = membership.voters.includes(id);
      const last = earlier?.get(id)?.isVoter === isVoter ? earlier.get(id) : undefined;
      const isWorking = boot > 0 && !isLost && !needsRepair && !cannotRead && !alarmed.includes(id);
      const isSteady = isWorking && last?.isWorking === true && last.boot === boot;
      const isCaughtUp =
        isSteady && progress.state === "replicate" && progress.matchIndex >= role.pastLastIndex.earlier;
      samples.set(id, {
        ...{ contactAt, boot, isLost, isVoter, isWorking },
        // The first response after a restart changes only the boot count.
        silentMs: last?.contactAt === contactAt && last.boot === boot ? last.silentMs + elapsedMs : 0,
        steadyMs: isSteady ? last.steadyMs + elapsedMs : 0,
        caughtUpMs: !isCaughtUp ? null : last.caughtUpMs === null ? 0 : last.caughtUpMs + elapsedMs,
        rttMs: progress.rttMs ?? Infinity,
      });
    }
    return samples;
  }
}
