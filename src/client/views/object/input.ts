/** The object that a schema validates: the document of a prefix, as plain values. Most puts and deletes update it in place. */
import { SortedKeys } from "../../../lib/collections/sorted_keys.ts";
import { DocumentError, documentOf, type Leaf, leafOf, type Mapping } from "../../../lib/documents/document.ts";
import { utf8Text } from "../../../lib/text/key_text.ts";
import { numberOf } from "../../../lib/documents/value_types.ts";
import { keyText } from "../../../wire/mod.ts";
import type { ChangedKey, TypedState } from "../../watch/typed_keys.ts";
import { ValidationError } from "../codec.ts";
import type { Declared } from "./declared_types.ts";
import { dividerFor } from "./names.ts";
import { coercionError, valueFor } from "./values.ts";

type Plain = Record<string, unknown>;

/** A mapping of the document, with its object. The values of the `selectors` have chosen the branch of a union. */
interface Folder {
  readonly mapping: Mapping;
  readonly object: Plain;
  readonly declared: Declared;
  readonly selectors: ReadonlySet<string>;
}

/** Each new key moves the members after it, so more of them are cheaper to add by building the whole object again. */
const addedKeysMax = 16;
/** V8 holds a larger object as a hash table, which it spreads several times slower than it fills one. */
const spreadMembersMax = 16;
/** Ends the search for missing members in a schema that contains itself. */
const missingDepthMax = 8;

export class Input {
  readonly document: Mapping;
  /** Never handed out, because a schema or its caller may change what it gets. */
  readonly value: Plain;
  private readonly places = new Map<string, { readonly folder: Folder; readonly name: string }>();
  /** The folders whose names are recorded, by the start of their keys. Null if two folders have that start. */
  private readonly folders = new Map<string, Folder | null>();
  /** The keys that an update has added. */
  private readonly added = new Set<string>();
  /** Whether the existence of one key can decide the name or the value of another. */
  private readonly isInferred: boolean;

  /** Throws a {@link ValidationError} if the keys form no document, or the schema would coerce a value wrongly. */
  constructor(
    private readonly state: TypedState,
    declared: Declared,
  ) {
    let stored: SortedKeys | undefined;
    const exists = (key: string): boolean => {
      stored ??= new SortedKeys(state.items.map((item) => utf8Text(item.key) ?? ""));
      return stored.has(key) || stored.hasBelow(key);
    };
    try {
      this.document = documentOf(state, dividerFor(declared, exists));
    } catch (error) {
      throw error instanceof DocumentError ? new ValidationError(error.key, error.problem) : error;
    }
    this.value = this.objectOf(this.document, declared, () => keyText(state.prefix));
    this.isInferred = stored !== undefined || state.types.size === 0;
  }

  copy(): unknown {
    return copyOf(this.value);
  }

  /** Returns false if the changes may affect other parts of the object. It is then outdated, as it is after an error. */
  update(changes: readonly ChangedKey[]): boolean {
    let addedCount = 0;
    return changes.every(({ key: bytes, value }) => {
      const key = utf8Text(bytes);
      const record = this.state.types.get(keyText(bytes));
      if (key === null || key.endsWith("/")) return false;
      // Any other key may hide a null.
      const isRemovable = record === undefined ? this.added.has(key) : record.type !== "null";
      if (value === null) return !this.isInferred && isRemovable && this.remove(key);
      const leaf = leafOf(key, value, record);
      if (leaf.type === "null") return false;
      if (this.places.has(key)) return this.replace(leaf);
      return !this.isInferred && ++addedCount <= addedKeysMax && (record?.slashes.length ?? 0) === 0 && this.add(leaf);
    });
  }

  private replace(leaf: Leaf): boolean {
    const { folder, name = "" } = this.places.get(leaf.key) ?? {};
    const old = folder?.mapping.get(name);
    if (folder === undefined || old === undefined || old instanceof Map) return false;
    if (folder.selectors.has(name) || openingOf(leaf) !== openingOf(old)) return false;
    this.set(folder, name, leaf);
    return true;
  }

  private remove(key: string): boolean {
    const { folder, name = "" } = this.places.get(key) ?? {};
    if (folder === undefined || folder.selectors.has(name) || folder.mapping.size === 1) return false;
    if (folder.declared.required().includes(name)) return false;
    this.places.delete(key);
    this.added.delete(key);
    return folder.mapping.delete(name) && Reflect.deleteProperty(folder.object, name);
  }

