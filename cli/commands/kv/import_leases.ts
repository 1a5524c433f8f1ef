/** Decides what an import does with a key that has a lease, in its source or in the store. */
import type { Pair } from "../../import/pair.ts";
import { decideWanted } from "../../../src/client/apply/planner.ts";
import type { Client } from "../../../src/client/client.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { Context } from "../../context.ts";

/** The number of pairs by what the import drops of them. */
export type DroppedCounts = Record<NonNullable<Pair["dropped"]>, number>;

/** Whether the key is neither written nor deleted. Its copy would never expire. */
export function isSkipped({ dropped }: Pair): boolean {
  return dropped === "lock" || dropped === "leased_key";
}

/** With `withoutLeases`, a key that has a lease in its source is written without that lease. */
export function underLeasePolicy(pair: Pair, { withoutLeases }: { readonly withoutLeases: boolean }): Pair {
  return withoutLeases && pair.dropped === "leased_key" ? { ...pair, dropped: "lease" } : pair;
}

/** Adds `pairs` to `counts`, and returns the counts. */
export function countDropped(
  pairs: readonly Pair[],
  counts: DroppedCounts = { lock: 0, leased_key: 0, lease: 0, flags: 0 },
): DroppedCounts {
  for (const { dropped } of pairs) if (dropped !== null) counts[dropped]++;
  return counts;
}

export function noteDropped(
  { lock, leased_key, lease, flags }: DroppedCounts,
  dryRun: boolean,
  { output }: Context,
): void {
  const skipped = dryRun ? "would skip" : "skipped";
  if (lock > 0) output.note(`${skipped} ${lock} keys of locks`);
  if (leased_key > 0) output.note(`${skipped} ${leased_key} keys with a lease; --without-leases makes them permanent`);
  if (lease > 0) output.note(`${lease} keys had a lease, and are written without it`);
  if (flags > 0) output.note(`${flags} keys had flags, which proa does not keep`);
}

/** The stored versions of the keys that have a lease, otherwise null. Empty if the user may not read them. */
export async function leasedVersions(
  client: Client,
  keys: readonly Uint8Array[],
): Promise<readonly (KeyValue | null)[]> {
  try {
    if (keys.length > 1 && (await client.lease.list({ limit: 1 })).count === 0) return []; // saves a read for each key
    return await Promise.all(keys.map((key) => client.get(key).then((stored) => (stored?.lease ? stored : null))));
  } catch (error) {
    if (!(error instanceof ProaError)) throw error;
    if (error.code === "FORBIDDEN") return []; // an import needs no read permission
    throw error.action === undefined ? error : error.with({ message: { action: "import", problem: error.problem } });
  }
}

/** Adds to `dropped` what a write over `stored` would harm. Null if the write would only remove the key's lease. */
export function overStored<P extends Pair>(pair: P, stored: KeyValue | null = null): P | null {
  if (isSkipped(pair)) return pair;
  const { key, ttlMs } = pair.command;
  // The node checks the condition of the put.
  const { fate } = decideWanted("import", { key, puts: [{ ...pair.command, ifRevision: null }], stored });
  if (fate === "skipped") return { ...pair, dropped: "lock" };
  if (stored === null || stored.lease === 0 || ttlMs !== undefined) return pair;
  return fate === "unchanged" ? null : { ...pair, dropped: "lease" };
}
