/**
 * Draws the plan of a seed. Each seed mixes its own faults, sizes and limits, so that together the seeds reach states
 * that no single mix would.
 */
import type { Random } from "../../lib/random.ts";
import { defaultSegmentFileLimits, defaultSegmentLimits } from "../../storage/mod.ts";
import { defaultLimits, type NodeLimits } from "../../store/groups/mod.ts";
import { defaultDatagramLimits } from "../../transport/mod.ts";
import { nestedKeys } from "../workload/records.ts";
import { between, happens, pick, streamOf } from "./random_draws.ts";
import {
  type DatagramPlan,
  driftMax,
  type FaultName,
  faultNames,
  type Plan,
  type PlanOverrides,
  type ValuePlan,
} from "./plan.ts";

/** The plan of `seed`. Overrides replace what would be drawn, and change nothing else. */
export function drawPlan(seed: number, overrides: PlanOverrides, names: readonly FaultName[] = faultNames): Plan {
  const random = streamOf(seed, "plan");
  const isLate = happens(streamOf(seed, "late"), lateShare);
  const drawnLimits = drawLimits(seed, random);
  const limits = isLate ? { ...drawnLimits, ...drawLateLimits(streamOf(seed, "late limits")) } : drawnLimits;
  const { electionTimeoutMs } = limits;
  const drawn = {
    nodes: pick(random, [1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]),
    clients: random.integer(1, 6),
    faultsMs: electionTimeoutMs * between(random, 5, 22),
    keyCount: random.integer(1, 6),
    delayMs: electionTimeoutMs * pick(random, [0.002, 0.01, 0.03]),
    writeMs: electionTimeoutMs * pick(random, [0, 0.003, 0.02, 0.06]),
    turnMs: electionTimeoutMs * pick(random, [0, 0, 0.005, 0.03]),
    pauseMs: electionTimeoutMs * pick(random, [0.05, 0.15, 0.3]),
    clientTimeoutMs: electionTimeoutMs * pick(random, [1, 4, 10]),
    valueBytesMax: pick(random, [4, 40, 400]),
    readWeight: pick(random, [0.2, 1, 4]),
    leaseShare: pick(streamOf(seed, "leases"), [0, 0, 0.3, 0.8]),
    transactionShare: pick(streamOf(seed, "transactions"), [0, 0, 0.2, 0.5]),
    leasedPutShare: pick(streamOf(seed, "leases of keys"), [0, 0, 0.2, 0.6]),
    recordShare: pick(streamOf(seed, "records"), [0, 0, 0.15, 0.4]),
    historyReaders: pick(streamOf(seed, "historians"), [0, 0, 1, 2]),
    hasQueueReader: happens(streamOf(seed, "queue reader"), 0.6),
  };
  const faults = drawFaults(seed, names, overrides.faults ?? (isLate ? lateFaults : null));
  return {
    ...drawn,
    seed,
    isWhole: false,
    leasesHold: drawn.leaseShare > 0 && happens(streamOf(seed, "clocks"), 0.7),
    ...drawMachines(seed, { wanted: overrides.nodes ?? null, drawn: drawn.nodes, changes: faults.has("members") }),
    clients: overrides.clients ?? drawn.clients,
    keys: drawn.recordShare > 0 ? nestedKeys : ["a", "b", "c", "d", "e", "f"].slice(0, drawn.keyCount),
    faultsMs: overrides.faultsMs ?? drawn.faultsMs,
    powerCutAtWrite: overrides.powerCutAtWrite ?? null,
    faults,
    limits,
    values: drawValues(seed, { ...drawn, faults }),
    datagrams: drawDatagrams(seed, electionTimeoutMs),
  };
}

/** Usually most values are large, a segment holds a few of them, and the cache holds few or none. */
export function drawValues(
  seed: number,
  plan: Pick<Plan, "valueBytesMax" | "writeMs" | "delayMs" | "faults">,
): ValuePlan {
  const random = streamOf(seed, "values");
  const { valueBytesMax: bytes, writeMs, delayMs } = plan;
  const hasChurn = plan.faults.has("churn"); // it needs values on disk
  const tiny = {
    segmentBytes: bytes * pick(random, hasChurn ? [4, 12, 50, 50] : [2, 8, 8, 50]),
    payloadBytesMin: pick(random, [
      1,
      30 + bytes,
      hasChurn ? 100 + 3 * bytes : bytes,
      defaultSegmentLimits.payloadBytesMin,
    ]),
    valueBytesMin: pick(random, [1, 4, bytes / 2]),
  };
  const loadsMax = pick(random, [2, 8, 8]);
  const syncsMax = pick(random, [2, 4]);
  return {
    limits: happens(random, 0.2) && !hasChurn ? defaultSegmentLimits : tiny,
    cacheBytes: bytes * pick(random, [0, 0, 1, 4, hasChurn ? 2 : 1e6]),
    loadMs: pick(random, [0, 0.1, 1, 1]) * (writeMs === 0 ? delayMs : writeMs),
    loadWeight: pick(random, [1, 1, 2 ** 24]),
    files: {
      loadsMax,
      syncsMax,
      descriptorsMax: loadsMax + syncsMax + pick(random, [1, 4]),
      bufferBytesMax: pick(random, [2 * bytes, defaultSegmentFileLimits.bufferBytesMax]),
      bufferedAppendBytesMax: pick(random, [0.75 * bytes, 30 + bytes, defaultSegmentFileLimits.bufferedAppendBytesMax]),
      partialShare: pick(random, [0, 0.2]),
    },
  };
}

