/**
 * Collects one page of a listing. A listing at an old revision must skip every key created or deleted since, possibly
 * millions, so the page is collected in steps. Entries may be applied between steps.
 */
import type { ByteWriter } from "../lib/byte_writer.ts";
import { successor } from "../lib/key_order.ts";
import { rangeAnswerBytesMax, rangeItemBytes, type RangeQuery, writeRangeAnswer } from "../wire/mod.ts";
import { type KeyNumber, noRow, type Row } from "./memory/mod.ts";
import type { ReadableKeys } from "./readable_keys.ts";
import type { Pace } from "./work.ts";

export class RangePage {
  /** The versions on the page. */
  private readonly rows: Row[] = [];
  /** Their size in the response. */
  private bytes = 0;
  private isFull = false;
  /** The first key that was not visited; null once the page is complete. */
  private next: Uint8Array | null;

  constructor(private readonly query: RangeQuery) {
    this.next = query.start;
  }

  private get isComplete(): boolean {
    return this.next === null;
  }

  /** Whether other keys follow those of the page. */
  get hasMore(): boolean {
    return this.isFull;
  }

  /**
   * Scans until the page is complete or `pace` runs out; only keys that do not exist at the revision count against
   * `pace`. Returns whether the page is complete. `keys` may have changed since the last step, but the revision must
   * still be readable.
   */
  find(keys: ReadableKeys, pace: Pace | null): boolean {
    const { query, next: start } = this;
    if (start === null) return true;
    this.next = null;
    const visit = (key: KeyNumber, row: Row): boolean => {
      if (row !== noRow) return this.add(keys, key, row);
      if (pace?.isOver(1) !== true) return true;
      this.next = successor(keys.table.bytes(key));
      return false;
    };
    if (query.revision === null) keys.scan({ start, end: query.end }, visit);
    else keys.scanAt(query.revision, { start, end: query.end }, visit);
    return this.isComplete;
  }

  /** Stops at the query's limit or the response size limit, but always includes the first item. */
  private add({ table, versions }: ReadableKeys, key: KeyNumber, row: Row): boolean {
    const { rows, query } = this;
    const valueLength = query.keysOnly ? 0 : versions.rows.length(row);
    this.bytes += rangeItemBytes({ keyLength: table.length(key), valueLength });
    this.isFull = rows.length === query.limit || (rows.length > 0 && this.bytes > rangeAnswerBytesMax);
    if (!this.isFull) rows.push(row);
    return !this.isFull;
  }

  /** Appends the complete page. */
  write({ table, versions, revision }: ReadableKeys, answers: ByteWriter): void {
    const items = this.rows.map((row) => ({ key: table.bytes(versions.rows.key(row)), state: versions.state(row) }));
    writeRangeAnswer(answers, { revision, more: this.isFull, items }, this.query);
  }
}
