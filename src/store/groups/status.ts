/** The status of a node of the store, as `GET /v1/status` returns it. Field names are a contract. */
import { replicaStatus, type ReplicaStatus, type StatusSources } from "../../driver/mod.ts";
import { supportedLevel } from "../../wire/mod.ts";
import type { NodeConfig } from "./config.ts";
import type { StoreMachine } from "./store_machine.ts";
import type { Json } from "../../api/types.ts";

/** `health` and `scrub` cover all spaces, so the node computes them only for the status of `default`. */
export interface NodeStatus extends ReplicaStatus, Pick<Json<"status">, "health" | "scrub" | "level" | "etcd"> {
  readonly key_count: number;
  readonly state_hash: string;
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
    level: { known: options.knownLevel ?? supportedLevel, agreed: store.level },
    etcd: options.etcd ?? null,
  };
}
