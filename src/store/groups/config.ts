/** The settings that a node of the store starts with. */
import type { ReplicaConfig } from "../../driver/mod.ts";
import type { NodeLimits } from "./options.ts";

export interface NodeConfig extends ReplicaConfig {
  /** The address of the etcd API, as `host:port`. Null or omitted disables the API. */
  readonly etcd?: string | null;
  /** The highest feature level that the node reports. The simulator lowers it to simulate a rolling upgrade. */
  readonly knownLevel?: number;
  readonly limits: NodeLimits;
}
