/** The fault interface. A fault starts with the run, strikes at random, and undoes its effects when the faults end. */
import type { Random } from "../../lib/random.ts";
import type { Millis } from "../../raft/mod.ts";
import type { Cluster } from "../world/cluster.ts";
import type { FaultName } from "../run/plan.ts";

/** Starts a fault, which continues until the run ends all faults. */
export type Fault<World = Cluster> = (context: FaultContext<World>) => void;

/** The faults of one kind. */
export type Faults<World = Cluster> = Partial<Record<FaultName, Fault<World>>>;

/** The context passed to a fault. */
export interface FaultContext<World = Cluster> {
  readonly cluster: World;
  readonly name: string;
  /** The fault's own random stream, unaffected by other faults. */
  readonly random: Random;
  /** Above 0, at most 1. */
  readonly strength: number;
  /** The election timeout, which is the time scale of all faults. */
  readonly timeoutMs: Millis;
  /** The mean interval between strikes of this fault, given its strength. */
  readonly intervalMs: Millis;
  /** Calls `inject` repeatedly until the faults end. */
  readonly repeat: (meanMs: Millis, inject: () => void) => void;
  /** Schedules an action, which is skipped if the faults have ended. */
  readonly after: (delayMs: Millis, action: () => void) => void;
  /** Schedules `undo`, which runs early if the faults end first. */
  readonly undoAfter: (delayMs: Millis, undo: () => void) => void;
}
