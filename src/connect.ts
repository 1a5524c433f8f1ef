/** `proa/client`: the client library without any server code, suitable for bundling. Runs on Bun, Deno and Node.js. */
import process from "node:process";
import { Client } from "./client/client.ts";
import type { ConnectOptions } from "./client/calls.ts";
import { type EnvironmentOptions, optionsFromEnvironment } from "./client/environment.ts";
import { isSpaceInherited } from "./client/inherited_space.ts";
import { demoServices } from "./demo/demo_services.ts";
import { demoDirectory, demoTlsPaths } from "./demo/paths.ts";
import { systemPlatform } from "./runtime/platform.ts";

export type {
  CallOptions,
  Condition,
  ConditionFailed,
  ConnectOptions,
  DeleteResult,
  LeaseOptions,
  HistoryOptions,
  RangeHistoryOptions,
  RangeOptions,
  ReadOptions,
  MessageOptions,
  RepeatOptions,
  SizeOptions,
  TlsFiles,
  WatchOptions,
  WatchSelection,
  WriteResult,
} from "./client/calls.ts";
export type { Admin, MemberChangeOptions, MemberReference, SpaceRemovalOptions, SpaceVoters } from "./client/admin.ts";
export type { Conflict } from "./client/apply/conflicts.ts";
export type { ApplyConflict, ApplyOptions, ApplyResult, HotfixOptions } from "./client/apply/from_object.ts";
export type { Deployment, RollbackOptions, RollbackResult } from "./client/apply/deployment_calls.ts";
export type { DeploymentStatus } from "./client/keys/deployments.ts";
export type { UndoOptions } from "./client/apply/undo.ts";
export type { Json as ApiJson } from "./api/types.ts";
export type { NodeReport } from "./api/node_status.ts";
export type { Client } from "./client/client.ts";
export type { Credentials } from "./client/credentials.ts";
export type { DeleteOptions, PutOptions } from "./client/keys/key_store.ts";
export { KeyValue, type Bytes, type KeyStamps } from "./client/keys/key_value.ts";
export type { Consistency } from "./client/operation.ts";
export type { HistoryRevision, RangeHistoryPage } from "./client/keys/history.ts";
export type { HistoryPage, KeyVersion, RangePage } from "./client/keys/operations.ts";
export type {
  ClientLeases,
  GrantOptions,
  KeepAliveCallOptions,
  KeptLease,
  Lease,
  LeasePage,
  LeasesPage,
} from "./client/leases/leases.ts";
export type { Lock, LockOptions } from "./client/leases/lock.ts";
export type { LockEntry, LockOwner, LockState } from "./client/leases/lock_entries.ts";
export type { LocksOptions } from "./client/leases/lock_listing.ts";
export type { RegisterOptions, Registration } from "./client/leases/registration.ts";
export type { OncePerJob, OncePerOptions, OncePerResult } from "./client/once_per.ts";
export { NotAppliedError, UnknownOutcomeError } from "./client/outcomes.ts";
export type { PrefixOptions, Selection } from "./client/keys/selection.ts";
export type { Txn, TxnComparison, TxnCondition, TxnOutcome, TxnStep, TxnStepResult } from "./client/keys/txn.ts";
export type { WatchedRevision, WatchEvent } from "./client/watch/watch.ts";
export type { MirroredState } from "./client/watch/mirror.ts";
export type { WaitCondition, WaitResult } from "./client/watch/wait_for.ts";
export type { EnvironmentOptions } from "./client/environment.ts";
export type { Election, Leader } from "./client/leases/election.ts";
export { ValidationError, type Schema, type SchemaIssue, type SchemaResult } from "./client/views/codec.ts";
export type { FollowObjectOptions, ObjectView } from "./client/views/object_view.ts";
export type { Entry, FollowOptions, Update, Values, View } from "./client/views/view.ts";
export type { CompareRelation, GrantedLease } from "./wire/mod.ts";
export {
  ProaError,
  type Applied,
  type Attempt,
  type AttemptCause,
  type ErrorCode,
  type ErrorReason,
  type HintPart,
  type Permission,
  type SuggestedCommand,
} from "./lib/errors.ts";

/**
 * Creates a client for the cluster at `endpoints`. The client connects on its first call, so this succeeds even if the
 * cluster is down. Call {@link Client.close} when done, or declare the client with `using`.
 */
export function connect(options: ConnectOptions = {}): Client {
  return new Client(options, systemPlatform);
}

/**
 * Connects to the cluster that the `proa` command would use. The order of precedence is `options`, the PROA_ variables,
 * the connection file in PROA_CONNECTION or the saved context, a node on the default ports, and a running demo.
 */
export function connectFromEnv({ env = process.env, ...given }: EnvironmentOptions = {}): Client {
  const options = { ...optionsFromEnvironment(given, env), [isSpaceInherited]: given.space === undefined };
  const demo = options.endpoints === undefined ? demoServices(env) : null;
  if (demo === null) return connect(options);
  const cert = demo.isSecure ? demoTlsPaths(demoDirectory(env) ?? "").cert : null;
  return connect({ ...(cert !== null && { tls: { cert } }), ...options, endpoints: demo.endpoints });
}
