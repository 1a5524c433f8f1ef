/** How gets and the history of a key are answered, from the latest versions of keys or from older ones. */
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

export function answerGet(keys: ReadableKeys, query: GetQuery, answers: ByteWriter): void {
  const { revision } = keys;
  if (query.revision === null) writeGetAnswer(answers, revision, keys.show(keys.find(query.key)));
  else if (isReadable(keys, query.revision, answers))
    writeGetAnswer(answers, revision, keys.show(keys.findAt(query.key, query.revision)));
}

/** Stops before the item that would exceed the limit of the query or of answers, but never before the first. */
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
    if (state.version === 0 && state.modRevision <= compactedRevision) break; // no revision that can be read shows it
    bytes += historyItemBytes(state.value.length);
    more = shown.length === limit || (shown.length > 0 && bytes > rangeAnswerBytesMax);
    if (more) break;
    shown.push(state);
  }
  writeHistoryAnswer(answers, { revision: keys.revision, compactedRevision, more, versions: shown });
}

/** Counts the keys of a range, or the first of them. Returns whether there are more. */
export function answerCount(keys: ReadableKeys, query: CountQuery, answers: ByteWriter): boolean {
  const revision = query.revision ?? keys.revision;
  if (!isReadable(keys, revision, answers)) return false;
  const total = keys.countAt(revision, query, countedKeysMax);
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
  writeCountAnswer(answers, { revision: keys.revision, count, ...rest });
  return rest.next !== null;
}

/** Whether `revision` can be read; writes an answer that says why not. */
export function isReadable(keys: ReadableKeys, revision: number, answers: ByteWriter): boolean {
  const { compactedRevision } = keys.history;
  if (revision >= compactedRevision && revision <= keys.revision) return true;
  writeUnreadable(answers, { revision: keys.revision, asked: revision, compactedRevision });
  return false;
}
