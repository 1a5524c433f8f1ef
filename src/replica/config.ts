/** The settings that a node starts with, besides its ports. */
import type { DirectoryNumber, Membership, NodeId, Server } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";

export interface ReplicaConfig {
  readonly id: NodeId;
  readonly cluster: string;
  /** 32 hexadecimal digits. */
  readonly clusterId: string;
  /** That of the data directory in which this node keeps what it promises (rule P13). */
  readonly directoryNumber: DirectoryNumber;
  readonly version: string;
  readonly pid: number;
  /** Where nodes listen, as far as the operator said so: counts more than what the log says. */
  readonly servers: readonly Server[];
  /** The first configuration, if the store is new. */
  readonly bootstrap: Membership;
  readonly limits: ReplicaLimits;
  readonly transportKind: string;
  /** Distinguishes the key of the cluster from others without revealing it; null where there is none. */
  readonly clusterKey: string | null;
  /** Whether anybody who reaches the replicate port from another machine is believed: users would protect nothing. */
  readonly acceptsStrangers?: () => boolean;
}
