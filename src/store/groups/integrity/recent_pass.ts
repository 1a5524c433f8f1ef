/**
 * Decides whether an earlier pass of this process may replace the scrub before a removal (rule V8). Only this node's
 * clocks are used, so the clocks of the members need not agree.
 */
import type { Millis } from "../../../raft/mod.ts";
import type { ScrubPass } from "../scrub_schedule.ts";
import type { IntegrityPorts, Replica } from "./ports.ts";

/** A pass, and how long ago it began. */
export interface AgedPass {
  readonly pass: ScrubPass;
  readonly ageMs: Millis;
}

/** The time between `doctor --scrub`, a dry run and the removal itself. */
const recentMsMax = 5 * 60_000;

/** A shorter pass is simply repeated, which shows more. Only the pass of `doctor --scrub` always counts. */
const reusedBytesMin = 16 * 1024 * 1024;

/** What has started a pass. */
export type PassCause = "schedule" | "removal" | "operator";

/** Created when a pass begins. A pass that a restart has interrupted gets none. */
export class RecentPass {
  private readonly startedAt: Millis;
  private readonly findings: number;
  private readonly states: WeakSet<object>;
  private end: { readonly pass: ScrubPass; readonly at: Millis } | null = null;

  /** `repairCount` returns the number of all repairs so far. */
  constructor(
    private readonly ports: IntegrityPorts,
    private readonly repairCount: () => number,
    private readonly cause: PassCause,
  ) {
    this.startedAt = ports.clock.now();
    this.findings = this.findingsNow;
    this.states = new WeakSet(this.replicas.map(stateOf));
  }

  onEnd(pass: ScrubPass): void {
    this.end = { pass, at: this.ports.clock.now() };
  }

  /** Null unless the pass is complete, clean and recent, and nothing has cast doubt on it since. */
  get accepted(): AgedPass | null {
    const { end, ports } = this;
    if (end === null || end.pass.unrepaired > 0 || this.findingsNow !== this.findings) return null;
    if (this.cause !== "operator" && end.pass.bytes < reusedBytesMin) return null;
    // The monotonic clock stands still while the machine sleeps, and the wall clock may be set back.
    const sinceEndMs = Math.max(ports.clock.now() - end.at, (ports.timeOfDay?.() ?? 0) - end.pass.endedAt);
    const ageMs = Math.ceil(sinceEndMs + end.at - this.startedAt);
    // A scheduled pass may take days. A requested pass runs at full speed, so a new one would be just as old at its end.
    if ((this.cause === "schedule" ? ageMs : sinceEndMs) > recentMsMax) return null;
    const isVerified = (replica: Replica): boolean => this.states.has(stateOf(replica)) && !isSuspect(replica);
    const isIntact = ports.storage.repairs?.isDatabaseCorrupt !== true && this.replicas.every(isVerified);
    return isIntact ? { pass: end.pass, ageMs } : null;
  }

  private get replicas(): readonly Replica[] {
    return [...this.ports.groups().all];
  }

  /** Also counts a failed check whose repair is still in flight. */
  private get findingsNow(): number {
    const cache = this.ports.groups().zero.group.machine.store.files?.large.storage.cache;
    return this.repairCount() + (cache?.counts.corrupt ?? 0);
  }
}

/** A snapshot from the leader replaces this object, together with the files. */
function stateOf(replica: Replica): object {
  return replica.group.machine.store.files?.large ?? replica;
}

function isSuspect({ group: { machine, raft, repair } }: Replica): boolean {
  const segments = machine.store.files?.large.storage.segments;
  const hasLostSegment = segments?.all().some(({ number }) => segments.isLost(number)) === true;
  return hasLostSegment || repair.corruption !== null || raft.view.needsRepair || raft.view.log.corrupt.length > 0;
}