/** The maximum number of machines in a run. */
const machinesMax = 7;

/** The numbers of initial and joining machines. A run with membership changes needs room for joiners. */
function drawMachines(
  seed: number,
  { wanted, drawn, changes }: { readonly wanted: number | null; readonly drawn: number; readonly changes: boolean },
): Pick<Plan, "nodes" | "joiners"> {
  if (!changes) return { nodes: wanted ?? drawn, joiners: 0 };
  const random = streamOf(seed, "machines");
  const nodes = wanted ?? pick(random, [1, 2, 3, 3, 3, 4, 5]);
  return { nodes, joiners: nodes < machinesMax ? random.integer(1, machinesMax - nodes) : 0 };
}

/**
 * How often a fault occurs: in a random share of the runs, or in each run whose seed is a multiple of a period. With a
 * period, any range of seeds has its part.
 */
export type Frequency = { readonly share: number } | { readonly period: number };

export function occurs(frequency: Frequency, seed: number, random: Random): boolean {
  return "period" in frequency ? seed % frequency.period === 0 : happens(random, frequency.share);
}

/** The faults that are too important to leave to the mix. */
const frequencies: Partial<Record<FaultName, Frequency>> = {
  members: { share: 0.4 },
  spaces: { share: 0.25 },
  "slow-loads": { share: 0.3 },
  "segment-rot": { share: 0.25 },
  churn: { share: 0.35 },
  strandings: { share: 0.2 },
  epochs: { share: 0.3 },
  "lost-ends": { period: 3 },
  repairs: { period: 4 },
  "accepted-losses": { period: 5 },
  "deposed-leaders": { period: 17 },
  comebacks: { period: 5 },
  deployments: { period: 4 },
  "queue-orders": { period: 6 },
  "entry-rot": { period: 7 },
  "space-rot": { period: 9 },
  "lost-values": { period: 11 },
  "late-returns": { period: 13 },
  "lone-commits": { period: 4 },
};

/** The share of runs whose only faults delay, reorder and repeat frames, so that overtaken messages do arrive. */
const lateShare = 0.15;
const lateFaults: readonly FaultName[] = ["duplicates", "replays", "stragglers", "shuffles"];

/** Frequent snapshots that fit into one message, because many chunks would hardly ever arrive in order. */
function drawLateLimits(random: Random): Partial<NodeLimits> {
  const { appendBytesMax, snapshotSliceBytes, chunkBytesMax } = defaultLimits;
  return {
    snapshotEntries: pick(random, [2, 5, 10, 30]),
    trailingEntries: random.integer(1, 3),
    appendBytesMax,
    snapshotSliceBytes,
    chunkBytesMax,
  };
}

/** Each fault has its own stream, so that its strength does not depend on the other faults. */
function drawFaults(
  seed: number,
  names: readonly FaultName[],
  chosen: readonly FaultName[] | null,
): ReadonlyMap<FaultName, number> {
  const chance = pick(streamOf(seed, "mix"), [0, 0.05, 0.05, 0.1, 0.1, 0.15, 0.25, 0.5]);
  const faults = new Map<FaultName, number>();
  for (const name of names) {
    const random = streamOf(seed, `strength of ${name}`);
    const strength = between(random, 0.05, 1);
    const isDrawn = occurs(frequencies[name] ?? { share: chance }, seed, random);
    if (chosen === null ? isDrawn : chosen.includes(name)) faults.set(name, strength);
  }
  return faults;
}

/** The worst-case ratio of two clock rates under the "drift" fault. */
const clockRatioMax = (1 + driftMax) / (1 - driftMax);

/** The share of runs that use the datagram transport. */
const datagramsShare = 0.2;

/** Datagrams that hold only a few messages or a fragment of one, with timers scaled to the election timeout. */
function drawDatagrams(seed: number, electionTimeoutMs: number): DatagramPlan | null {
  const random = streamOf(seed, "datagrams");
  if (!happens(random, datagramsShare)) return null;
  const times = {
    assemblyMs: 8,
    gapMs: 1.5,
    bulkTtlMs: 4,
    urgentTtlMs: 1.5,
    resendMinMs: 0.1,
    resendMaxMs: 1,
    ackDelayMs: 0.02,
    helloMs: 0.3,
    helloGapMs: 0.02,
    pingMs: 1.5,
    silenceMs: 4.5,
  };
  const scaled = Object.fromEntries(Object.entries(times).map(([name, share]) => [name, share * electionTimeoutMs]));
  return {
    path: {
      mtu: pick(random, [512, 600, 1200]),
      windowBytesMax: pick(random, [8_000, 50_000, 300_000]),
    },
    limits: {
      ...defaultDatagramLimits,
      ...scaled,
      windowBytesMin: pick(random, [4_000, 8_000]),
      urgentBytesMax: 4_000,
    },
  };
}

