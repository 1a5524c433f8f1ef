/**
 * The driver: connects the Raft core and any state machine to disk, network and clock. It works in turns. Each turn
 * receives messages, advances time, proposes commands and carries out the core's output.
 *
 * | topic | file |
 * |---|---|
 * | the state machine interface | `state_machine.ts` |
 * | dependencies and settings | `ports.ts`, `clock.ts`, `config.ts`, `limits.ts` |
 * | the event loop, with one disk write for all groups | `turns.ts`, `hosted_group.ts` |
 * | one group and its requests | `group.ts`, `requests.ts`, `outcomes.ts`, `rejections.ts` |
 * | writes | `writes.ts`, `admission.ts`, `batcher.ts`, `waiters.ts`, `forwarded_writes.ts`, `applier.ts` |
 * | reads | `reads.ts`, `read_queue.ts` |
 * | membership and leadership transfer | `membership_changes.ts`, `membership.ts`, `voter_check.ts`, `transfers.ts` |
 * | snapshots | `snapshotter.ts`, `snapshot_readers.ts`, `snapshot_slots.ts`, `rescue_snapshot.ts` |
 * | log retention | `trailing_log.ts`, `log_sampler.ts` |
 * | replicas that are starting, are corrupt, or may have forgotten entries | `catch_up.ts`, `repair.ts`, `refill.ts` |
 * | monitoring | `status.ts`, `group_metrics.ts` |
 */
export type { CatchUpState } from "./catch_up.ts";
export type { Clock } from "./clock.ts";
export type { ReplicaConfig } from "./config.ts";
export type { ForwardedWrites } from "./forwarded_writes.ts";
export { Group } from "./group.ts";
export { type GroupMetrics, type PeerLoad, peerLoads } from "./group_metrics.ts";
export { HostedGroup } from "./hosted_group.ts";
export { assertLimits, defaultReplicaLimits, type ReplicaLimits } from "./limits.ts";
export type * from "./state_machine.ts";
export { AddressBook, type MembershipOutcome, type MembershipRequest, targetOf } from "./membership.ts";
export type * from "./outcomes.ts";
export type { ReplicaPorts } from "./ports.ts";
export type { ReadRequest } from "./read_queue.ts";
export type * from "./requests.ts";
export { SnapshotSlots } from "./snapshot_slots.ts";
export { type ReplicaStatus, replicaStatus, type StatusSources } from "./status.ts";
export { DirectoryRejectedError, Turns } from "./turns.ts";
export { VoterCheck } from "./voter_check.ts";
export type { MembershipChangeOptions } from "./membership_changes.ts";
export { refillWaitOf } from "./refill.ts";
