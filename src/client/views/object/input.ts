/** The object that a schema validates: the document of a prefix, as plain values. A new value of a key updates it in place. */
import { DocumentError, documentOf, type Leaf, leafOf, type Mapping } from "../../../lib/document.ts";
import { utf8Text } from "../../../lib/key_text.ts";
import { numberOf } from "../../../lib/value_types.ts";
import { keyText } from "../../../wire/mod.ts";
import type { KeyValue } from "../../keys/key_value.ts";
import type { TypedState } from "../../watch/typed_keys.ts";
import { ValidationError } from "../codec.ts";
import type { Declared } from "./declared_types.ts";
import { dividerFor } from "./names.ts";
import { valueFor } from "./values.ts";

type Plain = Record<string, unknown>;

/** V8 holds a larger object as a hash table, which it spreads several times slower than it fills one. */
const spreadMembersMax = 16;

export class Input {
  readonly document: Mapping;
  /** Never handed out, because a schema or its caller may change what it gets. */
  readonly value: Plain;
  /** Where each key is, unless its value selects the branch of a union. */
  private readonly places = new Map<string, { mapping: Mapping; object: Plain; name: string; declared: Declared }>();

  /** Throws a {@link ValidationError} if the keys form no document. */
  constructor(
    private readonly state: TypedState,
    declared: Declared,
  ) {
    let stored: ReadonlySet<string> | undefined;
    const exists = (key: string): boolean => (stored ??= pathsOf(state.items)).has(key);
    try {
      this.document = documentOf(state, dividerFor(declared, exists));
    } catch (error) {
      throw error instanceof DocumentError ? new ValidationError(error.key, error.problem) : error;
    }
    this.value = this.objectOf(this.document, declared);
  }

  copy(): unknown {
    return copyOf(this.value);
  }

  /** Takes a new value of a key. Returns false if it may change other parts of the object, which is then outdated. */
  update({ key, value }: KeyValue): boolean {
    const place = this.places.get(utf8Text(key) ?? "");
    const old = place?.mapping.get(place.name);
    if (place === undefined || old === undefined || old instanceof Map) return false;
    const leaf = leafOf(old.key, value, this.state.types.get(keyText(key)));
    if (old.key.endsWith("/") || place.name === "" || openingOf(leaf) !== openingOf(old)) return false;
    place.mapping.set(place.name, leaf);
    place.object[place.name] = valueFor(leaf, place.declared);
    return true;
  }

  private objectOf(mapping: Mapping, union: Declared): Plain {
    const selectors = new Set<string>();
    const declared = union.narrowed((name, constant) => (selectors.add(name), mayEqual(mapping.get(name), constant)));
    const object: Plain = mapping.has("__proto__") ? { ["__proto__"]: null } : {}; // else an assignment sets the prototype
    for (const [name, member] of mapping) {
      const own = declared.member(name);
      object[name] = member instanceof Map ? this.objectOf(member, own) : valueFor(member, own);
      if (!(member instanceof Map || selectors.has(name)))
        this.places.set(member.key, { mapping, object, name, declared: own });
    }
    if (this.state.types.size === 0) addNulls(object, declared);
    return object;
  }
}

/** An apply that records no types stores nothing for a null. So a required member without a key is null, if that is declared. */
function addNulls(object: Plain, declared: Declared, depth = 0): void {
  for (const name of declared.required()) {
    if (name in object) continue;
    const [member, folder] = [declared.member(name), {}];
    if (member.has("null")) object[name] = null;
    else if (depth < 8) addNulls(folder, member, depth + 1);
    if (Object.keys(folder).length > 0) object[name] = folder;
  }
}

function mayEqual(member: Mapping | Leaf | undefined, constant: unknown): boolean {
  if (member === undefined || member instanceof Map || member.type === "null") return true;
  if (typeof constant === "string") return member.text === constant;
  return member.text.trim().toLowerCase() === String(constant) || numberOf(member.text.trim()) === constant;
}

/** Whether a value is a mapping, and an empty one, can decide the names of keys. */
const openingOf = ({ text }: Leaf): string | undefined => /^\s*\{\s*\}?/.exec(text)?.[0];

/** All keys, and the folders above them. */
function pathsOf(items: readonly KeyValue[]): ReadonlySet<string> {
  const paths = new Set<string>();
  for (const item of items)
    for (
      let path = utf8Text(item.key) ?? "";
      !paths.has(path);
      path = path.slice(0, Math.max(0, path.lastIndexOf("/")))
    )
      paths.add(path);
  return paths;
}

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