/** Limits small enough that each of them is reached. */
function drawLimits(seed: number, random: Random): NodeLimits {
  const rounds = streamOf(seed, "rounds");
  const slices = streamOf(seed, "slices");
  const electionTimeoutMs = random.integer(80, 250);
  const chance = pick(random, [0, 0.3, 0.6, 1]);
  const small = (min: number, max: number, fallback: number): number =>
    happens(random, chance) ? random.integer(min, max) : fallback;
  const payloadBytesMax = small(16, 300, defaultLimits.payloadBytesMax);
  return {
    ...defaultLimits,
    electionTimeoutMs,
    leaderlessTimeoutMs: electionTimeoutMs,
    heartbeatMs: electionTimeoutMs / between(random, 3, 8),
    quiesceAfterMs: electionTimeoutMs,
    commitNotificationMs: pick(streamOf(seed, "news"), [0, 0, 2, 5, 20]),
    readRoundMs: pick(rounds, [0, 2, 5, 20]),
    readsDelayedMin: pick(rounds, [1, 2, 8]),
    readDelayMs: pick(rounds, [0, 2, 10]),
    clockRatioMax,
    leaseMsMax: electionTimeoutMs,
    leaseIdleMs: electionTimeoutMs * pick(rounds, [0.2, 2, 100]),
    leaseMarginMs: 1,
    payloadBytesMax,
    snapshotSlotsMax: drawSnapshotSlots(seed),
    ...drawBatching(streamOf(seed, "company")),
    appendBytesMax: small(1, 500, defaultLimits.appendBytesMax),
    inflightMessagesMax: small(1, 4, defaultLimits.inflightMessagesMax),
    inflightBytesMax: small(1, 500, defaultLimits.inflightBytesMax),
    uncommittedBytesMax: payloadBytesMax + small(0, 500, defaultLimits.uncommittedBytesMax),
    tailBytesMax: small(0, 500, defaultLimits.tailBytesMax),
    waitingBytesMax: small(500, 2000, defaultLimits.waitingBytesMax),
    waitingWritesMax: small(1, 50, defaultLimits.waitingWritesMax),
    waitingReadBytesMax: small(100, 2000, defaultLimits.waitingReadBytesMax),
    waitingReadsMax: small(1, 8, defaultLimits.waitingReadsMax),
    applyBytesMax: small(1, 300, defaultLimits.applyBytesMax),
    pageHoldMs: pick(slices, [0, 0, electionTimeoutMs]),
    firstPageHoldMs: pick(slices, [0, 0, electionTimeoutMs]),
    applyKeysMax: pick(slices, [1, 1, 2, 3, defaultLimits.applyKeysMax]),
    responseBytesMax: small(1, 500, defaultLimits.responseBytesMax),
    ...drawSnapshots(streamOf(seed, "snapshots")),
  };
}

/**
 * Usually every batch is sent at once, so that much is in flight. Otherwise small batches wait for more commands, as
 * they do by default.
 */
function drawBatching(random: Random): Pick<NodeLimits, "uncommittedProposalsMax" | "batchBytesMin"> {
  return {
    uncommittedProposalsMax: random.integer(1, 4),
    batchBytesMin: happens(random, 0.3) ? random.integer(50, 1000) : 0,
  };
}

/** A run has few spaces, so they queue only if there is a single slot. */
export function drawSnapshotSlots(seed: number): number {
  return pick(streamOf(seed, "snapshot slots"), [1, 1, 1, defaultLimits.snapshotSlotsMax]);
}

/** Snapshots so frequent, and in such small chunks, that every kind of event occurs during one. */
function drawSnapshots(random: Random): Partial<NodeLimits> {
  const snapshotEntries = pick(random, [2, 5, 10, 30, 100, defaultLimits.snapshotEntries]);
  return {
    snapshotEntries,
    snapshotSizeBytes: pick(random, [100, 1000, 5000, defaultLimits.snapshotSizeBytes]),
    trailingEntries: pick(random, [1, 3, 10, 50]),
    trailingBytes: pick(random, [1, 300, defaultLimits.trailingBytes]),
    // Snapshots keep growing, so the smallest slices at the highest frequency would take millions of turns.
    snapshotSliceBytes: pick(random, [snapshotEntries < 10 ? 300 : 50, 300, defaultLimits.snapshotSliceBytes]),
    chunkBytesMax: pick(random, [50, 100, 300, defaultLimits.chunkBytesMax]),
    inflightChunksMax: random.integer(1, 8),
  };
}
