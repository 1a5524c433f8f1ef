export * from "./storage.ts";
export { AcknowledgementFile, acknowledgementFile, notesIn } from "./acknowledgement_file.ts";
export type { Acknowledgement, AcknowledgementStore } from "./acknowledgements.ts";
export * from "./forgetting.ts";
export { NotedLog } from "./noted_log.ts";
export { BackupEncoder, BackupFile, type MissingSpace } from "./backup_file.ts";
export {
  checkNewDirectory,
  openDataDirectory,
  readIdentityOrExplain,
  checkOwner,
  missingStoreError,
  type DataDirectory,
} from "./data_directory.ts";
export {
  directoryInUse,
  lockDirectory,
  lockFile,
  lockUsedDirectory,
  tryLockDirectory,
  type DirectoryLocation,
  type DirectoryLock,
  reservedNameError,
  whileHolding,
} from "./directory_lock.ts";
export * from "./identity.ts";
export { inspectDirectory, inspectWithoutLog, type InspectedEntry, type StoredLog } from "./inspection.ts";
export { checkDirectory, type LogReport } from "./log_check.ts";
export { MemoryAcknowledgements } from "./memory_acknowledgements.ts";
export { type DurableGroup, type MemoryContents, MemoryStorage } from "./memory.ts";
export { checkLog } from "./log_reading.ts";
export * from "./files.ts";
export { type FolderOperation, MemoryFolder } from "./memory_folder.ts";
export { DiscardedSegments, OfflineSegments } from "./offline_segments.ts";
export { MemorySnapshots } from "./memory_snapshots.ts";
export { checkWal, pageSizes } from "./sqlite_database.ts";
export { GroupCommitStorage } from "./group_commit.ts";
export { unusedPath, replaceDirectory, resumeReplacement } from "./replaced_directory.ts";
export {
  createRestoredDirectory,
  restoreDirectory,
  type RestoredGroup,
  type RestoreOptions,
  restoredLogOf,
  writeRestoredSnapshot,
} from "./restored_directory.ts";
export * from "./saved_snapshot.ts";
export { systemFolder } from "./segment_folder.ts";
export {
  defaultSegmentFileLimits,
  type SegmentFileLimits,
  SegmentFiles,
  segmentDescriptorsMax,
  segmentsDirectory,
} from "./segment_files.ts";
export type { ComparedBlocks, RepairableLog } from "./repairable_log.ts";
export type { LogRepairs, VerifiedEntries } from "./log_repairs.ts";
export { payloadRangeOf } from "./payload_reference.ts";
export { SegmentedLog } from "./segmented_log.ts";
export {
  defaultSegmentLimits,
  type ReadSource,
  type SegmentDisk,
  type SegmentLimits,
  segmentName,
  type SegmentPosition,
  type SegmentRange,
  type Segments,
  SegmentStore,
} from "./segments.ts";
export { openSnapshotFiles, snapshotDescriptorsMax, snapshotsDirectory, storedSnapshots } from "./snapshot_files.ts";
export * from "./snapshots.ts";

export { dataFolders, DiskSpace, type Volume } from "./disk_space.ts";
export { type Quarantine, readQuarantine, writeQuarantine } from "./quarantine.ts";
export { ReplicaRepair } from "./replica_repair.ts";
export type { KeptLog } from "./former_log.ts";
export { lostIdentity } from "./identity_copy.ts";
export * from "./data_files.ts";
export * from "./etcd_directory.ts";
export * from "./state_files.ts";
export * from "./codec_record.ts";
export * from "./incomplete_recovery.ts";
export * from "./permissions.ts";
export { HeldDirectory } from "./held_directory.ts";
export type { VerifiedLog } from "./sqlite_entries.ts";
export * from "./start_check.ts";
export { readFileUncached, type TrialRead, unprovenReadsIn } from "./uncached_reads.ts";
