/** Estimates the size of the responses to queries, so that memory for them can be reserved before they run. */
import {
  changesResponseBytesMax,
  type Query,
  QueryCursor,
  type RangeQuery,
  rangeItemBytes,
  rangeResponseBytesMax,
  messageBytesMax,
  typesPageLimits,
} from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";

/** The size of a range is extrapolated from this many of its first keys. */
const sampledKeysMax = 256;
/** What a node assumes about a space that it does not host. Bytes, but `listed` counts leases or their keys. */
const assumed = { value: 1024 * 1024, valueOfMany: 4096, key: 256, listed: 1024 };
/** A listed lease or key of a lease, which takes several times its encoded size once it is decoded. */
const listedBytes = 128;

/** `keys` is null if this node does not host the space. Reads at an old revision are estimated from the current keys. */
export function responseBytesOf(keys: KeySpace | null, queries: Uint8Array): number {
  let bytes = 0;
  for (const cursor = new QueryCursor(queries); cursor.next();) bytes += queryBytesOf(keys, cursor.decode());
  return bytes;
}

export function queryBytesOf(keys: KeySpace | null, query: Query): number {
  if (query.kind === "get")
    return keys === null ? assumed.valueOfMany : keys.versions.rows.length(keys.find(query.key));
  if (query.kind === "changes" || query.kind === "rangeHistory") return changesResponseBytesMax;
  if (query.kind === "types") return Math.min(typesPageLimits.bytesMax, 2 * (keys?.types.bytes ?? Infinity));
  if (query.kind === "lastWrite") return 2 * messageBytesMax;
  if (query.kind === "created") return query.limit * (query.keysOnly ? assumed.key : assumed.valueOfMany);
  if (query.kind === "leases") return listedBytes * Math.min(query.limit, keys?.leases.size ?? assumed.listed);
  if (query.kind === "lease")
    return (
      listedBytes * Math.min(query.limit, keys === null ? assumed.listed : (keys.leases.get(query.id)?.keys.size ?? 0))
    );
  if (query.kind !== "range" && query.kind !== "history" && query.kind !== "authoredHistory") return 0;
  if (keys !== null && query.kind === "range") return Math.min(rangeResponseBytesMax, rangeBytesOf(keys, query));
  if (keys !== null) return 0; // a history is not worth a second pass; the reader asks for twice what it lacked
  const itemBytes = query.kind === "range" && query.keysOnly ? assumed.key : assumed.value;
  return Math.min(rangeResponseBytesMax, (query.limit ?? Infinity) * itemBytes);
}

function rangeBytesOf(keys: KeySpace, query: RangeQuery): number {
  const { table, versions } = keys;
  const limit = query.limit ?? Infinity;
  const sample = keys.firstRows(query, Math.min(limit, sampledKeysMax));
  let bytes = 0;
  for (const row of sample) {
    const valueLength = query.keysOnly ? 0 : versions.rows.length(row);
    bytes += rangeItemBytes({ keyLength: table.length(versions.rows.key(row)), valueLength });
  }
  return sample.length < sampledKeysMax ? bytes : (bytes / sample.length) * Math.min(limit, keys.count(query));
}