  /** Keeps the members in the order of their keys. */
  private add(leaf: Leaf): boolean {
    const start = leaf.key.lastIndexOf("/") + 1;
    const [folder, name] = [this.folders.get(leaf.key.slice(0, start)), leaf.key.slice(start)];
    if (!folder || folder.selectors.has(name) || name in folder.object || openingOf(leaf) !== undefined) return false;
    const { mapping, object } = folder;
    const later = [...mapping].filter(([other, member]) => (member instanceof Map ? `${other}/` : other) > name);
    this.set(folder, name, leaf);
    this.added.add(leaf.key);
    for (const [other, member] of later) {
      const value = object[other];
      mapping.delete(other);
      mapping.set(other, member);
      Reflect.deleteProperty(object, other);
      Object.defineProperty(object, other, { value, enumerable: true, writable: true, configurable: true });
    }
    return true;
  }

  private set(folder: Folder, name: string, leaf: Leaf): void {
    this.places.set(leaf.key, { folder, name });
    folder.mapping.set(name, leaf);
    folder.object[name] = valueFor(leaf, folder.declared.member(name));
  }

  /** `path` gives the start of the keys of the mapping, as `keyText`. */
  private objectOf(mapping: Mapping, union: Declared, path: () => string): Plain {
    if (union.coerces && !union.has("object") && !union.fallsBack())
      throw coercionError(Buffer.from(path(), "latin1").toString(), union);
    const selectors = new Set<string>();
    const declared = union.narrowed((name, constant) => (selectors.add(name), mayEqual(mapping.get(name), constant)));
    const object: Plain = mapping.has("__proto__") ? { ["__proto__"]: null } : {}; // else an assignment sets the prototype
    const folder = { mapping, object, declared, selectors };
    let start: string | undefined;
    for (const [name, member] of mapping) {
      if (member instanceof Map)
        object[name] = this.objectOf(member, declared.member(name), () => pathTo(path(), name));
      else {
        // A null is also how a layer removes a key.
        if (member.type === "null" && !declared.mayBeNull(name)) mapping.delete(name);
        else this.set(folder, name, member);
        if (member.type !== "text" && member.type !== "bytes") start ??= member.key.slice(0, -name.length || undefined);
      }
    }
    if (start !== undefined) this.folders.set(start, this.folders.has(start) ? null : folder);
    this.addEmptied(object, declared, path);
    addMissing(object, declared, this.state.types.size > 0);
    return object;
  }

  /** A required mapping stays when its last key is deleted by hand. The records of its keys show that it was applied. */
  private addEmptied(object: Plain, declared: Declared, path: () => string): void {
    for (const name of declared.required()) {
      if (name in object || !declared.member(name).has("object")) continue;
      const start = pathTo(path(), name);
      if (this.state.types.keys().some((key) => key.startsWith(start)))
        object[name] = this.objectOf(new Map(), declared.member(name), () => start);
    }
  }
}

const pathTo = (path: string, name: string): string => `${path}${keyText(Buffer.from(name))}/`;

/**
 * Adds the required members that may have left neither a key nor a record: an empty mapping, such as a section of an INI
 * file, and a null if no types are recorded. Returns whether the object then has all its required members.
 */
function addMissing(object: Plain, declared: Declared, isTyped: boolean, depth = 0): boolean {
  for (const name of declared.required()) {
    if (name in object) continue;
    const [member, folder] = [declared.member(name), {}];
    if (member.has("null")) {
      if (!isTyped) object[name] = null;
    } else if (member.has("object") && depth < missingDepthMax && addMissing(folder, member, isTyped, depth + 1)) {
      if (!declared.hasFallback(name) || Object.keys(folder).length > 0) object[name] = folder;
    }
  }
  return declared.required().every((name) => name in object || declared.hasFallback(name));
}

function mayEqual(member: Mapping | Leaf | undefined, constant: unknown): boolean {
  if (member === undefined || member instanceof Map || member.type === "null") return true;
  if (typeof constant === "string") return member.text === constant;
  return member.text.trim().toLowerCase() === String(constant) || numberOf(member.text.trim()) === constant;
}

/** Whether a value is a mapping, and an empty one, can decide the names of keys. */
const openingOf = ({ text }: Leaf): string | undefined => /^\s*\{\s*\}?/.exec(text)?.[0];

function copyOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOf);
  if (value instanceof Date || value instanceof Uint8Array) return structuredClone(value);
  const names = Object.keys(value);
  if (names.length > spreadMembersMax) {
    const wide = Object.create(null) as Plain;
    for (const name of names) wide[name] = copyOf((value as Plain)[name]);
    return Object.setPrototypeOf(wide, Object.prototype);
  }
  const copy: Plain = { ...value };
  for (const name in copy) if (typeof copy[name] === "object") copy[name] = copyOf(copy[name]);
  return copy;
}
