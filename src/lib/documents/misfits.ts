/** Which puts by hand contradict what an apply has recorded. The leader and `kv import` share this rule. */
import { isInDocument, leafOf, mayGainMembers, mayHoldKeys } from "./document.ts";
import { commonLength, leadingCount } from "../collections/sorted_keys.ts";
import { ProaError } from "../errors.ts";
import { displayKey, foldersOf, keyBytes } from "../text/key_text.ts";
import { fitsType, type KeyType, namesOf, type ValueType } from "./value_types.ts";

/** What the rule reads. A key is its `keyText`, which has one character for each byte. */
export interface RecordedKeys {
  recordOf(key: string): KeyType | null;
  /** The recorded keys that, with a slash, start `key`; the shortest first. It may list keys without a record. */
  recordedAbove(key: string): Iterable<string>;
  /** The records of the keys that start with `key` and a slash. */
  recordsBelow(key: string): Iterable<readonly [string, KeyType]>;
  /** Null if the key does not exist, or has a lease. */
  valueOf(key: string): Uint8Array | null;
  /** The keys that, with a slash, start `key`; the shortest first. It may list keys without a value. */
  keysAbove(key: string): Iterable<string>;
  /** The keys that start with `key` and a slash. It may list keys without a value. */
  keysBelow(key: string): Iterable<string>;
  /** Whether `key` lies in a deployed prefix. Records do not tell where their document begins, so a folder may be outside it. */
  isDeployed(key: string): boolean;
}

export interface HandPut {
  readonly key: string;
  readonly value: Uint8Array;
  readonly hasLease: boolean;
}

export type Misfit =
  | { readonly kind: "value"; readonly type: ValueType }
  /** `other` is the stored key in the way: the key itself, a key above it, or a key below it. */
  | { readonly kind: "lease" | "parent" | "member"; readonly other: string };

/** Stands for a value that is unknown. It conflicts with every key above and below its key. */
export const anyValue = Uint8Array.of(0x30);

/** A key may not have both a value and keys below it, if it or one of those keys has a record. */
export function misfitOf({ key, value, hasLease }: HandPut, keys: RecordedKeys): Misfit | null {
  const record = keys.recordOf(key);
  if (record !== null && !fitsType(record.type, value)) return { kind: "value", type: record.type };
  if (hasLease) {
    // Text has no record.
    const isApplied = record !== null || (keys.isDeployed(key) && isInDocument({ key: keyBytes(key), lease: 0 }));
    return isApplied && keys.valueOf(key) !== null ? { kind: "lease", other: key } : null;
  }
  if (marksFolder(key, value, keys)) return null;
  for (const other of record === null ? keys.recordedAbove(key) : keys.keysAbove(key)) {
    const stored = (record ?? keys.recordOf(other)) === null ? null : keys.valueOf(other);
    if (stored !== null && !mayBeFolder(other, stored, keys) && holds(pathOf(other, keys), key, keys))
      return { kind: "parent", other };
  }
  let path: readonly string[] | undefined;
  for (const other of record === null ? recordedKeysBelow(key, keys) : keys.keysBelow(key)) {
    if (path === undefined && mayBeFolder(key, value, keys)) return null;
    const stored = holds((path ??= pathOf(key, keys)), other, keys) ? keys.valueOf(other) : null;
    if (stored !== null && !marksFolder(other, stored, keys)) return { kind: "member", other };
  }
  return null;
}

/** Each part of `key` before a slash, the shortest first. */
export function keysAbove(key: string): readonly string[] {
  return foldersOf(key).map((folder) => folder.slice(0, -1));
}

function* recordedKeysBelow(key: string, keys: RecordedKeys): Generator<string, void, void> {
  for (const [below] of keys.recordsBelow(key)) yield below;
}

function marksFolder(key: string, value: Uint8Array, keys: RecordedKeys): boolean {
  return value.length === 0 && key.endsWith("/") && keys.recordOf(key) === null;
}

function mayBeFolder(key: string, value: Uint8Array, keys: RecordedKeys): boolean {
  const record = keys.recordOf(key) ?? undefined;
  if (record === undefined && (marksFolder(key, value, keys) || !keys.isDeployed(key))) return true;
  return mayGainMembers(leafOf(key, value, record));
}

/** Whether the document has the key `below` inside the member at `path`. */
function holds(path: readonly string[], below: string, keys: RecordedKeys): boolean {
  return startsWith(pathOf(below, keys), path) && isInDocument({ key: keyBytes(below), lease: 0 });
}

