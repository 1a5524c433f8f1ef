/** The settings that a node of the store starts with. */
import type { ReplicaConfig } from "../replica/mod.ts";
import type { NodeLimits } from "./options.ts";

export interface NodeConfig extends ReplicaConfig {
  /** Where it serves the API of etcd, as `host:port`; null or left out: nowhere. */
  readonly etcd?: string | null;
  readonly limits: NodeLimits;
}
