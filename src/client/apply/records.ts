/**
 * Decides which types an apply records. Pure. A record takes effect only with the write of a key, so this file also chooses
 * the unchanged keys that are written again for the records.
 */
import { assert } from "../../lib/assert.ts";
import { type KeyType, sameKeyType } from "../../lib/documents/value_types.ts";
import { keyBytes, keyText, type TypeChange } from "../../wire/mod.ts";
import type { KeyDecision, WantedPuts } from "./planner.ts";
import { SortedKeys } from "../../lib/collections/sorted_keys.ts";

/** A record that differs from the stored one, or that of an added key. */
export interface PlannedRecord extends TypeChange {
  readonly stored: KeyType | null;
  /** False if the configuration is the same without it: the first record of a stored key, or the removal of an unused one. */
  readonly isRequired: boolean;
}

/** A null that appears or disappears without the write of its key. */
export interface NullChange {
  readonly key: Uint8Array;
  readonly fate: "added" | "deleted";
}

/** Call {@link decide} for each decision of the planner, and then {@link finish}. */
export class RecordPlanner {
  private readonly records: PlannedRecord[] = [];
  /** The stored records of the keys that have no decision yet. */
  private readonly undecided: Map<string, KeyType>;
  private readonly nulls: Map<string, KeyType>;

  constructor(
    private readonly stored: ReadonlyMap<string, KeyType>,
    { puts, kept = [], nulls = [] }: WantedPuts,
  ) {
    this.undecided = new Map(stored);
    this.nulls = new Map(nulls.map(({ key, type }) => [keyText(key), type]));
    if (this.nulls.size > 0) for (const { key } of puts) this.nulls.delete(keyText(key));
    for (const key of kept) this.take(keyText(key));
  }

  get isRecorded(): boolean {
    return this.stored.size > 0;
  }

  /** Returns the stored type if the key has its value already, and only its type changes. Otherwise null. */
  decide({ key, fate, put }: KeyDecision): KeyType | null {
    if (fate === "leased") return null;
    const name = keyText(key);
    const wanted = fate === "deleted" ? (this.nulls.get(name) ?? null) : recordOf(put?.type);
    const stored = this.take(name);
    const isKept = fate === "skipped" || (fate === "unchanged" && put === null);
    // An erasure can drop the record of a missing key before the transaction.
    const mayBeErased = fate === "added" && stored !== null;
    if (isKept || (sameKeyType(stored, wanted) && !mayBeErased)) return null;
    // A key that exists hides the record of a null.
    const hasType = stored !== null && stored.type !== "null";
    const isRequired = fate === "added" || (fate === "deleted" ? wanted !== null : hasType);
    this.records.push({ key, type: wanted, stored, isRequired });
    return fate === "unchanged" && hasType ? stored : null;
  }

  /** The nulls of a prefix without any record are first records. They precede the others, which may not all fit. */
  finish(): { readonly records: readonly PlannedRecord[]; readonly nullChanges: readonly NullChange[] } {
    const keyless: PlannedRecord[] = [];
    const nullChanges: NullChange[] = [];
    for (const name of [...new Set([...this.nulls.keys(), ...this.undecided.keys()])].sort()) {
      const [stored, type] = [this.undecided.get(name) ?? null, this.nulls.get(name) ?? null];
      if (sameKeyType(stored, type)) continue;
      const key = keyBytes(name);
      const isRequired = type === null ? stored?.type === "null" : this.isRecorded;
      keyless.push({ key, type, stored, isRequired });
      if (isRequired) nullChanges.push({ key, fate: type === null ? "deleted" : "added" });
    }
    return { records: [...keyless, ...this.records], nullChanges };
  }

  private take(name: string): KeyType | null {
    const stored = this.undecided.get(name) ?? null;
    this.undecided.delete(name);
    this.nulls.delete(name);
    return stored;
  }
}

function recordOf(type: KeyType | undefined): KeyType | null {
  return type === undefined || (type.type === "text" && type.slashes.length === 0) ? null : type;
}

/**
 * For each null, a key of the nearest folder that has one, unless a key of that folder is `written` anyway. Every prefix
 * with that null and a key then has a write, which wakes its watchers and fails the comparisons of a concurrent apply.
 */
export function neighboursOf<Planned extends { readonly key: Uint8Array }>(
  nulls: readonly NullChange[],
  { written, unchanged }: Readonly<Record<"written" | "unchanged", readonly Planned[]>>,
): readonly Planned[] {
  if (nulls.length === 0) return [];
  const writtenKeys = new SortedKeys(written.map(({ key }) => keyText(key)));
  const candidates = new Map(unchanged.map((planned) => [keyText(planned.key), planned]));
  const unchangedKeys = new SortedKeys(candidates.keys());
  const neighbours: Planned[] = [];
  for (const name of nulls.map(({ key }) => keyText(key))) {
    const nearest = unchangedKeys.sharedFolder(name);
    if (nearest === null || nearest.length <= (writtenKeys.sharedFolder(name)?.length ?? -1)) continue;
    const neighbour = candidates.get(unchangedKeys.firstFrom(nearest) ?? "");
    assert(neighbour !== undefined, "a shared folder has no key");
    neighbours.push(neighbour);
    writtenKeys.add(keyText(neighbour.key));
  }
  return neighbours;
}
