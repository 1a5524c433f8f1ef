/**
 * Orders the live keys of a range by their creation. A query builds the order of its range, and later queries update it
 * from the history. Writes therefore cost nothing extra, and a store that is never asked keeps nothing. The orders are a
 * cache of this node, and no part of the replicated state.
 */
import { mark, pageSize, simulation } from "../lib/simulation.ts";
import { type KeyRange, orderedKeysMax, rangeKeyText } from "../wire/mod.ts";
import type { History } from "./history.ts";
import {
  type KeyNumber,
  type KeyTable,
  lowerBound,
  noKey,
  type OrderedKeys,
  orderedKeysOf,
  type Row,
  upperBound,
  type Versions,
} from "./memory/mod.ts";
import type { WorkBudget } from "./work.ts";

/** One life of a key, from the put that created it to its deletion. */
export interface Creation {
  readonly created: number;
  readonly key: KeyNumber;
}

/** The bounds of a create revision, both inclusive. */
export interface CreationBounds {
  readonly createdMin: number;
  readonly createdMax: number;
}

/** The current state of a key space. */
interface LiveKeys {
  readonly size: number;
  readonly changeCounts: { readonly puts: number; readonly deletes: number };
  readonly history: History;
  readonly table: KeyTable;
  readonly versions: Versions;
  count(range: KeyRange): number;
  scan(range: KeyRange, visit: (key: KeyNumber, row: Row) => boolean): void;
}

interface CachedOrder {
  readonly creations: OrderedKeys<Creation>;
  /** How many changes the key space had made when the order was last updated. */
  changeCount: number;
}

/** A shorter range is sorted for each query, which costs less than keeping its order. */
const cachedKeysMin = 16;
/** The cost of sorting one key, in scanned changes. */
const sortCost = 8;

export class CreationOrders {
  /** By range, the least recently used first. */
  private readonly cache = new Map<string, CachedOrder>();
  private cachedKeyCount = 0;

  constructor(private readonly keys: LiveKeys) {}

  /**
   * The order of `range` at a readable `revision`, valid until the next command. Null if the range or the history since
   * that revision exceeds {@link orderedKeysMax}.
   */
  at(revision: number, range: KeyRange, budget: WorkBudget): CreationOrder | null {
    const { history } = this.keys;
    const firstLater = history.firstFrom(revision + 1);
    const count = this.keys.count(range);
    const keysMax = Math.min(orderedKeysMax, simulation.orderedKeysMax);
    if (Math.max(count, history.length - firstLater) > keysMax) return null;
    const deleted: Creation[] = [];
    this.visitChanges(range, firstLater, budget, (creation, isDelete) => {
      if (isDelete && creation.created <= revision) deleted.push(creation);
    });
    if (deleted.length > 0) mark("store: queue read before a deletion");
    return new CreationOrder(this.current(range, count, budget), { revision, deleted, compare: this.compare });
  }

  /** A creation without a key precedes all keys of its revision. */
  private readonly compare = (a: Creation, b: Creation): number => {
    if (a.created !== b.created || a.key === b.key) return a.created - b.created;
    return a.key === noKey ? -1 : b.key === noKey ? 1 : this.keys.table.compare(a.key, b.key);
  };

  private current(range: KeyRange, count: number, budget: WorkBudget): OrderedKeys<Creation> {
    const { changeCounts, history } = this.keys;
    const name = rangeKeyText(range);
    const changeCount = changeCounts.puts + changeCounts.deletes;
    let order = this.take(name);
    const backlog = changeCount - (order?.changeCount ?? 0);
    // A compaction that has dropped a change of the backlog may also have freed the numbers of keys in the order.
    if (order === undefined || backlog > Math.min(history.length, sortCost * count, orderedKeysMax))
      order = { creations: this.sort(range, budget), changeCount };
    else {
      const { creations } = order;
      this.visitChanges(range, history.length - backlog, budget, (creation, isDelete) => {
        mark("store: queue updated from the history");
        if (isDelete) creations.delete(creation);
        else creations.add(creation);
      });
      order.changeCount = changeCount;
    }
    if (count >= pageSize(cachedKeysMin)) this.keep(name, order);
    return order.creations;
  }

