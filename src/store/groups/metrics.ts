/** The counters and timings of one group, for `GET /metrics`. For the node's state, see status.ts. */
import type { KeyValueStore, StoreMemory } from "../mod.ts";
import type { DurationHistogram } from "../../lib/duration_histogram.ts";
import type { NodeId, RaftState } from "../../raft/mod.ts";
import type { Transport } from "../../transport/mod.ts";
import { type GroupMetrics, type PeerLoad, peerLoads } from "../../driver/mod.ts";

export interface NodeMetrics {
  readonly counted: Pick<GroupMetrics, "leaderChanges" | "failedWrites" | "reads" | "commits" | "applies">;
  /** How long the disk took to sync each transaction, for all groups. */
  readonly syncs: DurationHistogram;
  readonly load: GroupLoad;
  /** Bytes. */
  readonly memory: StoreMemory & { readonly log: number };
  readonly changeCounts: KeyValueStore["changeCounts"];
  readonly isReceivingSnapshot: boolean;
  /** For each other node. */
  readonly peers: readonly PeerLoad[];
}

/** The load and memory use of a group. */
export interface GroupLoad {
  /** Commands of clients that wait to be committed and applied. */
  readonly pendingWrites: number;
  readonly leases: number;
}

/** Collects the metrics without side effects. */
export function nodeMetrics(node: {
  readonly counted: GroupMetrics;
  readonly syncs: DurationHistogram;
  readonly load: GroupLoad;
  readonly machine: KeyValueStore;
  readonly raft: Readonly<RaftState>;
  readonly peers: readonly NodeId[];
  readonly transport: Transport;
}): NodeMetrics {
  const { counted, syncs, load, machine, raft, peers, transport } = node;
  return {
    counted,
    syncs,
    load,
    memory: { ...machine.memory, log: raft.log.memoryBytes },
    changeCounts: machine.changeCounts,
    isReceivingSnapshot: raft.role.kind === "follower" && raft.role.receiving !== null,
    peers: peerLoads(peers, raft, transport),
  };
}
