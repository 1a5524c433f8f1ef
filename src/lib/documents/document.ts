/** The inverse of an apply: turns the keys of a prefix and their recorded types into a document. It needs no schema. */
import { ProaError } from "../errors.ts";
import { readJsonText, stringEnd } from "../text/json.ts";
import { displayKey, utf8Text } from "../text/key_text.ts";
import { lockPrefix } from "../cluster/lock_prefix.ts";
import { type KeyType, namesOf, numberOf, typedValue, type ValueType } from "./value_types.ts";

/** The keys under a prefix and their recorded types, at one revision and in any order. */
export interface TypedKeys {
  readonly prefix: Uint8Array;
  readonly items: Iterable<{ readonly key: Uint8Array; readonly value: Uint8Array; readonly lease: number }>;
  /** By the `keyText` of the whole key, which has one character for each byte. */
  readonly types: ReadonlyMap<string, KeyType>;
}

/** Members by name, in the order of their keys. */
export type Mapping = Map<string, Mapping | Leaf>;

/** The value of one key, or a null. */
export interface Leaf {
  /** The full key. */
  readonly key: string;
  /** `text` if no type is recorded, or if the text does not fit it. `bytes` also for any value that is not UTF-8. */
  readonly type: ValueType;
  /** Empty for a null, and for a value that is not UTF-8. */
  readonly text: string;
  readonly bytes: Uint8Array;
  /** See {@link KeyType.numbers}. */
  readonly numbers: readonly number[];
}

/** The keys do not form a document. */
export class DocumentError extends ProaError {
  constructor(
    readonly key: Uint8Array,
    problem: string,
  ) {
    super("INVALID_REQUEST", { action: `read ${displayKey(key)} as part of a document`, problem });
  }
}

/** Divides a key without recorded names. `folder` holds the first names, and `rest` is the remainder of the key. */
export type Divider = (leaf: Leaf, folder: readonly string[], rest: string) => readonly string[];

/** Deeper mappings would overflow the stack of recursive code. */
const depthMax = 1000;
/** The work of one step. A key counts 1, and 1 more for each 32 characters, which may be 32 mappings. */
const stepWorkMax = 128;
const nestAll: Divider = (_leaf, _folder, rest) => rest.split("/");
const noRecord: KeyType = { type: "text", slashes: [], numbers: [] };
const noBytes = new Uint8Array();
const lockStart = new TextEncoder().encode(lockPrefix);

/** Locks and keys with a lease belong to running programs, and are not part of a document. */
export function isInDocument({ key, lease }: { readonly key: Uint8Array; readonly lease: number }): boolean {
  return lease === 0 && (key[0] !== lockStart[0] || lockStart.some((byte, at) => key[at] !== byte));
}

/**
 * Throws a {@link DocumentError} for a key that is not UTF-8, is nested too deeply, or has both a value and keys below it.
 * Without `divide`, every slash nests that no record assigns to a name.
 */
