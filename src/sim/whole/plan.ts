/** Draws the plan of a seed for whole nodes. Times are near the defaults, because the service has timeouts of its own. */
import { type FaultName, type Plan, type PlanOverrides, wholeFaultNames } from "../run/plan.ts";
import { streamOf, pick, happens, between, sample } from "../run/random_draws.ts";
import { defaultLimits } from "../../store/groups/mod.ts";
import { drawPlan, drawSnapshotSlots, drawValues, type Frequency, occurs } from "../run/swarm.ts";

/** The smallest memory budget of a node in any run. */
export const workBytesMin = 2048;

const rotationSeeds = 3;
/** This many consecutive seeds make every write of the library. Some writes need the CA of the fault `rotations`. */
export const everyWriteSeeds = 10 * rotationSeeds;

export function makesEveryWrite({ seed }: Plan): boolean {
  return seed % everyWriteSeeds === 0;
}

/** The faults that are too important to leave to the mix. */
const frequencies: Partial<Record<FaultName, Frequency>> = {
  rules: { share: 0.6 },
  spaces: { share: 0.35 },
  members: { share: 0.2 },
  restores: { share: 0.1 },
  epochs: { share: 0.3 },
  blackouts: { share: 0.15 },
  lags: { share: 0.2 },
  "slow-loads": { share: 0.2 },
  "segment-rot": { share: 0.2 },
  churn: { share: 0.4 },
  rotations: { period: rotationSeeds },
  renewals: { period: 8 },
  spares: { period: 7 },
  levels: { period: 7 },
  strandings: { period: 5 },
  "old-copies": { period: 4 },
  removals: { period: 9 },
};

export function drawWholePlan(seed: number, overrides: PlanOverrides): Plan {
  const random = streamOf(seed, "whole plan");
  const chance = pick(random, [0, 0.05, 0.05, 0.1, 0.1, 0.15, 0.25]);
  const drawn = wholeFaultNames.filter((name) => occurs(frequencies[name] ?? { share: chance }, seed, random));
  // Requests have the most paths where a node does not host their space.
  if (drawn.includes("spaces") && chance > 0) drawn.push("disconnects");
  const nodes = pick(random, [1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
  const electionTimeoutMs = pick(random, [300, 400, 400, 500, defaultLimits.electionTimeoutMs]);
  const faultsMs = electionTimeoutMs * between(random, 3, 9);

  const plan = drawPlan(seed, { nodes, faultsMs, faults: drawn, ...overrides }, wholeFaultNames);
  const snapshotEntries = pick(
    random,
    plan.faults.has("slow-links")
      ? [10, 30]
      : plan.faults.has("blackouts")
        ? [3, 5, 30]
        : [5, 10, 30, 60, defaultLimits.snapshotEntries],
  );
  const times = { delayMs: pick(random, [0.3, 2, 8]), writeMs: pick(random, [0, 1, 8]) };
  return {
    ...plan,
    isWhole: true,
    joiners: Math.min(plan.joiners, 2),
    datagrams: null,
    ...times,
    values: drawValues(seed, { ...plan, ...times }),
    turnMs: pick(random, [0, 0, 2]),
    pauseMs: plan.clients * pick(random, [25, 50, 120]),
    limits: {
      ...defaultLimits,
      electionTimeoutMs,
      heartbeatMs: electionTimeoutMs / 3.2,
      snapshotEntries,
      snapshotSizeBytes: pick(streamOf(seed, "snapshot size"), [3000, defaultLimits.snapshotSizeBytes]),
      trailingEntries: Math.ceil(snapshotEntries / 10),
      applyBytesMax: plan.faults.has("slow-replays") ? 20 : defaultLimits.applyBytesMax,
      applyKeysMax: pick(random, [2, defaultLimits.applyKeysMax, defaultLimits.applyKeysMax]),
      chunkBytesMax: 2000,
      inflightChunksMax: 4,
      snapshotSlotsMax: drawSnapshotSlots(seed),
    },
  };
}

/** What the clients of one run have in common. */
export class Mix {
  /** Whether some keys and values are not UTF-8. */
  readonly isBinary: boolean;
  readonly keys: readonly string[];
  /** Whether the clients race with few kinds of calls, in dense bursts. */
  readonly isContended: boolean;
  readonly leaseShare: number;
  /** The leases that generated calls have granted, as space and id. The leases of locks are left alone. */
  readonly leases: { readonly space: string; readonly id: number }[] = [];
  /** Makes values and names unique. */
  count = 0;

  constructor({ seed, faults }: Plan) {
    const random = streamOf(seed, "mix of calls");
    this.isContended = happens(random, 0.15);
    this.isBinary = happens(random, 0.3);
    const keys = [
      "k",
      "k/",
      "k/a",
      "k/a\0",
      "k/a/b",
      "k/b +%2F",
      "k/c",
      "k/\xc3\xa9",
      "k0",
      ...(this.isBinary ? ["k/\xff"] : []),
    ];
    // With users, a lease should often have a key outside the prefix. A run without faults makes every write, and so needs
    // a key that is not deployed and can take a lease.
    const outside = faults.size === 0 || (faults.has("rules") && happens(random, 0.3)) ? ["k0"] : [];
    this.keys = [
      ...new Set([
        "k/ab",
        ...outside,
        ...sample(random, keys, pick(random, this.isContended ? [0, 0, 2] : [1, 2, 3, 5, 9])),
      ]),
    ];
    this.leaseShare = pick(random, [0.1, 0.3, 0.7]);
  }
}
