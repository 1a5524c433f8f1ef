/** Measures what the aliases and merge keys of a YAML document expand to, without expanding them. */
import { isCollection, isMap, isPair, isScalar, isSeq, type Node, type Pair } from "yaml";
import { type Budget, checkListBytes } from "./expanded_size.ts";

interface Size {
  /** The keys that the node gives. A list is one key. */
  readonly keys: number;
  /** The values at all levels, also inside lists. */
  readonly values: number;
  /** The values that the parser copies for merge keys. It shares the value of any other alias. */
  readonly copies: number;
  /** The text of all names and values, with one separator each. Characters, which are at least one byte. */
  readonly bytes: number;
}

const nothing: Size = { keys: 0, values: 0, copies: 0, bytes: 0 };

/** `targets` has the anchored node of each alias. An entry that overrides a merged entry counts too. Throws TOO_LARGE. */
export function checkYamlSize(root: unknown, targets: ReadonlyMap<unknown, Node>, budget: Budget): void {
  if (targets.size === 0) return;
  const measure = new Measure(targets);
  const { keys, copies, bytes } = measure.sizeOf(root);
  budget.spend("entries", Math.max(keys - measure.writtenEntries, copies));
  budget.check("bytes", bytes);
}

class Measure {
  writtenEntries = 0;
  /** An anchor precedes its aliases, so each node is measured once. */
  private readonly anchored = new Map<Node, Size>();

  constructor(private readonly targets: ReadonlyMap<unknown, Node>) {}

  sizeOf(value: unknown): Size {
    const node = this.targets.get(value) ?? value;
    if (isPair(node)) return this.sizeOfEntry(node);
    if (isScalar(node)) return { keys: 1, values: 1, copies: 0, bytes: (node.source?.length ?? 0) + 1 };
    if (!isCollection(node)) return { keys: 1, values: 1, copies: 0, bytes: 1 };
    const known = this.anchored.get(node);
    if (known !== undefined) return known;
    const { keys, values, copies, bytes } = sum(node.items.map((item) => this.sizeOf(item)));
    if (isSeq(node)) checkListBytes(bytes);
    const size = { keys: isMap(node) ? Math.max(keys, 1) : 1, values: values + 1, copies, bytes: bytes + 2 };
    if (node.anchor !== undefined) this.anchored.set(node, size);
    return size;
  }

  private sizeOfEntry({ key, value }: Pair): Size {
    this.writtenEntries++;
    if (!isScalar(key) || typeof key.value !== "symbol") {
      const size = this.sizeOf(value);
      return { ...size, bytes: size.bytes + this.sizeOf(key).bytes };
    }
    const merged = this.targets.get(value) ?? value;
    const size = sum((isSeq(merged) ? merged.items : [merged]).map((source) => this.sizeOf(source)));
    return { ...size, copies: size.copies + size.values };
  }
}

function sum(sizes: readonly Size[]): Size {
  return sizes.reduce(
    (total, { keys, values, copies, bytes }) => ({
      keys: total.keys + keys,
      values: total.values + values,
      copies: total.copies + copies,
      bytes: total.bytes + bytes,
    }),
    nothing,
  );
}
