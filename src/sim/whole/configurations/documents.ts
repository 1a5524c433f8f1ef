/** Draws typed documents, and rebuilds them from the reference store: an independent model of src/lib/documents/document.ts. */
import { isRecord } from "../../../lib/text/json.ts";
import type { ValueType } from "../../../lib/documents/value_types.ts";
import { keyBytes, keyText } from "../../../wire/mod.ts";
import { overlapping } from "../../model/reference_past.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { spanOfPrefix } from "../../workload/operations.ts";
import { type NamedValue, namedValue, valueBytes } from "../../workload/versions.ts";
import type { Draws } from "../calls/draws.ts";

export type Document = Record<string, unknown>;

/** The second prefix is a folder of the first. They sort before the keys of generated calls. */
export const outerPrefix = "cfg/";
export const innerPrefix = "cfg/db/";
export const prefixes = [outerPrefix, innerPrefix];
/** Every key that a document can have. */
export const documentKeys = ["workers", "a/b", "db/port", "db/tls", "db/x/y"].map((name) => outerPrefix + name);
/** With keys above and below those. */
export const probedKeys = [
  ...documentKeys,
  ...["a", "db/x", "workers/max", "db/tls/on"].map((name) => outerPrefix + name),
];

/** The reference store knows the bytes of a value only if it has at most four. */
const longTexts = ["false"];

/** Documents often differ only in a type, a null, or the meaning of a slash. `port` keeps each prefix from being empty. */
export function drawDocument(draw: Draws, prefix: string): Document {
  const member = (name: string): Document =>
    draw.chance(0.2) ? {} : { [name]: draw.of([4, 4, 4, "4", true, "true", false, null, null, [4], {}]) };
  const slashed = (folder: string, name: string): Document => {
    const nested = member(name);
    return draw.chance(0.5) || !(name in nested) ? member(`${folder}/${name}`) : { [folder]: nested };
  };
  const inner = { port: draw.of([5432, 5432, 5433]), ...member("tls"), ...slashed("x", "y") };
  return prefix === innerPrefix ? inner : { ...member("workers"), ...slashed("a", "b"), db: inner };
}

/** Like `document`, with at most one other member, so that a single type or null is the only change. */
export function drawVariant(draw: Draws, document: Document, prefix: string): Document {
  const name = prefix === innerPrefix ? "tls" : "workers";
  const { [name]: old, ...others } = document;
  const retyped = typeof old === "string" ? 4 : typeof old === "number" ? String(old) : null;
  return draw.chance(0.3) ? others : { ...others, [name]: retyped };
}

/** A value for a write by hand. */
export function drawText(draw: Draws): { readonly text: string; readonly stored: NamedValue } {
  const text = draw.of(["16", "4", "true", "false", "many", "[1]", "{}"]);
  return { text, stored: namedValue(keyBytes(text)) };
}

/** Whether the leader refuses a put by hand to one of {@link probedKeys}: an independent model of src/lib/documents/misfits.ts. */
export function isRefused(
  store: ReferenceStore,
  { key, text, hasLease }: { readonly key: string; readonly text: string; readonly hasLease: boolean },
): boolean {
  const types = store.typesAt(spanOfPrefix(outerPrefix));
  const texts = textsAt(store, outerPrefix);
  if (!fits(types.get(key)?.type, text)) return true;
  const isDeployed = overlapping(store.pasts, spanOfPrefix(key)).some(({ prefix }) => key.startsWith(prefix));
  if (hasLease) return (types.has(key) || isDeployed) && key in texts;
  const parent = key.slice(0, key.lastIndexOf("/"));
  if (types.has(parent) && parent in texts) return texts[parent] !== "{}" || types.get(parent)?.type === "string";
  const isMember = (other: string): boolean =>
    other.startsWith(`${key}/`) && types.get(other)?.slashes.includes(0) === false;
  return isDeployed && text !== "{}" && Object.keys(texts).some(isMember);
}

/** Whether a write by hand may store one of the texts of {@link drawText}. */
function fits(type: ValueType | undefined, text: string): boolean {
  const patterns: Partial<Record<ValueType, RegExp>> = {
    number: /^\d+$/,
    boolean: /^(true|false)$/,
    list: /^\[/,
    mapping: /^\{/,
  };
  return patterns[type ?? "text"]?.test(text) ?? true;
}

export function documentAt(store: ReferenceStore, prefix: string, revision = store.revision): Document {
  const span = spanOfPrefix(prefix);
  const types = store.typesAt(span, revision);
  const values = new Map<string, unknown>();
  for (const [key, { type }] of types) if (type === "null") values.set(key, null);
  for (const { key, version } of store.find(span, revision)) {
    if (version.lease !== 0) continue;
    const text = textOf(version);
    const type = types.get(key)?.type ?? "text";
    const isTyped = ["number", "boolean", "list", "mapping"].includes(type) && fits(type, text);
    values.set(key, isTyped ? JSON.parse(text) : text);
  }
  const document: Document = {};
  for (const [key, value] of values) {
    const parts = key.slice(prefix.length).split("/");
    // Only the last slash of a key ever belongs to a name.
    const name = parts.splice(types.get(key)?.slashes.includes(0) === true ? -2 : -1).join("/");
    let folder = document;
    for (const part of parts) folder = (folder[part] ??= {}) as Document;
    folder[name] = value;
  }
  return document;
}

/** The text of each key of a prefix that has no lease. */
export function textsAt(store: ReferenceStore, prefix: string, revision = store.revision): Document {
  const found = store.find(spanOfPrefix(prefix), revision).filter(({ version }) => version.lease === 0);
  return Object.fromEntries(found.map(({ key, version }) => [key, textOf(version)]));
}

/** The text of each key that an apply of `document` stores. */
export function textsOf(document: Document, prefix: string): Document {
  const entries = Object.entries(document).flatMap(([name, value]): readonly (readonly [string, unknown])[] => {
    if (isRecord(value) && Object.keys(value).length > 0) return Object.entries(textsOf(value, `${prefix}${name}/`));
    return value === null ? [] : [[prefix + name, typeof value === "string" ? value : JSON.stringify(value)]];
  });
  return Object.fromEntries(entries);
}

/** Equal for equal documents, whatever the order of their members. */
export function canonical(document: unknown): string {
  return JSON.stringify(document, (_, value: unknown) =>
    isRecord(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value,
  );
}

function textOf({ value, length }: NamedValue): string {
  return longTexts.find((text) => namedValue(keyBytes(text)).value === value) ?? keyText(valueBytes({ value, length }));
}
