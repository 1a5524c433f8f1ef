/** A generic, mutable ordered set of keys. */
import sortedBtree from "sorted-btree";
import { bulkLoad } from "sorted-btree/extended/bulkLoad.js";
import unionModule from "sorted-btree/extended/union.js";
import { defaultExport } from "../../lib/commonjs.ts";

export interface OrderedKeys<Key> {
  readonly size: number;
  add(key: Key): void;
  delete(key: Key): void;
  /** Adds sorted keys, none of which may be present. Neighbouring keys are far cheaper to add in bulk. */
  addAll(sorted: Key[]): void;
  /** Deletes sorted keys in bulk. All of them must be present. */
  deleteAll(sorted: readonly Key[]): void;
  /**
   * Visits the keys with `start` ≤ key < `end` in order until `visit` returns false. A null `end` is unbounded. The set
   * must not change meanwhile.
   */
  scan(range: { readonly start: Key; readonly end: Key | null }, visit: (key: Key) => boolean): void;
  /** How many keys {@link scan} would visit, in logarithmic time. */
  count(range: { readonly start: Key; readonly end: Key | null }): number;
  /** The greatest key that is less than `key`. */
  before(key: Key): Key | undefined;
  /** Iterates over the keys from `start` on. The set must not change meanwhile. */
  from(start: Key): IterableIterator<Key>;
  /** A copy-on-write clone, made in constant time. */
  clone(): OrderedKeys<Key>;
}

/** Compares two keys: negative if `a` sorts first. */
export type KeyOrder<Key> = (a: Key, b: Key) => number;

/** Keys in one node of the tree. */
const nodeKeysMax = 128;

/** Smaller batches are added and deleted one key at a time. */
const bulkKeysMin = 32;

const BTree = defaultExport(sortedBtree);
const union = defaultExport(unionModule);

export function newOrderedKeys<Key>(order: KeyOrder<Key>): OrderedKeys<Key> {
  return keysOf(new BTree<Key, undefined>(undefined, order, nodeKeysMax));
}

/** Bulk-loads a set from `sorted`, which is faster than adding each key. */
export function orderedKeysOf<Key>(order: KeyOrder<Key>, sorted: Key[]): OrderedKeys<Key> {
  return keysOf(bulkLoadTree(order, sorted));
}

function bulkLoadTree<Key>(order: KeyOrder<Key>, sorted: Key[]): sortedBtree<Key, undefined> {
  return bulkLoad(sorted, new Array<undefined>(sorted.length), nodeKeysMax, order);
}

/** Compares by code unit, which is byte order for strings with one unit per byte. */
export function compareStrings(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Like {@link OrderedKeys.scan}, over the union of two disjoint sets. */
export function scanUnion<Key>(
  order: KeyOrder<Key>,
  sets: readonly [OrderedKeys<Key>, OrderedKeys<Key>],
  { start, end }: { readonly start: Key; readonly end: Key | null },
  visit: (key: Key) => boolean,
): void {
  const first = sets[0].from(start);
  const second = sets[1].from(start);
  const next = (keys: IterableIterator<Key>): Key | null => {
    const result: IteratorResult<Key, unknown> = keys.next();
    return result.done === true || (end !== null && order(result.value, end) >= 0) ? null : result.value;
  };
  let left = next(first);
  let right = next(second);
  while (left !== null || right !== null) {
    const isLeft = right === null || (left !== null && order(left, right) < 0);
    const key = isLeft ? left : right;
    if (key === null || !visit(key)) return;
    if (isLeft) left = next(first);
    else right = next(second);
  }
}

function keysOf<Key>(loaded: sortedBtree<Key, undefined>): OrderedKeys<Key> {
  let tree = loaded;
  return {
    get size() {
      return tree.size;
    },
    add: (key) => void tree.set(key, undefined),
    delete: (key) => void tree.delete(key),
    addAll(sorted) {
      if (sorted.length < bulkKeysMin) for (const key of sorted) tree.set(key, undefined);
      else
        tree = union<sortedBtree<Key, undefined>, Key, undefined>(
          tree,
          bulkLoadTree(tree._compare, sorted),
          () => undefined,
        );
    },
    deleteAll(sorted) {
      deleteAll(tree, sorted);
    },
    scan({ start, end }, visit) {
      const last = end ?? tree.maxKey();
      if (last === undefined) return; // empty
      tree.forRange(start, last, end === null, (key) => (visit(key) ? undefined : stop));
    },
    count: ({ start, end }) => Math.max(0, (end === null ? tree.size : rank(tree, end)) - rank(tree, start)),
    before: (key) => tree.nextLowerKey(key),
    from: (start) => tree.keys(start),
    clone: () => keysOf(tree.clone()),
  };
}

/** A node of sorted-btree, which maintains subtree sizes but has no rank query. The package version is pinned. */
interface TreeNode<Key> {
  readonly children?: readonly TreeNode<Key>[];
  size(): number;
  /** The position of the first key, or the first child's largest key, that is not less than `key`. */
  indexOf(key: Key, failXor: 0, order: KeyOrder<Key>): number;
}

/** How many keys are less than `key`. */
function rank<Key>(tree: sortedBtree<Key, undefined>, key: Key): number {
  let less = 0;
  let node = (tree as unknown as { readonly _root: TreeNode<Key> })._root;
  for (;;) {
    const index = node.indexOf(key, 0, tree._compare);
    const { children } = node;
    if (children === undefined) return less + index;
    for (let i = 0; i < index; i++) less += children[i]?.size() ?? 0;
    const child = children[index];
    if (child === undefined) return less;
    node = child;
  }
}

const stop = { break: true };
const remove = { delete: true };

/** Deletes in one pass over the range of `sorted`. Falls back to single deletes if most keys in the range stay. */
function deleteAll<Key>(tree: sortedBtree<Key, undefined>, sorted: readonly Key[]): void {
  const first = sorted[0];
  const last = sorted.at(-1);
  let deleted = 0;
  let skipped = 0;
  if (first !== undefined && last !== undefined && sorted.length >= bulkKeysMin) {
    tree.editRange(first, last, true, (key) => {
      if (key !== sorted[deleted]) return ++skipped > sorted.length ? stop : undefined;
      deleted++;
      return remove;
    });
  }
  for (const key of sorted.slice(deleted)) tree.delete(key);
}