function startsWith(names: readonly string[], start: readonly string[]): boolean {
  return start.every((name, at) => name === names[at]);
}

/** The names of a key, as in a document. Without a record, every slash after the innermost recorded folder nests. */
function pathOf(key: string, keys: RecordedKeys): readonly string[] {
  const record = keys.recordOf(key);
  if (record !== null) return namesOf(key, record);
  const end = recordedFolderEnd(key, keys);
  const names = end === -1 ? [] : recordedFolder(key.slice(0, end), keys);
  return [...names, ...key.slice(end + 1).split("/")];
}

/** The position of the slash after the innermost recorded folder of `key`, or -1. It makes no lookup for each slash. */
function recordedFolderEnd(key: string, keys: RecordedKeys): number {
  let end = -1;
  for (const other of keys.recordedAbove(key)) if (mayHoldKeys(keys.recordOf(other))) end = other.length;
  const firstBelow = (folder: string) => Iterator.from(keys.recordsBelow(folder)).find(() => true);
  const folders = keysAbove(key);
  const innermost = folders[leadingCount(folders, (folder) => firstBelow(folder) !== undefined) - 1];
  if (innermost === undefined) return end;
  const endIn = ([other, record]: readonly [string, KeyType]): number =>
    namesWithin(commonLength(key, other) - 1, other, record).end;
  const first = firstBelow(innermost);
  if (first !== undefined) end = Math.max(end, endIn(first));
  if (end >= innermost.length) return end;
  // The later slashes belong to a name of the first record, but may nest in another record.
  for (const entry of keys.recordsBelow(key.slice(0, key.indexOf("/", end + 1))))
    if ((end = Math.max(end, endIn(entry))) === innermost.length) break;
  return end;
}

function recordedFolder(folder: string, keys: RecordedKeys): readonly string[] {
  for (const [key, record] of keys.recordsBelow(folder)) {
    const { names, end } = namesWithin(folder.length, key, record);
    if (end === folder.length) return names;
  }
  return namesOf(folder, keys.recordOf(folder) ?? { slashes: [] });
}

/** The names of `key` that lie within its first `length` characters, and where they end; -1 for none. */
function namesWithin(length: number, key: string, record: KeyType): { names: readonly string[]; end: number } {
  const names = namesOf(key, record);
  let end = key.length;
  while (end > length) end -= 1 + (names.pop()?.length ?? 0);
  return { names, end };
}

const expectations: Partial<Record<ValueType, string>> = {
  number: "a number, such as 16 or 0.5",
  boolean: "true or false",
  list: 'a JSON array, such as ["a","b"]',
  mapping: 'a JSON object, such as {"a":1}',
  bigint: "an integer",
};

const hints: Record<Misfit["kind"], string> = {
  value: "to change the type, apply a file that gives the key a value of the new type",
  lease: "write the value without a lease, and revert it later",
  parent: "to turn a value into a mapping, apply a file that has the mapping, or delete the value first",
  member: "write the keys of the mapping one by one; to replace the mapping, apply a file that has the value",
};

/** The error names a type or another key only if `mayRead` allows that key. */
export function misfitError(
  action: string,
  { key, misfit }: { readonly key: string; readonly misfit: Misfit },
  mayRead: (key: Uint8Array) => boolean = () => true,
): ProaError {
  const about = keyBytes(misfit.kind === "value" ? key : misfit.other);
  const problem = problemOf(misfit, mayRead(about) ? displayKey(about) : null);
  return new ProaError("INVALID_REQUEST", { action, problem }, { reason: "wrong_type", hint: hints[misfit.kind] });
}

function problemOf(misfit: Misfit, name: string | null): string {
  switch (misfit.kind) {
    case "value":
      return name === null
        ? "the value does not have the type that an apply has recorded"
        : `an apply has recorded the type ${misfit.type}, so the value must be ${expectations[misfit.type] ?? misfit.type}`;
    case "lease":
      return "the key is part of an applied configuration, and a lease would remove it from that configuration at once";
    case "parent":
      return `${name ?? "a key above it"} is a value of an applied configuration, so it cannot have keys below it`;
    case "member":
      return `it is a mapping of an applied configuration${name === null ? "" : `, with keys such as ${name}`}, so it cannot have a value`;
  }
}
