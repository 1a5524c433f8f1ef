/** Tracks the processes that run on one peer's data directory, to detect an old copy or a second copy of it. */
import type { Index, Millis } from "../raft/mod.ts";
import type { Incarnation } from "./report.ts";

/** A late message from a stopped process causes two switches after the restart. More than that takes two processes. */
const switchesMin = 4;
const switchWindowMs = 15_000;
const processesMax = 8;

interface Seen extends Incarnation {
  readonly heardAt: Millis;
  /** Estimated from the first report. A delayed later report would make the process look younger than its successor. */
  readonly startedAt: Millis;
}

export class Incarnations {
  /** The latest report of each process, most recent last. */
  private seen: readonly Seen[] = [];
  /** When the sender last changed from one process to another known process. */
  private switches: readonly Millis[] = [];

  /** Returns whether the process is new. */
  add({ process, boot, uptimeMs, startIndex, durableIndex }: Incarnation, now: Millis): boolean {
    const others = this.seen.filter((other) => other.process !== process);
    const isNew = others.length === this.seen.length;
    if (!isNew && this.seen.at(-1)?.process !== process) this.switches = [...this.switches, now].slice(-switchesMin);
    const startedAt = this.seen.find((other) => other.process === process)?.startedAt ?? now - uptimeMs;
    const latest = { process, boot, uptimeMs, startIndex, durableIndex, startedAt, heardAt: now };
    this.seen = [...others, latest].slice(-processesMax);
    return isNew;
  }

  isCloned(now: Millis): boolean {
    return this.switches.filter((at) => now - at < switchWindowMs).length >= switchesMin;
  }

  /** Every start increments the boot count on disk. Returns the highest earlier count if the latest is not above it. */
  get repeatedBoot(): number | null {
    const boot = Math.max(0, ...this.predecessors.map((seen) => seen.boot));
    return (this.seen.at(-1)?.boot ?? Infinity) <= boot ? boot : null;
  }

  /** A committed index that an earlier process had on disk and that the latest process started without. */
  get lostIndex(): Index | null {
    const index = Math.max(0, ...this.predecessors.map((seen) => seen.durableIndex));
    return (this.seen.at(-1)?.startIndex ?? Infinity) < index ? index : null;
  }

  /** The processes that fell silent before the latest process started. */
  private get predecessors(): readonly Seen[] {
    const latest = this.seen.at(-1);
    return latest === undefined ? [] : this.seen.filter(({ heardAt }) => heardAt < latest.startedAt);
  }
}
