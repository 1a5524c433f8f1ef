/**
 * Finds the oldest or newest keys of a range within a transaction. The result may be stored with a request id, so it depends
 * only on the keys, and never on the orders that a node has cached.
 */
import type { ByteWriter } from "../lib/bytes/byte_writer.ts";
import { successor } from "../lib/bytes/key_order.ts";
import { pageSize } from "../lib/simulation.ts";
import { type CreatedQuery, noBytes, rangeItemBytes, txnOrderedKeysMax, writeCreatedResponse } from "../wire/mod.ts";
import { FirstCreations } from "./first_creations.ts";
import type { KeySpace } from "./key_space.ts";
import type { Row } from "./memory/mod.ts";
import { copyCost, type SlicedWork, type WorkBudget } from "./work.ts";

/** The size of a response without its items. */
const headBytes = 4 + 1 + 8 + 1 + 8 + 8 + 2;

/** Writes nothing if the range has too many keys, or if the response would exceed `bytesMax`. */
export function* selectByCreation(
  keys: KeySpace,
  query: CreatedQuery,
  results: ByteWriter,
  { budget, bytesMax }: { readonly budget: WorkBudget; readonly bytesMax: number },
): SlicedWork {
  const { table, versions } = keys;
  const count = keys.count(query);
  if (count > txnOrderedKeysMax) return;
  const { first, matches } = yield* select(keys, query, budget);
  const selected = first.map(({ key }) => table.newest(key));
  const keyOf = (row: Row): Uint8Array => table.bytes(versions.rows.key(row));
  const itemBytes = (row: Row): number =>
    rangeItemBytes({ keyLength: keyOf(row).length, valueLength: query.keysOnly ? 0 : versions.rows.length(row) });
  const bytes = selected.reduce((sum, row) => sum + itemBytes(row), headBytes);
  if (bytes > bytesMax) return;
  const items = selected.map((row) => ({
    key: keyOf(row),
    state: query.keysOnly ? { ...versions.metadata(row), value: noBytes } : versions.state(row),
  }));
  writeCreatedResponse(results, keys.revision, { count, matches, items });
  budget.spend(copyCost(bytes));
}

function* select(keys: KeySpace, query: CreatedQuery, budget: WorkBudget): SlicedWork<FirstCreations> {
  const { rows } = keys.versions;
  const found = new FirstCreations(query);
  for (let start: Uint8Array | null = query.start; start !== null;) {
    const [countBefore, keysMax] = [found.count, pageSize(budget.stepLimit)];
    const range = { start, end: query.end };
    start = null;
    keys.scan(range, (key, row) => {
      found.add(key, rows.createRevision(row));
      if (found.count - countBefore === keysMax) start = successor(keys.table.bytes(key));
      return start === null;
    });
    if (budget.spendAndCheck(found.count - countBefore)) yield;
  }
  return found;
}
