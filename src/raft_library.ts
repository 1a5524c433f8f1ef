/** `proa/raft`: replicates an application's own state machine. See docs/guides/state_machines.md. */
export { type ErrorCode, ProaError } from "./lib/errors.ts";
export { jsonLogger, lineLogger, type Logger } from "./lib/logger.ts";
export {
  type AppliedCommand,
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
export { recoverReplica, restoreReplica } from "./recovery/replica_directory.ts";
export { startReplica } from "./server/replica/start_replica.ts";
export type {
  AdminOptions,
  Members,
  RecoveredReplica,
  RecoverOptions,
  Replica,
  ReplicaOptions,
  RestoreOptions,
} from "./server/replica/types.ts";
