/**
 * The key-value store (`src/store`) on the driver (`src/driver`).
 *
 * | topic | file |
 * |---|---|
 * | the node and its settings | `node.ts`, `ports.ts`, `config.ts`, `options.ts` |
 * | the interface for the service layer | `service.ts`, `status.ts` |
 * | the store as the driver's state machine | `store_machine.ts` |
 * | compaction, eviction and lease expiry | `compactor.ts`, `response_evictor.ts`, `lease_expiry.ts` |
 * | one group per space | `hosted_groups.ts`, `leader_balancer.ts`, `space_reconciler.ts`, `node_heartbeats.ts` |
 */
export type { LeaseIndex, RangeCursor, TypeIndex } from "../mod.ts";
export type {
  Clock,
  Consistency,
  MembershipOutcome,
  MembershipRequest,
  ReadOutcome,
  ReadRoom,
  Rejection,
  RejectionReason,
  ReplicaStatus,
  TransferOutcome,
  WriteCheck,
  WriteOutcome,
} from "../../driver/mod.ts";
export type { Retention } from "./compactor.ts";
export type { NodeConfig } from "./config.ts";
export type { HealthNotes, NodeHealth, Room, WorkInFlight } from "./health.ts";
export {
  defaultScrubTimes,
  type ScrubPass,
  type ScrubRecord,
  type ScrubSchedule,
  type SmallFileCounts,
} from "./scrub_schedule.ts";
export { Node } from "./node.ts";
export { defaultLimits, type NodeLimits, smallMemoryLimits } from "./options.ts";
export type { NodePorts } from "./ports.ts";
export type { GuardedOutcome } from "./removals.ts";
export type { GroupView, NodeMetrics, NodeService, OpenImage } from "./service.ts";
export type { SpaceVoters } from "./space_reconciler.ts";
export { sparesChange, sparesIn } from "./spares_record.ts";
export type { NodeStatus } from "./status.ts";
export type { PolicyFloor } from "./store_machine.ts";
export {
  countReadable,
  firstReadable,
  firstReadOnly,
  firstUnwritable,
  hasHiddenKey,
  isAttached,
  issuedRecordPrefix,
  mayRenew,
  mayScan,
  removalOf,
  removedUserPrefix,
  revocationEndOf,
  revokedRecordPrefix,
} from "../mod.ts";
export { targetOf } from "../../driver/mod.ts";
