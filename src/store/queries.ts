/** Serves gets and key history queries, at the current revision or an older one. */
import type { ByteWriter } from "../lib/byte_writer.ts";
import { successor } from "../lib/key_order.ts";
import type { CountQuery, EncodableState, GetQuery, HistoryQuery } from "../wire/mod.ts";
import {
  countedKeysMax,
  historyItemBytes,
  rangeResponseBytesMax,
  writeCountResponse,
  writeGetResponse,
  writeHistoryResponse,
  writeUnavailableRevision,
} from "../wire/mod.ts";
import type { ReadableKeys, KeyVisitor } from "./readable_keys.ts";
import { noRow } from "./memory/mod.ts";
import type { WorkBudget } from "./work.ts";
import { gapAround } from "./skipped_revisions.ts";
import { pageSize } from "../lib/simulation.ts";

export function serveGet(keys: ReadableKeys, query: GetQuery, responses: ByteWriter): void {
  const { revision } = keys;
  if (query.revision === null) writeGetResponse(responses, revision, keys.show(keys.find(query.key)));
  else if (isReadable(keys, query.revision, responses))
    writeGetResponse(responses, revision, keys.show(keys.findAt(query.key, query.revision)));
}

/** Room for the fields of a history response that precede its versions. */
const historyHeadBytesMax = 64;

/** Stops at the query's limit or the response size limit, but always includes the first item. */
export function serveHistory(keys: ReadableKeys, query: HistoryQuery, responses: ByteWriter): void {
  const { below, limit } = query;
  const { compactedRevision } = keys.history;
  const { versions } = keys;
  const newest = keys.newest(query.key);
  const pageVersions: EncodableState[] = [];
  let bytes = 0;
  let more = false;
  let row = below === null ? newest : versions.at(newest, below - 1);
  for (; row !== noRow; row = versions.rows.previous(row)) {
    const state = versions.state(row);
    if (state.version === 0 && state.modRevision <= compactedRevision) break; // invisible at any readable revision
    const itemBytes = historyItemBytes(versions.rows.length(row));
    more = pageVersions.length === limit || (pageVersions.length > 0 && bytes + itemBytes > rangeResponseBytesMax);
    if (more) break;
    pageVersions.push(state);
    bytes += itemBytes;
  }
  responses.reserve(historyHeadBytesMax + bytes); // growing by steps would allocate up to three times the page
  writeHistoryResponse(responses, { revision: keys.revision, compactedRevision, more, versions: pageVersions });
}

/** Counts the keys of a range, or of its first part. Returns whether more remain to be counted. */
export function serveCount(keys: ReadableKeys, query: CountQuery, responses: ByteWriter, budget: WorkBudget): boolean {
  const revision = query.revision ?? keys.revision;
  if (!isReadable(keys, revision, responses)) return false;
  const total = keys.countAt(revision, query, pageSize(countedKeysMax), budget);
  if (total !== null) {
    writeCountResponse(responses, { revision: keys.revision, count: total, next: null });
    return false;
  }
  let count = 0;
  let visited = 0;
  const rest: { next: Uint8Array | null } = { next: null };
  const visit: KeyVisitor = (key, row) => {
    if (row !== noRow) count++;
    if (++visited < pageSize(countedKeysMax)) return true;
    rest.next = successor(keys.table.bytes(key));
    return false;
  };
  keys.scanAt(revision, query, visit);
  budget.spend(visited);
  writeCountResponse(responses, { revision: keys.revision, count, ...rest });
  return rest.next !== null;
}

/** Whether `revision` can be read. If not, writes a response with the reason. */
export function isReadable(keys: ReadableKeys, revision: number, responses: ByteWriter): boolean {
  const gap = gapAround(keys, revision);
  const compactedRevision = gap?.after ?? keys.history.compactedRevision;
  if (revision >= compactedRevision && revision <= keys.revision) return true;
  const isSkipped = gap !== null;
  writeUnavailableRevision(responses, { revision: keys.revision, requested: revision, compactedRevision, isSkipped });
  return false;
}
