/** What a node works on: disk, network, clock and chance, real or simulated. */
import type { Logger } from "../lib/logger.ts";
import type { Random } from "../lib/random.ts";
import type { SnapshotStore, Storage } from "../storage/mod.ts";
import type { Transport } from "../transport/mod.ts";
import type { Clock } from "./clock.ts";

export interface ReplicaPorts {
  readonly storage: Storage;
  readonly snapshots: SnapshotStore;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The time of day, in milliseconds since 1970, for the events that this node tells of; without it they have that of the clock. */
  readonly timeOfDay?: () => number;
}
