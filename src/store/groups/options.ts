/** The limits of a node: those of the driver and those of the store, each with its unit and its reason. */
import { defaultReplicaLimits, type ReplicaLimits } from "../../driver/mod.ts";

export interface NodeLimits extends ReplicaLimits {
  /** The largest response to one read request, which may hold many queries. At least one page of a range. Bytes. */
  readonly responseBytesMax: number;
  /** How long the revision of a paged listing is protected from compaction after each page. Milliseconds. */
  readonly pageHoldMs: number;
  /** How long a new leader postpones compaction, since it does not know which listings are open. Milliseconds. */
  readonly firstPageHoldMs: number;
  /**
   * How many keys the entries of one turn may touch without delaying heartbeats, and likewise its reads. Other work is
   * converted to keys (src/store/work.ts). The groups of a turn share this budget.
   */
  readonly applyKeysMax: number;
  /** Whether this node, as leader, compacts the history according to the cluster settings. Default: true. */
  readonly autoCompaction?: boolean;
}

export const defaultLimits: NodeLimits = {
  ...defaultReplicaLimits,
  responseBytesMax: 64 * 1024 * 1024,
  pageHoldMs: 120_000,
  firstPageHoldMs: 15_000,
  applyKeysMax: 16_384,
};

/** Lower limits for machines with little memory. They do not reject any otherwise valid request. */
export const smallMemoryLimits: Partial<NodeLimits> = {
  inflightBytesMax: 4 * 1024 * 1024,
  uncommittedBytesMax: 4 * 1024 * 1024,
  waitingBytesMax: 8 * 1024 * 1024,
};