  private sort(range: KeyRange, budget: WorkBudget): OrderedKeys<Creation> {
    const { rows } = this.keys.versions;
    const creations: Creation[] = [];
    this.keys.scan(range, (key, row) => creations.push({ created: rows.createRevision(row), key }) > 0);
    budget.spend(creations.length);
    // The scan is in key order, and the sort is stable.
    return orderedKeysOf(
      this.compare,
      creations.sort((a, b) => a.created - b.created),
    );
  }

  /** Visits the changes that create or delete a key of `range`, from offset `first` of the history on. */
  private visitChanges(
    range: KeyRange,
    first: number,
    budget: WorkBudget,
    visit: (creation: Creation, isDelete: boolean) => void,
  ): void {
    const { history, table, versions } = this.keys;
    const { rows } = versions;
    table.setBounds(range);
    for (let offset = first; offset < history.length; offset++) {
      const change = history.at(offset);
      const isDelete = versions.isTombstone(change);
      if (isDelete === versions.isTombstone(rows.previous(change))) continue; // an overwrite
      const key = rows.key(change);
      if (table.compare(key, lowerBound) < 0 || (range.end !== null && table.compare(key, upperBound) >= 0)) continue;
      visit({ created: rows.createRevision(isDelete ? rows.previous(change) : change), key }, isDelete);
    }
    budget.spend(Math.floor((history.length - first) / sortCost));
  }

  private take(name: string): CachedOrder | undefined {
    const order = this.cache.get(name);
    this.cache.delete(name);
    this.cachedKeyCount -= order?.creations.size ?? 0;
    return order;
  }

  /** Ranges may overlap, and their keys may be gone, so the cache is limited by the size of the store as well. */
  private keep(name: string, order: CachedOrder): void {
    this.cache.set(name, order);
    this.cachedKeyCount += order.creations.size;
    const keysMax = 2 * Math.min(orderedKeysMax, this.keys.size);
    for (const oldest of this.cache.keys()) {
      if (this.cachedKeyCount <= keysMax) return;
      this.take(oldest);
    }
  }
}

/** The keys of one range at one revision: those that are still live, and those that were deleted since. */
export class CreationOrder {
  constructor(
    private readonly live: OrderedKeys<Creation>,
    private readonly past: {
      readonly revision: number;
      readonly deleted: readonly Creation[];
      readonly compare: (a: Creation, b: Creation) => number;
    },
  ) {}

  /** How many keys were created within `bounds`, in logarithmic time. */
  count(bounds: CreationBounds): number {
    return this.live.count(this.rangeOf(bounds)) + this.deletedWithin(bounds).length;
  }

  oldest(bounds: CreationBounds, limit: number): readonly Creation[] {
    const found = this.deletedWithin(bounds).concat(this.firstLive(this.rangeOf(bounds), limit));
    return found.sort(this.past.compare).slice(0, limit);
  }

  /** The keys of one revision stay in ascending order. */
  newest(bounds: CreationBounds, limit: number): readonly Creation[] {
    const found: Creation[] = [];
    for (let { end } = this.rangeOf(bounds); found.length < limit;) {
      const created = this.live.before(end)?.created ?? -1;
      if (created < bounds.createdMin) break;
      const start = { created, key: noKey };
      for (const creation of this.firstLive({ start, end }, limit - found.length)) found.push(creation);
      end = start;
    }
    const all = this.deletedWithin(bounds).concat(found);
    return all.sort((a, b) => b.created - a.created || this.past.compare(a, b)).slice(0, limit);
  }

  private firstLive(range: { readonly start: Creation; readonly end: Creation }, limit: number): Creation[] {
    const found: Creation[] = [];
    this.live.scan(range, (creation) => found.push(creation) < limit);
    return found;
  }

  private deletedWithin({ createdMin, createdMax }: CreationBounds): Creation[] {
    return this.past.deleted.filter(({ created }) => created >= createdMin && created <= createdMax);
  }

  private rangeOf({ createdMin, createdMax }: CreationBounds): { readonly start: Creation; readonly end: Creation } {
    const last = Math.min(createdMax, this.past.revision);
    return { start: { created: createdMin, key: noKey }, end: { created: last + 1, key: noKey } };
  }
}
