/** A node's dependencies, real or simulated: disk, network, clock and randomness. */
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
  /** Wall time for event timestamps, in milliseconds since 1970. Defaults to the monotonic clock. */
  readonly timeOfDay?: () => number;
}
