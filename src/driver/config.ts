/** A node's startup settings. Its dependencies are in `ports.ts`. */
import type { DirectoryNumber, Membership, NodeId, Server } from "../raft/mod.ts";
import type { ReplicaLimits } from "./limits.ts";

export interface ReplicaConfig {
  readonly id: NodeId;
  readonly cluster: string;
  /** 32 hexadecimal digits. */
  readonly clusterId: string;
  /** The number of the data directory that holds this node's votes and log (rule P13). */
  readonly directoryNumber: DirectoryNumber;
  readonly version: string;
  readonly pid: number;
  /** Node addresses given by the operator. They override the addresses in the log. */
  readonly servers: readonly Server[];
  /** The first configuration, if the store is new. */
  readonly bootstrap: Membership;
  readonly limits: ReplicaLimits;
  readonly transportKind: string;
  /** A fingerprint of the cluster key that does not reveal it; null if there is no key. */
  readonly clusterKey: string | null;
  /**
   * Whether the replicate port accepts unauthenticated peers from other hosts, which would bypass user authentication.
   */
  readonly acceptsUnauthenticatedPeers?: () => boolean;
  /** The other members, including those that the log has lost; null while the node searches for them. */
  readonly knownPeers?: () => readonly Server[] | null;
}
