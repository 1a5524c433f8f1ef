/** `proa/raft`: replicates an application's own state machine. See docs/guides/state_machines.md. */
export { type ErrorCode, ProaError } from "./lib/errors.ts";
export { jsonLogger, lineLogger, type Logger } from "./lib/logger.ts";
export {
  type ApplyContext,
  type Codec,
  type Leadership,
  messagePack,
  type NotAppliedReason,
  type Outcome,
  type ProposeOptions,
  type ReadOptions,
  RejectedError,
  type StateMachine,
} from "./raft_app/mod.ts";
export { startReplica } from "./server/replica/start_replica.ts";
export type { AdminOptions, Members, Replica, ReplicaOptions } from "./server/replica/types.ts";
