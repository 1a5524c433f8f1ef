/**
 * The parameters of one run. A plan depends only on its seed and the caller's overrides, and a run only on its plan.
 */
import type { Millis } from "../../raft/mod.ts";
import type { SegmentLimits } from "../../storage/mod.ts";
import type { NodeLimits } from "../../store/groups/mod.ts";
import type { DatagramLimits, DatagramPath } from "../../transport/mod.ts";

/**
 * The modes of each fault, by the name that `proa sim --faults` accepts. The faults that whole nodes lack concern only
 * the core, or would break an assumption of locks.
 */
const faultModes = {
  loss: "both",
  duplicates: "fast",
  delays: "both",
  replays: "fast",
  stragglers: "fast",
  shuffles: "fast",
  corruption: "fast",
  partitions: "both",
  "one-way": "both",
  rings: "fast",
  bridges: "both",
  flapping: "both",
  swizzle: "fast",
  crashes: "both",
  "sudden-crashes": "fast",
  kills: "both",
  stops: "both",
  resets: "both",
  "slow-disk": "both",
  "slow-loads": "both",
  "hung-disk": "both",
  "disk-errors": "fast",
  "bit-rot": "fast",
  "segment-rot": "both",
  wipes: "fast",
  pauses: "both",
  busy: "both",
  drift: "both",
  leaps: "fast",
  transfers: "both",
  handovers: "both",
  "late-answers": "fast",
  echoes: "fast",
  revivals: "fast",
  timeouts: "fast",
  members: "both",
  rules: "both",
  spaces: "both",
  silence: "whole",
  ports: "whole",
  moves: "whole",
  "slow-links": "whole",
  "slow-replays": "whole",
  "wall-clocks": "whole",
  "backup-target": "whole",
  alarms: "whole",
  levels: "whole",
  blackouts: "whole",
  lags: "whole",
  "client-pauses": "whole",
  restores: "whole",
} as const;

export type FaultName = keyof typeof faultModes;
export type CoreFaultName = {
  [Name in FaultName]: (typeof faultModes)[Name] extends "whole" ? never : Name;
}[FaultName];

const allFaultNames = Object.keys(faultModes) as readonly FaultName[];
/** The faults of the fast mode. */
export const faultNames = allFaultNames.filter((name) => faultModes[name] !== "whole");
export const wholeFaultNames = allFaultNames.filter((name) => faultModes[name] !== "fast");

/** The maximum relative deviation of a clock's rate under the "drift" fault. */
export const driftMax = 0.1;

/** The parts of a plan that the caller sets. The seed determines the rest. */
export interface PlanOverrides {
  /** Runs whole nodes with their service layer, and real clients. */
  readonly isWhole?: boolean;
  readonly nodes?: number;
  readonly clients?: number;
  /** How long faults and clients run before the cluster must heal. Milliseconds of virtual time. */
  readonly faultsMs?: Millis;
  /** Exactly these faults. The seed determines their strength. */
  readonly faults?: readonly FaultName[];
  /** All machines lose power at once when this many writes have been submitted, counted across all disks. */
  readonly powerCutAtWrite?: number;
}

/** The parameters of the datagram transport. */
export interface DatagramPlan {
  readonly path: DatagramPath;
  readonly limits: DatagramLimits;
}

/** The parameters of the values on disk. */
export interface ValuePlan {
  readonly limits: SegmentLimits;
  readonly cacheBytes: number;
  /** The mean latency of a load from a segment; 0: it completes at once. */
  readonly loadMs: Millis;
  /** Multiplies the size of each load, so that a few loads reach the limit for those in flight. */
  readonly loadWeight: number;
}

export interface Plan {
  readonly seed: number;
  readonly isWhole: boolean;
  /** The number of initial members. */
  readonly nodes: number;
  /** The number of machines that may join later; 0 without the "members" fault. */
  readonly joiners: number;
  readonly clients: number;
  /** The keys that clients use, in order. */
  readonly keys: readonly string[];
  readonly faultsMs: Millis;
  /** The active faults and their strengths: above 0, at most 1. */
  readonly faults: ReadonlyMap<FaultName, number>;
  /** The write at which all machines lose power, if any. */
  readonly powerCutAtWrite: number | null;
  readonly limits: NodeLimits;
  readonly values: ValuePlan;
  /** Null: each message is a separate frame, which the network delivers or loses. */
  readonly datagrams: DatagramPlan | null;
  /** The one-way latency of a frame or datagram. */
  readonly delayMs: Millis;
  /** The mean latency of a disk write; 0: durable immediately. */
  readonly writeMs: Millis;
  /** The maximum delay before a node's next turn. */
  readonly turnMs: Millis;
  /** The mean pause of a client between two requests. */
  readonly pauseMs: Millis;
  /** The client's request timeout. */
  readonly clientTimeoutMs: Millis;
  readonly valueBytesMax: number;
  /** The ratio of reads to writes. */
  readonly readWeight: number;
  /** The share of lease reads among the reads that are not stale. */
  readonly leaseShare: number;
  /**
   * Whether the clock assumption of leases holds: only a leader's clock jumps. Otherwise a lease read guarantees no
   * more than a stale read.
   */
  readonly leasesHold: boolean;
  /** The share of commands that are transactions. */
  readonly transactionShare: number;
  /** The share of puts that attach their key to a lease. */
  readonly leasedPutShare: number;
  /** The number of clients that send historical queries. */
  readonly historyReaders: number;
}

/** A plan in one line. */
export function describePlan(plan: Plan): string {
  const faults = [...plan.faults].map(([name, strength]) => `${name} ${strength.toFixed(2)}`);
  const { nodes, joiners, clients, keys, faultsMs, limits, datagrams } = plan;
  const transportText = datagrams === null ? "" : `datagrams of ${datagrams.path.mtu} bytes, `;
  return (
    `${nodes} ${plan.isWhole ? "whole " : ""}nodes${joiners === 0 ? "" : ` and ${joiners} to join`}, ${clients} clients, ${keys.length} keys, ${transportText}${Math.round(faultsMs)} ms of ` +
    `${faults.length === 0 ? "no faults" : faults.join(", ")}; election timeout ${limits.electionTimeoutMs} ms`
  );
}
