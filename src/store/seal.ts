/**
 * The seal that precedes the removal of a space (rule G6). A sealed store rejects every command of a client, so the removal
 * also holds on nodes that never learn of it from `default`.
 *
 * The seal is a record of the space's own store, so images and the state hash cover it.
 */
import { assert } from "../lib/assert.ts";
import type { RecordChange } from "../wire/mod.ts";
import type { Records } from "./records.ts";
import type { StoreState } from "./store_state.ts";

const sealRecord = "space/seal";

/** The highest revision or lease id that the space had issued when it was sealed; null if the space is not sealed. */
export function sealIn(records: Records): number | null {
  const record = records.size === 0 ? null : records.get(sealRecord);
  return record === null ? null : Number(record.value);
}

/** Seals the store unless it is sealed already. Returns the number that {@link sealIn} reports from then on. */
export function applySeal(state: StoreState): number {
  const highest = sealIn(state.records) ?? Math.max(state.keys.revision, state.keys.leases.count);
  const records = state.records.after([{ name: sealRecord, value: `${highest}` }]);
  assert(typeof records !== "string", "the records of a space rejected its seal");
  state.records = records;
  return highest;
}

/** Removes the seal. A new cluster does not inherit a removal that was in progress. */
export const unsealing: RecordChange = { name: sealRecord, value: null };
