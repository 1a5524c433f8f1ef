/** The keys of a deployed prefix at a compacted revision. A version is either still in the history, or kept. */
import type { KeyRange } from "../wire/mod.ts";
import type { KeySpace } from "./key_space.ts";
import { type KeyNumber, noRow, type Row } from "./memory/mod.ts";
import { PriorKeys } from "./prior_keys.ts";
import type { KeyVisitor, ReadableKeys } from "./readable_keys.ts";

/** The keys from which to read `range` at `revision`. They are `visible` itself, unless the revision is compacted and kept. */
export function keysAt(all: KeySpace, visible: ReadableKeys, range: KeyRange, revision: number | null): ReadableKeys {
  if (revision === null || revision >= visible.history.compactedRevision) return visible;
  if (!all.past.shows(range, revision)) return visible;
  return new PastKeys(all, { revision: visible.revision, compactedRevision: revision });
}

/** Serves only {@link findAt}, {@link scanAt} and {@link countAt}, at the revision that it reports as the compacted one. */
class PastKeys extends PriorKeys {
  override findAt(bytes: Uint8Array, revision: number): Row {
    return super.findAt(bytes, revision) || this.keptValue(this.table.find(bytes), revision);
  }

  override scanAt(revision: number, range: KeyRange, visit: KeyVisitor): void {
    const { table } = this;
    const keptKeys = this.past.kept.keysIn(range);
    let kept = keptKeys.next();
    let goesOn = true;
    /** With null, all that are left. */
    const visitKeptBefore = (key: KeyNumber | null): boolean => {
      for (
        ;
        goesOn && kept.done !== true && (key === null || table.compare(kept.value, key) <= 0);
        kept = keptKeys.next()
      )
        if (kept.value !== key) goesOn = visit(kept.value, this.keptValue(kept.value, revision));
      return goesOn;
    };
    super.scanAt(revision, range, (key, row) => {
      return (goesOn = visitKeptBefore(key) && visit(key, row || this.keptValue(key, revision)));
    });
    visitKeptBefore(null);
  }

  override countAt(): null {
    return null;
  }

  private keptValue(key: KeyNumber, revision: number): Row {
    const row = this.past.kept.rowAt(key, revision);
    return this.versions.isTombstone(row) ? noRow : row;
  }
}
