/**
 * A point-in-time view of the history, visited once from the newest change to the oldest while compaction continues. It
 * costs one word per change, and retains the versions that compaction unlinks meanwhile.
 */
import { assert } from "../../lib/assert.ts";
import { batchKeysMax, PrefetchBatch, noRow, type Row } from "../memory/mod.ts";
import type { ViewPorts } from "./view_ports.ts";

export class HistoryView {
  /** In the order of their revisions; the first {@link left} are not visited yet. */
  private readonly changes: Int32Array;
  private left: number;
  /** The revisions of the oldest change and of the newest unvisited change; the latter is -1 once all are visited. */
  private readonly oldestRevision: number;
  private newestRevision: number;
  /** The replaced versions that compaction has unlinked, by change. */
  private readonly retained = new Map<Row, Row>();
  /** The values of {@link kept}. */
  private readonly retainedRows = new Set<Row>();
  /** The keys of the changes that were prefetched, and how many of them are not visited yet. */
  private readonly prefetched = new PrefetchBatch();
  private toVisit = 0;
  private closed = false;

  /** Takes ownership of `changes`. */
  constructor(
    changes: Int32Array,
    private readonly ports: ViewPorts,
  ) {
    this.changes = changes;
    this.left = changes.length;
    this.newestRevision = this.revisionOfNext();
    this.oldestRevision = ports.versions.rows.modRevision(changes[0] ?? noRow);
  }

  /** Changes that were not visited. */
  get length(): number {
    return this.left;
  }

  get referenceCount(): number {
    return this.retained.size + this.retainedRows.size;
  }

  /** Call before `previous` is unlinked from `change`. Ignores changes that were visited or are newer than the view. */
  keep(change: Row, previous: Row): void {
    if (this.ports.versions.rows.modRevision(change) > this.newestRevision) return;
    this.retained.set(change, previous);
    this.retainedRows.add(previous);
  }

  /** Whether `row`, which is no key's newest version, has still to be visited. */
  holds(row: Row): boolean {
    const revision = this.ports.versions.rows.modRevision(row);
    return revision <= this.newestRevision && (revision >= this.oldestRevision || this.retainedRows.has(row));
  }

  /** Visits the next change and the version it replaced. */
  visitNewest(visit: (change: Row, previous: Row) => void): void {
    assert(this.left > 0, "view has no change left to visit");
    if (this.toVisit-- === 0) this.prefetch();
    const change = this.changes[--this.left] ?? noRow;
    this.newestRevision = this.revisionOfNext();
    const kept = this.retained.get(change);
    visit(change, kept ?? this.ports.versions.rows.previous(change));
    if (kept !== undefined) {
      this.retained.delete(change);
      this.retainedRows.delete(kept);
      this.ports.onVisited(kept);
    }
    this.ports.onVisited(change);
  }

  /** Closes the view and releases what it retains. Idempotent. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.left = 0;
    this.newestRevision = -1;
    this.retained.clear();
    this.retainedRows.clear();
    this.ports.onClose(this);
  }

  /** Prefetches what the next visits read. */
  private prefetch(): void {
    const { prefetched, changes } = this;
    const { versions, table } = this.ports;
    const { rows } = versions;
    const newest = this.left - 1;
    prefetched.count = Math.min(this.left, batchKeysMax);
    this.toVisit = prefetched.count - 1;
    for (let i = 0; i < prefetched.count; i++) prefetched.numbers[i] = rows.key(changes[newest - i] ?? noRow);
    table.prefetchKeys(prefetched);
    for (let i = 0; i < prefetched.count; i++) prefetched.rows[i] = rows.previous(changes[newest - i] ?? noRow);
    versions.prefetch(prefetched);
  }

  private revisionOfNext(): number {
    return this.left === 0 ? -1 : this.ports.versions.rows.modRevision(this.changes[this.left - 1] ?? noRow);
  }
}
