/**
 * The store that entries are applied to. These are its main files:
 *
 *     store.ts            applies entries and serves queries; state_machine.ts is its interface
 *     entry_applier.ts    the commands of one entry, in order; work.ts: slicing of expensive commands
 *     commands.ts         the semantics of each command, with range_delete.ts, txn.ts and lease_commands.ts
 *     query_executor.ts   the queries of one request, in order
 *     queries.ts          gets and key history; range_page.ts: listings; changes.ts: watches; lease_queries.ts
 *     range_history.ts    the changes of a range, from the newest revision to the oldest
 *     queue_queries.ts    keys in the order of their creation, for locks; creation_search.ts finds them
 *     creation_order.ts   the order of one range; order_cache.ts limits the memory of all orders
 *     long_read.ts        requests that take several slices
 *     value_prefetch.ts   the values on disk that commands will read
 *     store_files.ts      checkpoints and segments; reclaimer.ts frees the space of dropped values
 *     corrupt_values.ts   checks all values on disk, for an offline rescue
 *     range_cursor.ts     ranges of any size, read in place
 *     growth.ts           the growth that a quota counts; scan_cost.ts and result_size.ts estimate work and responses
 *     prior_store.ts      what queries see while an entry is applied in slices; prior_keys.ts: its keys
 *
 *     store_state.ts      the replicated state, which consists of:
 *     key_space.ts          keys with their versions; history.ts keeps the changes in order
 *     revision_times.ts     the times of revisions
 *     key_types.ts          the types that applies have recorded
 *     past/                 the deployments of prefixes, which outlast compaction; past_keys.ts reads them
 *     leases.ts             leases with the keys attached to them
 *     sessions.ts           responses to requests with an id
 *     spaces.ts             the directory of spaces
 *     seal.ts               the end of a space that is being removed
 *     space_grants.ts       the end of the permissions in a space
 *     records.ts            cluster records
 *     removed_users.ts      the end of the certificates of a user
 *     ../auth/rules.ts      the access policy
 *     state_hash.ts       a hash over all of it, used to compare nodes
 *
 *     memory/             the memory layout of keys, versions and values
 *     views/              point-in-time views of keys and history, for writing images
 *     images/             the whole state as bytes, for snapshots
 *     groups/             the store on the driver, which is a higher layer
 */
export type { CorruptValue } from "./corrupt_values.ts";
export type { ImportedLease, ImportedVersion } from "./imported_state.ts";
export type { LeaseClock } from "./lease_queries.ts";
export type { LeaseIndex, LeaseListener, LeaseTime } from "./leases.ts";
export type { TypeIndex } from "./type_index.ts";
export type { LongRead } from "./long_read.ts";
export { ValueCache, type ValueLoad, type ValueStorage } from "./memory/mod.ts";
export { OrderCache } from "./order_cache.ts";
export type { CursorRange, RangeCursor } from "./range_cursor.ts";
export { Records } from "./records.ts";
export {
  issuedRecordPrefix,
  removalOf,
  removedUserPrefix,
  revocationEndOf,
  revokedRecordPrefix,
} from "./removed_users.ts";
export { sealIn, unsealing } from "./seal.ts";
export { Spaces, spacesMax } from "./spaces.ts";
export type * from "./state_machine.ts";
export * from "./store.ts";
export { WorkBudget } from "./work.ts";
export { responseBytesOf } from "./result_size.ts";
export { bytesReadBy } from "./value_prefetch.ts";
export { mayScan } from "./scan_cost.ts";
export {
  countReadable,
  firstReadable,
  firstReadOnly,
  firstUnwritable,
  hasHiddenKey,
  isAttached,
  mayRenew,
} from "./lease_permissions.ts";
export { imageHeader, imageHeaderBytes } from "./images/mod.ts";
export { referencesIn } from "./images/mod.ts";
export type { Extent, LargeValues, StoredValue, ValueRepairs } from "./memory/mod.ts";
export type { Growth } from "./growth.ts";