export function documentOf(keys: TypedKeys, divide?: Divider): Mapping {
  const steps = documentSteps(keys, divide);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** {@link documentOf} in short steps, between which the caller can pause. `keys` must not change meanwhile. */
export function* documentSteps(keys: TypedKeys, divide = nestAll): Generator<void, Mapping, void> {
  const start = utf8Text(keys.prefix)?.length ?? 0;
  const endsStep = stepCounter();
  const entries: { readonly leaf: Leaf; readonly record: KeyType | undefined }[] = [];
  const replacedNulls = new Set<string>();
  for (const item of keys.items) {
    if (endsStep(item.key.length)) yield;
    if (!isInDocument(item)) continue;
    const key = utf8Text(item.key);
    if (key === null) throw new DocumentError(item.key, "the key is not UTF-8");
    const record = keys.types.get(key.length === item.key.length ? key : Buffer.from(item.key).toString("latin1"));
    if (record?.type === "null") replacedNulls.add(key);
    entries.push({ leaf: leafOf(key, item.value, record), record });
  }
  for (const [bytes, record] of keys.types) {
    const key = record.type === "null" ? textOfKey(bytes) : null;
    if (key !== null && !replacedNulls.has(key))
      entries.push({ leaf: { key, type: "null", text: "", bytes: noBytes, numbers: [] }, record });
  }

  const root: Mapping = new Map();
  let folders: Folder | undefined;
  for (const { leaf, record } of entries.sort((a, b) => (a.leaf.key < b.leaf.key ? -1 : 1))) {
    if (endsStep(leaf.key.length)) yield;
    const path = leaf.key.slice(start);
    if (record !== undefined) {
      insert(root, namesOf(path, record), leaf);
      continue;
    }
    folders ??= yield* recordedFolders(keys.types, start);
    const [folder, rest] = withinFolder(path, folders);
    // Consul marks a folder with an empty key that ends in a slash.
    const marksFolder = leaf.bytes.length === 0 && (rest === "" || rest.endsWith("/"));
    if (!marksFolder) insert(root, [...folder, ...divide(leaf, folder, rest)], leaf);
    else insert(root, [...folder, ...rest.split("/").slice(0, -1)], leaf, true);
  }
  return root;
}

/** The value of an existing key. `record` is undefined if the key has none. */
export function leafOf(key: string, bytes: Uint8Array, record = noRecord): Leaf {
  const text = utf8Text(bytes);
  if (text === null || record.type === "bytes") return { key, type: "bytes", text: text ?? "", bytes, numbers: [] };
  const isJson = record.type === "list" || record.type === "mapping";
  const fits = (!isJson || readJsonText(text).ok) && typedValue(record, text) !== undefined;
  const { type, numbers } = fits ? record : noRecord;
  return { key, type, text, bytes, numbers };
}

/**
 * The value of a leaf. `number` converts the exact spelling of each number, also inside a list. `untyped` converts an item of a
 * list that has no type, such as `0644`.
 */
export function leafValue(
  { type, text, bytes, numbers }: Leaf,
  number: (spelling: string) => unknown,
  untyped = (spelling: string): unknown => spelling,
): unknown {
  switch (type) {
    case "text":
    case "string":
      return text;
    case "null":
      return null;
    case "bytes":
      return new Uint8Array(bytes);
    case "boolean":
      return typedValue({ type, numbers }, text);
    case "number":
    case "bigint":
      return number(text.trim());
    case "list":
    case "mapping":
      return JSON.parse(taggedJson(text, numbers), (_, value: unknown) => {
        if (typeof value !== "string") return value;
        const spelling = value.slice(1);
        if (!value.startsWith("n")) return spelling;
        return numberOf(spelling) === null ? untyped(spelling) : number(spelling);
      });
  }
}

/** Turns each number of valid JSON into a string that begins with `n`, and prepends `s` to each other string value. */
function taggedJson(json: string, numbers: readonly number[]): string {
  const listed = new Set(numbers);
  const token = /"|-?\d[\d.e+-]*/gi;
  const colon = /\s*:/y;
  let [tagged, end, strings] = ["", 0, 0];
  for (let found = token.exec(json); found !== null; found = token.exec(json)) {
    tagged += json.slice(end, found.index);
    const isString = found[0] === '"';
    if (isString) token.lastIndex = stringEnd(json, found.index) + 1;
    end = colon.lastIndex = token.lastIndex;
    const inner = isString ? json.slice(found.index + 1, end - 1) : found[0];
    if (colon.test(json)) tagged += `"${inner}"`;
    else tagged += `"${!isString || listed.has(strings++) ? "n" : "s"}${inner}"`;
  }
  return tagged + json.slice(end);
}

function stepCounter(): (keyLength: number) => boolean {
  let work = 0;
  return (keyLength) => {
    work = (work >= stepWorkMax ? 0 : work) + 1 + (keyLength >> 5);
    return work >= stepWorkMax;
  };
}

/** A tree with one level for each slash, so that its size is linear in the length of the keys. */
interface Folder {
  inner: Map<string, Folder> | null;
  /** The first `depth` of these names lead to the folder. */
  names: readonly string[];
  /** 0 if no record ends a name here. */
  depth: number;
}

/** The names of each recorded path, and of the paths above it. The record of a deleted key counts too. */
function* recordedFolders(types: TypedKeys["types"], start: number): Generator<void, Folder, void> {
  const newFolder = (): Folder => ({ inner: null, names: [], depth: 0 });
  const root = newFolder();
  const endsStep = stepCounter();
  for (const [bytes, record] of types) {
    if (endsStep(bytes.length)) yield;
    const names = namesOf(textOfKey(bytes)?.slice(start) ?? "", record);
    let folder = root;
    const ends = (mayHoldKeys(record) ? names : names.slice(0, -1)).map((name) => {
      for (const part of name.split("/"))
        folder = (folder.inner ??= new Map<string, Folder>()).getOrInsertComputed(part, newFolder);
      return folder;
    });
    for (let end = ends.pop(); end !== undefined; end = ends.pop()) {
      const depth = ends.length + 1;
      if (end.depth > 0 && depth < names.length) break;
      end.names = names;
      end.depth = depth;
    }
  }
  return root;
}

/** Whether the key of `record` is a recorded folder itself. */
export function mayHoldKeys(record: KeyType | null): boolean {
  return record?.type === "mapping" || record?.type === "null";
}

function textOfKey(bytes: string): string | null {
  return /[\x80-\xff]/.test(bytes) ? utf8Text(Buffer.from(bytes, "latin1")) : bytes;
}

/** The names of the innermost recorded folder that holds `path`, and the remainder of the path. */
function withinFolder(path: string, root: Folder): [readonly string[], string] {
  let [innermost, restStart] = [root, 0];
  let folder: Folder | undefined = root;
  for (let start = 0, end = path.indexOf("/"); end !== -1; start = end + 1, end = path.indexOf("/", start)) {
    folder = folder.inner?.get(path.slice(start, end));
    if (folder === undefined) break;
    if (folder.depth > 0) [innermost, restStart] = [folder, end + 1];
  }
  return [innermost.names.slice(0, innermost.depth), path.slice(restStart)];
}

/** A parent precedes the keys below it. A null and the mark of a folder give way to a value. */
function insert(root: Mapping, names: readonly string[], leaf: Leaf, marksFolder = false): void {
  if (names.length > depthMax) throw new DocumentError(Buffer.from(leaf.key), "the key is nested too deeply");
  let mapping = root;
  for (const name of marksFolder ? names : names.slice(0, -1)) {
    let member = mapping.get(name);
    if (!(member instanceof Map)) {
      if (member !== undefined && !mayGainMembers(member)) {
        if (leaf.type === "null" || marksFolder) return;
        const problem = `it has both a value and keys below it, such as ${displayKey(Buffer.from(leaf.key))}`;
        throw new DocumentError(Buffer.from(member.key), problem);
      }
      mapping.set(name, (member = new Map()));
    }
    mapping = member;
  }
  if (!marksFolder) mapping.set(names.at(-1) ?? "", leaf.type === "mapping" && mayGainMembers(leaf) ? new Map() : leaf);
}

/** An apply that records no types also stores an empty mapping as `{}`. */
export function mayGainMembers({ type, text }: Leaf): boolean {
  return type === "null" || ((type === "mapping" || type === "text") && /^\s*\{\s*\}\s*$/.test(text));
}
