/** Serves gets and key history queries, at the current revision or an older one. */
import type { ByteWriter } from "../lib/byte_writer.ts";
import { successor } from "../lib/key_order.ts";
import type { CountQuery, GetQuery, HistoryQuery, KeyState } from "../wire/mod.ts";
import {
  countedKeysMax,
  historyItemBytes,
  rangeAnswerBytesMax,
  writeCountAnswer,
  writeGetAnswer,
  writeHistoryAnswer,
  writeUnreadable,
} from "../wire/mod.ts";
import type { ReadableKeys, VisitKey } from "./readable_keys.ts";
import { noRow } from "./memory/mod.ts";
import type { Pace } from "./work.ts";

export function answerGet(keys: ReadableKeys, query: GetQuery, answers: ByteWriter): void {
  const { revision } = keys;
  if (query.revision === null) writeGetAnswer(answers, revision, keys.show(keys.find(query.key)));
  else if (isReadable(keys, query.revision, answers))
    writeGetAnswer(answers, revision, keys.show(keys.findAt(query.key, query.revision)));
}

/** Stops at the query's limit or the response size limit, but always includes the first item. */
export function answerHistory(keys: ReadableKeys, query: HistoryQuery, answers: ByteWriter): void {
  const { below, limit } = query;
  const { compactedRevision } = keys.history;
  const { versions } = keys;
  const newest = keys.newest(query.key);
  const shown: KeyState[] = [];
  let bytes = 0;
  let more = false;
  let row = below === null ? newest : versions.at(newest, below - 1);
  for (; row !== noRow; row = versions.rows.previous(row)) {
    const state = versions.state(row);
    if (state.version === 0 && state.modRevision <= compactedRevision) break; // invisible at any readable revision
    bytes += historyItemBytes(state.value.length);
    more = shown.length === limit || (shown.length > 0 && bytes > rangeAnswerBytesMax);
    if (more) break;
    shown.push(state);
  }
  writeHistoryAnswer(answers, { revision: keys.revision, compactedRevision, more, versions: shown });
}

/** Counts the keys of a range, or of its first part. Returns whether more remain to be counted. */
export function answerCount(keys: ReadableKeys, query: CountQuery, answers: ByteWriter, pace: Pace): boolean {
  const revision = query.revision ?? keys.revision;
  if (!isReadable(keys, revision, answers)) return false;
  const total = keys.countAt(revision, query, countedKeysMax, pace);
  if (total !== null) {
    writeCountAnswer(answers, { revision: keys.revision, count: total, next: null });
    return false;
  }
  let count = 0;
  let visited = 0;
  const rest: { next: Uint8Array | null } = { next: null };
  const visit: VisitKey = (key, row) => {
    if (row !== noRow) count++;
    if (++visited < countedKeysMax) return true;
    rest.next = successor(keys.table.bytes(key));
    return false;
  };
  keys.scanAt(revision, query, visit);
  pace.spend(visited);
  writeCountAnswer(answers, { revision: keys.revision, count, ...rest });
  return rest.next !== null;
}

/** Whether `revision` can be read. If not, writes a response with the reason. */
export function isReadable(keys: ReadableKeys, revision: number, answers: ByteWriter): boolean {
  const { compactedRevision } = keys.history;
  if (revision >= compactedRevision && revision <= keys.revision) return true;
  writeUnreadable(answers, { revision: keys.revision, asked: revision, compactedRevision });
  return false;
}
