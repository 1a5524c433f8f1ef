/** Serves the queries that read a range in the order of creation. */
import type { ByteWriter } from "../lib/byte_writer.ts";
import {
  type CreatedQuery,
  noBytes,
  rangeResponseBytesMax,
  type Turn,
  type TurnQuery,
  valueLengthOf,
  writeCreatedResponse,
  writeTurnResponse,
} from "../wire/mod.ts";
import { noRow } from "./memory/mod.ts";
import { isReadable } from "./queries.ts";
import type { ReadableKeys } from "./readable_keys.ts";
import type { WorkBudget } from "./work.ts";

/** A single key is returned whatever its size, as in a page of a range. */
export function serveCreated(
  keys: ReadableKeys,
  query: CreatedQuery,
  responses: ByteWriter,
  { budget, bytesMax = rangeResponseBytesMax }: { readonly budget: WorkBudget; readonly bytesMax: number | undefined },
): void {
  const { table, versions } = keys;
  const revision = query.revision ?? keys.revision;
  if (!isReadable(keys, revision, responses)) return;
  const order = keys.creationOrders.at(revision, query, budget);
  if (order === null) return writeCreatedResponse(responses, keys.revision, null);
  const items = order[query.order](query, query.limit).map(({ key }) => {
    const row = versions.at(table.newest(key), revision);
    const state = query.keysOnly ? { ...versions.metadata(row), value: noBytes } : versions.state(row);
    return { key: table.bytes(key), state };
  });
  const bytes = items.reduce((sum, { key, state }) => sum + key.length + valueLengthOf(state), 0);
  if (items.length > 1 && bytes > bytesMax) return writeCreatedResponse(responses, keys.revision, null);
  const count = order.count({ createdMin: 0, createdMax: revision });
  writeCreatedResponse(responses, keys.revision, { count, matches: order.count(query), items });
}

export function serveTurn(keys: ReadableKeys, query: TurnQuery, responses: ByteWriter, budget: WorkBudget): void {
  writeTurnResponse(responses, { revision: keys.revision, turn: turnOf(keys, query, budget) });
}

function turnOf(keys: ReadableKeys, query: TurnQuery, budget: WorkBudget): Turn | null {
  const { token, lease, holders } = query;
  const { rows } = keys.versions;
  if (keys.revision < token) return "waiting";
  const row = keys.find(query.key);
  if (row === noRow || rows.createRevision(row) !== token || (lease !== null && rows.lease(row) !== lease))
    return "lost";
  const order = keys.creationOrders.at(keys.revision, query, budget);
  if (order === null) return null;
  return order.count({ createdMin: 0, createdMax: token - 1 }) < holders ? "held" : "waiting";
}
