/**
 * The parameters of one run. A plan depends only on its seed and the caller's overrides, and a run only on its plan.
 */
import type { Millis } from "../../raft/mod.ts";
import type { SegmentFileLimits, SegmentLimits } from "../../storage/mod.ts";
import type { NodeLimits } from "../../store/groups/mod.ts";
import type { DatagramLimits, DatagramPath } from "../../transport/mod.ts";
import { floorLevel, supportedLevel } from "../../wire/mod.ts";
import { happens, streamOf } from "./random_draws.ts";

/**
 * The modes of each fault, by the name that `proa sim --faults` accepts. The faults that whole nodes lack concern only
 * the core, or would break an assumption of locks. An episode follows a run of the fast mode, in a further cluster.
 */
const faultModes = {
  loss: "both", // up to 30% of the frames
  duplicates: "fast", // up to 50% of the frames
  delays: "both",
  replays: "fast", // frames arrive again, up to 4 s later
  stragglers: "fast",
  shuffles: "fast",
  corruption: "fast", // truncated frames and flipped bits
  partitions: "both",
  "one-way": "both",
  rings: "fast",
  bridges: "both",
  flapping: "both",
  swizzle: "fast",
  crashes: "both", // power cuts, which keep any prefix of the writes in flight and may restore deleted files
  "sudden-crashes": "fast", // power cuts at a disk or network call
  kills: "both", // crashes that peers notice at once
  stops: "both",
  resets: "both", // false reports of a crash, about a leader that still serves lease reads
  "slow-disk": "both",
  "slow-loads": "both", // the load of a value stalls for up to two election timeouts
  "hung-disk": "both",
  "disk-errors": "fast", // full disks, and failed writes and syncs
  "bit-rot": "fast",
  "segment-rot": "both", // values are corrupt on all disks, or a minority has segments that are truncated, lost or unreadable
  churn: "both", // hot values are overwritten and compacted during slow loads and checkpoints
  wipes: "fast", // a disk is replaced
  pauses: "both",
  busy: "both", // CPU starvation and slow writes, which alone must cause almost no elections
  drift: "both",
  leaps: "fast", // a clock jumps forward; if it is a follower's, lease reads are checked as stale reads
  transfers: "both",
  handovers: "both", // transfers that the old leader never hears of
  strandings: "both", // a leader keeps a minority, through which clients read after the others have replaced it
  "late-answers": "fast", // a leader learns late that it was replaced
  echoes: "fast", // frames of an earlier term or incarnation
  revivals: "fast", // all followers restart at once
  timeouts: "fast", // restarts with a quarter to four times the election timeout of the others
  epochs: "both", // a node learns of a term that begins an epoch, so that the running stores skip to large numbers
  members: "both",
  rules: "both", // changes of users and roles
  spaces: "both", // up to three further spaces are created, moved and removed
  comebacks: "episode", // a leader with pending writes is replaced, and elected again before they are committed
  "late-returns": "episode", // a leader with a pending write is replaced, and then needs a snapshot
  "lone-commits": "episode", // a follower commits what its leader cannot, or keeps the announcement of a lost entry
  "entry-rot": "episode", // a log entry is corrupt, and one peer has another term at its index
  "space-rot": "episode", // values are corrupt in several spaces of one node, which then scrubs its disk
  "lost-values": "episode", // an entry needs a corrupt value while no peer responds, and then a segment is lost
  "queue-orders": "episode", // nested ranges are read by creation, with short slices and little memory
  deployments: "episode", // nested prefixes are deployed and edited in a short history, while nodes crash
  "lost-ends": "episode", // a node in the only quorum of a write loses the end of its log
  repairs: "episode", // such a node gets an old copy of its disk or loses its log, and is repaired
  "deposed-leaders": "episode", // a repaired old copy first hears a leader that it has helped to depose
  "accepted-losses": "episode", // several nodes lose the ends of their logs, and an operator accepts that
  silence: "whole", // connections stop delivering, and do not close
  disconnects: "whole", // connections break under requests, many of which go through followers and nodes outside their space
  ports: "whole", // some nodes and clients cannot reach a node's client ports
  moves: "whole", // a machine vanishes, and its name moves to another address
  "slow-links": "whole", // a node receives 40 kB/s
  "slow-replays": "whole", // a restarted node applies its log slowly
  "wall-clocks": "whole", // the time of day jumps by up to four months in either direction
  "backup-target": "whole", // the target denies requests, corrupts a file, or loses a response
  alarms: "whole", // a node runs out of disk space or memory
  levels: "whole", // a cluster below the floor level is upgraded, node by node
  blackouts: "whole", // the leader freezes with writes in flight, and the packets for it are dropped
  lags: "whole", // one replica receives no entries, but keeps its leader
  "client-pauses": "whole", // a client freezes for up to three seconds
  restores: "whole", // at the end, a cluster that is restored from a backup takes over the addresses
  rotations: "whole", // afterwards, a cluster with its own CA revokes certificates and that CA, and old credentials try to get in
  renewals: "whole", // afterwards, clients renew certificates beside revocations, removals, rotations, a restore and a forger
  spares: "whole", // afterwards, a cluster with spares loses hosts for long enough that they are replaced
  "old-copies": "whole", // afterwards, a node in the only quorum of a write returns with an old copy of its disk
  removals: "whole", // afterwards, a space is removed and created again while its voters are cut off or crash
} as const;

export type FaultName = keyof typeof faultModes;
type NameOfMode<Mode> = { [Name in FaultName]: (typeof faultModes)[Name] extends Mode ? Name : never }[FaultName];
export type CoreFaultName = NameOfMode<"fast" | "both">;
export type EpisodeName = NameOfMode<"episode">;

const allFaultNames = Object.keys(faultModes) as readonly FaultName[];
/** The faults of the fast mode. */
export const faultNames = allFaultNames.filter((name) => faultModes[name] !== "whole");
export const wholeFaultNames = allFaultNames.filter((name) => ["whole", "both"].includes(faultModes[name]));

export function isEpisode(name: FaultName): name is EpisodeName {
  return faultModes[name] === "episode";
}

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
  /** By default, the limits of a real node. */
  readonly files?: SegmentFileLimits & {
    readonly loadsMax: number;
    /** The share of reads and writes that transfer only a part of their bytes. */
    readonly partialShare: number;
  };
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
  /** The share of commands that record types or a deployment, once the feature level permits that. */
  readonly recordShare: number;
  /** The number of clients that send historical queries. */
  readonly historyReaders: number;
  /** Whether a client reads ranges in the order of creation. */
  readonly hasQueueReader: boolean;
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

/** The feature level to which a run rises. Some clusters stay at that of the previous release. */
export function levelOf({ seed }: Pick<Plan, "seed">): number {
  return happens(streamOf(seed, "final level"), 0.2) ? floorLevel : supportedLevel;
}
