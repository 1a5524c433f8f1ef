/**
 * The parameters of one run. A plan depends only on its seed and the caller's overrides, and a run only on its plan.
 */
import type { Millis } from "../../raft/mod.ts";
import type { NodeLimits } from "../../store/groups/mod.ts";
import type { DatagramLimits, DatagramPath } from "../../transport/mod.ts";

/** The faults of the fast mode, by the names that `proa sim --faults` accepts. */
export const faultNames = [
  "loss",
  "duplicates",
  "delays",
  "replays",
  "stragglers",
  "shuffles",
  "corruption",
  "partitions",
  "one-way",
  "rings",
  "bridges",
  "flapping",
  "swizzle",
  "crashes",
  "sudden-crashes",
  "stops",
  "slow-disk",
  "hung-disk",
  "disk-errors",
  "bit-rot",
  "wipes",
  "pauses",
  "busy",
  "drift",
  "leaps",
  "transfers",
  "handovers",
  "late-answers",
  "echoes",
  "revivals",
  "kills",
  "resets",
  "timeouts",
  "members",
  "rules",
  "spaces",
] as const;

/** The faults that only whole nodes can have. */
export const serviceFaultNames = [
  "silence",
  "ports",
  "moves",
  "slow-links",
  "slow-replays",
  "wall-clocks",
  "backup-target",
  "alarms",
  "levels",
  "blackouts",
  "lags",
  "client-pauses",
  "restores",
] as const;

/** The faults of whole nodes. The others concern only the core, or would break an assumption of locks. */
export const wholeFaultNames = [
  ...([
    "loss",
    "delays",
    "partitions",
    "one-way",
    "bridges",
    "flapping",
    "crashes",
    "kills",
    "stops",
    "resets",
  ] as const),
  ...([
    "slow-disk",
    "hung-disk",
    "pauses",
    "busy",
    "drift",
    "transfers",
    "handovers",
    "members",
    "rules",
    "spaces",
  ] as const),
  ...serviceFaultNames,
] satisfies readonly FaultName[];

/** The maximum relative deviation of a clock's rate under the "drift" fault. */
export const driftMax = 0.1;

export type CoreFaultName = (typeof faultNames)[number];
export type FaultName = CoreFaultName | (typeof serviceFaultNames)[number];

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
