/** Decides which keys a nested document has, for files and for the library's objects. It does not encode values. */

/** The names and values of one mapping. */
export type Members = readonly (readonly [string, unknown])[];

/** A value of a document, and its key: the names on the path to the value, joined by slashes. */
export interface Entry {
  readonly key: string;
  readonly name: string;
  readonly value: unknown;
  /** Null for a member of the top level. */
  readonly parent: Entry | null;
  /** 1 for a member of the top level. */
  readonly depth: number;
}

/** How to read one kind of document. */
export interface Nesting {
  /** Prepended to every key. */
  readonly prefix: string;
  /** Null unless the value is a mapping. Called for every entry, and must throw for one that is nested too deeply. */
  membersOf(entry: Entry): Members | null;
}

/** The keys and values that a document may expand to. They are all in memory at once. Bytes. */
export const expandedBytesMax = 128 * 1024 * 1024;

/** Visits the entries without members, in order. These include nulls, lists and empty mappings. */
export function visitLeaves(document: Members, nesting: Nesting, visit: (leaf: Entry) => void): void {
  const descend = (members: Members, parent: Entry | null): void => {
    const prefix = parent === null ? nesting.prefix : `${parent.key}/`;
    const depth = (parent?.depth ?? 0) + 1;
    for (const [name, value] of members) {
      const entry = { key: prefix + name, name, value, parent, depth };
      const inner = nesting.membersOf(entry);
      if (inner === null || inner.length === 0) visit(entry);
      else descend(inner, entry);
    }
  };
  descend(document, null);
}
