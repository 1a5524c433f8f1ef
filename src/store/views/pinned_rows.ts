/** A queue of versions, in key order, that compaction must not free until a reader has taken them. */
import { type KeyNumber, noRow, type Row } from "../memory/mod.ts";
import type { ViewPorts } from "./view_ports.ts";

export class PinnedRows {
  /** Compacted versions and keys whose release waits for {@link close}. */
  readonly deferredRows: Row[] = [];
  readonly deferredKeys: KeyNumber[] = [];
  private readonly rows: Row[] = [];
  private taken = 0;

  constructor(
    private readonly memory: Pick<ViewPorts, "table" | "versions">,
    readonly close: () => void,
  ) {}

  /** Includes the versions that were taken. */
  get length(): number {
    return this.rows.length;
  }

  push(row: Row): void {
    this.rows.push(row);
  }

  /** The next version, valid until the next command; `noRow` at the end. */
  take(): Row {
    return this.rows[this.taken++] ?? noRow;
  }

  /** The version of `key` that has not been taken yet, or `noRow`. */
  find(key: KeyNumber): Row {
    const { table, versions } = this.memory;
    let low = this.taken;
    let high = this.rows.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const row = this.rows[middle] ?? noRow;
      const order = table.compare(versions.rows.key(row), key);
      if (order === 0) return row;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return noRow;
  }
}
