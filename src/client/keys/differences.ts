/** Compares the keys and the types of a range at two revisions. */
import { compareBytes } from "../../lib/bytes/key_order.ts";
import { keyBytes, type KeyRange } from "../../wire/mod.ts";
import type { OperationRunner } from "../calls.ts";
import { numberAt } from "./deployments.ts";
import type { KeyStore } from "./key_store.ts";
import type { KeyValue } from "./key_value.ts";
import { changesLock, type Difference, haveSameValue, isFirstRecord, needsRevert } from "./revert.ts";
import { rangeOf, type Selection } from "./selection.ts";
import { type TypeRecord, withTypes } from "./type_differences.ts";
import { readDeployments, readTypes } from "./types.ts";

export type DifferenceReader = Pick<KeyStore, "scan"> & OperationRunner;

/**
 * The keys whose values or types differ, and the nulls that differ, in key order. It holds the types in memory, but not the
 * keys. `leases` is for a revert: it adds the keys whose leases differ, and the {@link isFirstRecord first records}.
 * `locks: false` omits the keys of locks. Rejects with COMPACTED or FUTURE_REVISION.
 */
export async function* differences(
  client: DifferenceReader,
  selection: Selection,
  { from, until }: { readonly from: number; readonly until: number },
  { leases = false, locks = true } = {},
): AsyncGenerator<Difference, void, void> {
  const range = rangeOf(selection);
  const [before, after] = await Promise.all([typesAt(client, range, from), typesAt(client, range, until)]);
  let revertsFirstRecords: boolean | undefined;
  for await (const change of withTypes(pairsOf(client, selection, { from, until }), { before, after })) {
    if (isFirstRecord(change)) {
      // A later deployment that is in effect relies on the records.
      if (leases && (revertsFirstRecords ??= !(await isDeployedAfter(client, range, until)))) yield change;
      continue;
    }
    const differs = leases
      ? needsRevert(change)
      : change.types !== undefined || !haveSameValue(change.before, change.after);
    if (!differs) continue;
    // The preview of a revert compares backwards.
    if (locks || !changesLock(from <= until ? change : { ...change, before: change.after, after: change.before }))
      yield change;
  }
}

/** Every key of either revision. */
async function* pairsOf(
  client: DifferenceReader,
  selection: Selection,
  { from, until }: { readonly from: number; readonly until: number },
): AsyncGenerator<Difference, void, void> {
  const older = client.scan(selection, { revision: from });
  const newer = client.scan(selection, { revision: until });
  const next = async (items: typeof older): Promise<KeyValue | null> => (await items.next()).value ?? null;
  let left = await next(older);
  let right = await next(newer);
  for (;;) {
    const order = left === null || right === null ? 0 : compareBytes(left.key, right.key);
    const before = order <= 0 ? left : null;
    const after = order >= 0 ? right : null;
    const key = (before ?? after)?.key;
    if (key === undefined) return;
    yield { key, before, after };
    if (before !== null) left = await next(older);
    if (after !== null) right = await next(newer);
  }
}

async function typesAt(client: OperationRunner, range: KeyRange, revision: number): Promise<readonly TypeRecord[]> {
  const { types } = await readTypes(client, range, { revision });
  return Array.from(types ?? [], ([key, type]) => ({ key: keyBytes(key), type }));
}

async function isDeployedAfter(client: OperationRunner, range: KeyRange, revision: number): Promise<boolean> {
  const prefixes = await readDeployments(client, range);
  return prefixes.some((one) => numberAt(one) !== numberAt(one, revision));
}
