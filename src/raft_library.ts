/** `proa/raft`: replicates an application's own state machine. See docs/guides/state_machines.md. */
export type { Json as ApiJson } from "./api/types.ts";
export type { TlsFiles } from "./client/calls.ts";
export type { ReplicaStatus } from "./driver/mod.ts";
export {
  type Applied,
  type Attempt,
  type AttemptCause,
  type ErrorCode,
  type ErrorReason,
  type HintPart,
  type Permission,
  ProaError,
  type SuggestedCommand,
} from "./lib/errors.ts";
export { jsonLogger, lineLogger, type LogFields, type Logger, type LogLevel } from "./lib/logger.ts";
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
  type StateListeners,
  type StateMachine,
} from "./raft_app/mod.ts";
export { recoverReplica, restoreReplica } from "./recovery/replica_directory.ts";
export type { BaseNodeOptions } from "./server/node_options.ts";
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
export type { TransportCounters } from "./transport/mod.ts";
