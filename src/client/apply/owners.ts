/**
 * Decides to which deployed prefix a key belongs: the innermost prefix around it that is an owner. The store records when a
 * prefix is an owner (src/store/past/journal.ts), so neither the keys nor their writes matter here. Pure.
 */
import { compareBytes, isPrefixOf } from "../../lib/bytes/key_order.ts";
import type { Ownership } from "../../wire/mod.ts";
import type { Difference } from "../keys/revert.ts";

export interface Owner {
  readonly prefix: Uint8Array;
  readonly ownership: Ownership;
}

/** A key that belongs to the deployments of `owner`. */
export interface ForeignKey {
  readonly key: Uint8Array;
  readonly owner: Uint8Array;
}

const slash = "/".charCodeAt(0);

/** Without `revision`, whether the prefix is an owner now. */
export function isOwnerAt({ ownership }: Owner, revision = Number.MAX_SAFE_INTEGER): boolean {
  return ownership.some(({ from, to }) => from <= revision && revision < (to ?? Infinity));
}

/** `prefixes` are in key order, as the store lists them. Null if no deployed prefix owns the key. */
export function ownerOf<One extends Owner>(prefixes: readonly One[], key: Uint8Array, revision?: number): One | null {
  return prefixes.findLast((one) => isPrefixOf(one.prefix, key) && isOwnerAt(one, revision)) ?? null;
}

/** The owners inside a prefix at one revision. Their keys are no part of that prefix's deployments. */
export class InnerPrefixes {
  /** In key order. */
  readonly all: readonly Uint8Array[];
  /** The owner around the prefix, if the prefix is not an owner itself. */
  readonly outer: Uint8Array | null;

  constructor(prefixes: readonly Owner[], prefix: Uint8Array, revision?: number) {
    this.all = prefixes
      .filter((one) => one.prefix.length > prefix.length && isPrefixOf(prefix, one.prefix) && isOwnerAt(one, revision))
      .map((one) => one.prefix);
    const owner = ownerOf(prefixes, prefix, revision)?.prefix ?? prefix;
    this.outer = owner.length < prefix.length ? owner : null;
  }

  has(key: Uint8Array): boolean {
    return this.all.some((inner) => isPrefixOf(inner, key));
  }

  /** Those of `items` that lie inside an inner prefix. */
  keysOf(items: readonly { readonly key: Uint8Array }[]): readonly ForeignKey[] {
    return this.intrusionsOf(items.filter(({ key }) => this.has(key)));
  }

  /** Those of `items` that lie inside an inner prefix, or are a value or a null in place of its folder. */
  intrusionsOf(items: readonly { readonly key: Uint8Array }[]): readonly ForeignKey[] {
    return items.flatMap(({ key }) => {
      const owner = this.all.findLast(
        (inner) => isPrefixOf(inner, key) || (isPrefixOf(key, inner) && inner[key.length] === slash),
      );
      return owner === undefined ? [] : { key, owner };
    });
  }

  equals({ all }: InnerPrefixes): boolean {
    return all.length === this.all.length && all.every((one, at) => compareBytes(one, this.all[at] ?? one) === 0);
  }
}

/**
 * A difference between two states of a prefix, without the sides that inner prefixes own; null if nothing remains. A key that has
 * moved to or from an inner prefix and differs remains whole, because it prevents the rollback.
 */
export function ownPart(
  change: Difference,
  inner: Readonly<Record<"before" | "after", InnerPrefixes>>,
): Difference | null {
  const { key, before, after, types } = change;
  if (!inner.before.has(key)) return inner.after.has(key) && (before ?? types?.before ?? null) === null ? null : change;
  return inner.after.has(key) || (after ?? types?.after ?? null) === null ? null : change;
}
