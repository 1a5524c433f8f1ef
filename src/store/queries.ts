/** Serves gets and key history queries, at the current revision or an older one. */
import type { ByteWriter } from "../lib/byte_writer.ts";
import { successor } from "../lib/key_order.ts";
import type { CountQuery, EncodableState, GetQuery, HistoryFilter, HistoryQuery } from "../wire/mod.ts";
import {
  countedKeysMax,
  historyItemBytes,
  noAuthor,
  rangeResponseBytesMax,
  writeAuthoredHistoryResponse,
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

/**
 * Stops at the query's limit or the response size limit, but always includes the first item. With a `filter`, the
 * response has the authors.
 */
export function serveHistory(
  keys: ReadableKeys,
  query: Omit<HistoryQuery, "kind">,
  responses: ByteWriter,
  filter: Pick<HistoryFilter, "after" | "author"> | null = null,
): void {
  const { after = 0, author: wanted = noAuthor } = filter ?? {};
  const { below, limit } = query;
  const { compactedRevision } = keys.history;
  const { versions } = keys;
  const newest = keys.newest(query.key);
  const pageVersions: EncodableState[] = [];
  const authors: string[] = [];
  let bytes = 0;
  let more = false;
  let row = below === null ? newest : versions.at(newest, below - 1);
  for (; row !== noRow && versions.rows.modRevision(row) > after; row = versions.rows.previous(row)) {
    const author = versions.authorOf(row);
    if (wanted !== noAuthor && author.name !== wanted) continue;
    const state = versions.state(row);
    if (state.version === 0 && state.modRevision <= compactedRevision) break; // invisible at any readable revision
    const itemBytes = historyItemBytes(versions.rows.length(row)) + (filter === null ? 0 : 2 + author.bytes.length);
    more = pageVersions.length === limit || (pageVersions.length > 0 && bytes + itemBytes > rangeResponseBytesMax);
    if (more) break;
    pageVersions.push(state);
    authors.push(author.name);
    bytes += itemBytes;
  }
  responses.reserve(historyHeadBytesMax + bytes); // growing by steps would allocate up to three times the page
  const response = { revision: keys.revision, compactedRevision, more, versions: pageVersions, authors };
  (filter === null ? writeHistoryResponse : writeAuthoredHistoryResponse)(responses, response);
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
