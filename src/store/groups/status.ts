/** The status of a node of the store, as `GET /v1/status` returns it. Field names are a contract. */
import { replicaStatus, type ReplicaStatus, type StatusSources } from "../../driver/mod.ts";
import { supportedLevel } from "../../wire/mod.ts";
import type { NodeConfig } from "./config.ts";
import type { StoreMachine } from "./store_machine.ts";
import type { HealthStatus } from "../../lib/alarms.ts";

export interface NodeStatus extends ReplicaStatus {
  /** Covers all spaces, so the node computes it only for the status of `default`. */
  readonly health?: HealthStatus;
  readonly key_count: number;
  readonly state_hash: string;
  /** The feature level that this build supports, and the level that the cluster uses. See src/wire/level.ts. */
  readonly level: { readonly known: number; readonly agreed: number };
  /** The address of the etcd API, as `host:port`; null if it is disabled. */
  readonly etcd: string | null;
}

/** Adds the store's fields to the driver's status. */
export function nodeStatus(
  node: StatusSources & { readonly options: NodeConfig; readonly machine: StoreMachine },
): NodeStatus {
  const { options } = node;
  const { store } = node.machine;
  return {
    ...replicaStatus(node),
    key_count: store.keyCount,
    state_hash: store.stateHash(),
    level: { known: supportedLevel, agreed: store.level },
    etcd: options.etcd ?? null,
  };
}
