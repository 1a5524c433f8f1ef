/**
 * The store that entries are applied to, file by file:
 *
 *     store.ts            applies entries and answers queries; state_machine.ts is the interface that nodes see of it
 *     application.ts      the commands of one entry, one after another; work.ts: heavy ones in slices
 *     commands.ts         what puts, deletes and the others do; range_delete.ts, txn.ts, lease_commands.ts: the longer ones
 *     queries.ts          gets and the versions of a key; range_page.ts: listings; changes.ts: watches; lease_queries.ts
 *     long_read.ts        listings that pass over many keys, found in several steps
 *     range_cursor.ts     ranges of any size, read in place
 *     store_before.ts     what queries see while an entry is applied in slices; keys_before.ts: its keys
 *
 *     store_state.ts      all that is remembered, in parts:
 *     key_space.ts          keys with their versions, of which history.ts keeps the changes in order
 *     leases.ts             leases with the keys attached to them
 *     sessions.ts           answers to requests with an id
 *     spaces.ts             the directory of spaces
 *     records.ts            cluster records
 *     state_hash.ts       a hash over all of it, by which nodes are compared
 *
 *     memory/             how keys, versions and values lie in memory, with the layout on one page
 *     views/              keys and history as they were, while an image is written
 *     images/             the whole state as bytes, for snapshots
 */
export type { ImportedLease, ImportedVersion } from "./imported_state.ts";
export type { LeaseClock } from "./lease_queries.ts";
export type { LeaseListener, LeaseTime } from "./leases.ts";
export type { LongRead } from "./long_read.ts";
export type { CursorRange, RangeCursor } from "./range_cursor.ts";
export { type ClusterRecord, Records, recordsBytesMax } from "./records.ts";
export { Spaces, spacesMax } from "./spaces.ts";
export type * from "./state_machine.ts";
export * from "./store.ts";
