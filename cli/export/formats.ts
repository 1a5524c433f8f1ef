/** Writes keys as nested JSON, YAML, `.env` or files. A key that an import would not restore exactly is an error. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { twinReason, twinsOf } from "./twin_names.ts";
import { isSkippedName } from "../import/directory.ts";
import { documentBytesMax } from "../import/documents.ts";
import { envName } from "../import/env_pairs.ts";
import { markComment, markedJsonName, marksFileName } from "../import/lease_marks.ts";
import { depthMax } from "../import/tree.ts";
import { windowsPath } from "../input/escaped_field.ts";
import { escapeBytes, escapeControls } from "../output/escape.ts";
import { fillDirectory } from "../../src/lib/atomic_file.ts";
import { hasCode, orNull, writeError } from "../../src/lib/system_errors.ts";
import { ProaError, unlessFailed } from "../../src/lib/errors.ts";
import { utf8Text } from "../../src/lib/key_text.ts";

export interface ExportItem {
  /** The full key, for error messages. */
  readonly key: Uint8Array;
  /** The key without the exported prefix. */
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /** Whether the key has a lease, so that an import must skip it. */
  readonly isMarked?: boolean;
}

type Leaf = string | Uint8Array | { readonly markedValue: string };
type Tree = Map<string, Tree | Leaf>;

/** The text of a file with these keys. Throws USAGE, naming a key that the format cannot hold, and TOO_LARGE. */
export async function exportText(items: readonly ExportItem[], format: "json" | "yaml" | "env"): Promise<string> {
  if (format === "env") return items.map((item) => commentsOf([item]) + envLine(item)).join("");
  const text = format === "yaml" ? (await yamlText(items)) + commentsOf(items) : jsonText(items);
  if (Buffer.byteLength(text) > documentBytesMax) throw documentTooLarge();
  return text;
}

export function documentTooLarge(): ProaError {
  return new ProaError("TOO_LARGE", `Cannot export: this format holds at most ${documentBytesMax} bytes`, {
    hint: "use a longer --prefix, or the default format, which has no limit",
  });
}

/** Writes one file for each key into a new or empty directory. Checks all keys before it writes. */
export function exportDirectory(items: readonly ExportItem[], directory: string): void {
  treeOf(items, (item) => {
    const reason = whyNotAPath(nameOf(item));
    if (reason !== null) throw cannotExport(item, reason);
    return "";
  });
  if (existsSync(directory) && !readdirSync(resolve(directory)).every(isSkippedName))
    throw new ProaError("USAGE", `Cannot export to ${directory}: the directory is not empty`, {
      hint: "specify a new directory",
    });
  fillDirectory(directory, (staging) => {
    // Each name is created exactly once, so that a file system that ignores case cannot merge two of them.
    const created = new Set([staging]);
    const createParent = (path: string): void => {
      if (created.has(dirname(path))) return;
      createParent(dirname(path));
      mkdirSync(dirname(path), 0o700);
      created.add(dirname(path));
    };
    for (const item of items) {
      const path = join(staging, nameOf(item));
      try {
        createParent(path);
        writeFileSync(path, item.value, { flag: "wx", mode: 0o600 });
      } catch (cause) {
        throw fileError(cause, item);
      }
    }
    const comments = commentsOf(items);
    if (comments !== "") writeFileSync(join(staging, marksFileName), comments, { mode: 0o600 });
  });
}

function fileError(cause: unknown, { key }: ExportItem): unknown {
  const what = `the file for ${escapeBytes(key)}`;
  const path = hasCode(cause, "EEXIST") ? (cause as NodeJS.ErrnoException).path : undefined;
  if (path === undefined) return writeError(cause, what);
  const [directory, name] = [dirname(path), basename(path)];
  const twin = orNull(() => twinsOf([name], { directory, listed: readdirSync(directory) }))?.get(name);
  if (twin === undefined) return writeError(cause, what);
  return new ProaError("LOCAL_RESOURCE", `Cannot write ${what}: ${escapeControls(twinReason(name, twin))}`, {
    hint: "rename one of the keys, or export to a file such as keys.jsonl",
    cause,
  });
}

function commentsOf(items: readonly ExportItem[]): string {
  return items.map(({ name, isMarked }) => (isMarked === true ? markComment(name) : "")).join("");
}

/** The file names that Windows forbids, alters or takes for something else: a path, a stream, a device, or `.git`. */
const notOnWindows = [
  /[<>:"\\|?*]|[^ -\uffff]|[. ]$/,
  /^(?:con|prn|aux|nul|conin\$|conout\$|(?:com|lpt)[\d¹²³]) *(?:\.|$)/i,
  /^(?:\.git|git~1)$/i,
];

/** Why the part of a key after its prefix cannot name a file inside a directory; null if it can. */
export function whyNotAPath(path: string, platform: string = process.platform): string | null {
  const isFileName = (name: string): boolean =>
    !/^\.?$|\0/.test(name) &&
    !isSkippedName(name) &&
    Buffer.byteLength(name) <= 255 &&
    (platform !== "win32" || !notOnWindows.some((pattern) => pattern.test(name)));
  const invalidName = path.split("/").find((name) => !isFileName(name));
  if (invalidName === "") return emptyPartReason(path);
  return invalidName === undefined ? null : `${JSON.stringify(invalidName)} cannot be used as a file name`;
}

function emptyPartReason(path: string): string {
  if (path === "") return "it is the prefix itself, so no file name remains";
  if (path.startsWith("/")) return "its path has an empty part; --prefix should end with a slash";
  return path.endsWith("/") ? "it ends with a slash, like a folder of Consul" : "its path has an empty part";
}

function jsonText(items: readonly ExportItem[]): string {
  const tree = treeOf(items, (item) => {
    if (item.isMarked !== true) return textOf(item);
    const name = nameOf(item).split("/").at(-1) ?? "";
    if (markedJsonName(name) === null) throw cannotExport(item, "its name has no character that can mark its lease");
    return { markedValue: textOf(item) };
  });
  // No key has a lone surrogate, so one can stand for the mark until the text exists.
  const memberOf = ([name, child]: [string, Tree | Leaf]): [string, unknown] =>
    typeof child === "object" && "markedValue" in child ? [`${name}\ud800`, child.markedValue] : [name, child];
  const replacer = (_name: string, value: unknown): unknown =>
    value instanceof Map ? Object.fromEntries(Array.from(value as Tree, memberOf)) : value;
  const text = JSON.stringify(tree, replacer, 2);
  const withMark = (_: string, indent: string, written: string): string =>
    `${indent}"${markedJsonName(String(JSON.parse(`"${written}"`)))}"`;
  return `${text.replace(/^( +)"((?:[^"\\\n]|\\[^\n])*)\\ud800"/gm, withMark)}\n`;
}

async function yamlText(items: readonly ExportItem[]): Promise<string> {
  const [{ stringify }, { readYaml }] = await Promise.all([import("yaml"), import("../import/yaml_pairs.ts")]);
  // YAML forbids most control characters, and parsers disagree about the Unicode line separators.
  const isText = (text: string): boolean => !/[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/.test(text);
  const tree = treeOf(items, ({ value }) => {
    const text = utf8Text(value);
    return text !== null && isText(text) ? text : value;
  });
  const firstChanged = (text: string): ExportItem | undefined => {
    const pairs = unlessFailed(() => readYaml(text, true).pairs) ?? [];
    const read = new Map(pairs.map(({ command }) => [utf8Text(command.key), command.value]));
    return items.find(
      (item) => !read.has(nameOf(item)) || Buffer.compare(read.get(nameOf(item)) ?? item.value, item.value) !== 0,
    );
  };
  const options = { compat: "yaml-1.1", customTags: ["binary" as const], lineWidth: 0, directives: true };
  const readable = stringify(tree, options);
  if (areOrdinary(items)) return readable;
  if (!readable.includes("\ufeff") && firstChanged(readable) === undefined) return readable;
  const quoted = stringify(tree, { ...options, defaultStringType: "QUOTE_DOUBLE", doubleQuotedAsJSON: true });
  const changed = firstChanged(quoted);
  if (changed !== undefined) throw cannotExport(changed, "an import of the YAML would not restore it");
  return quoted;
}

/**
 * Whether the YAML of these keys need not be read back, which takes three times as long as writing it. That holds for plain
 * names with one line of ASCII each, unless the document could be taken for an object of Kubernetes, or is too large.
 */
function areOrdinary(items: readonly ExportItem[]): boolean {
  let bytes = 0;
  return items.every((item) => {
    const [name, text] = [nameOf(item), utf8Text(item.value)];
    bytes += item.name.length + item.value.length;
    const isPlainName = name.length <= 255 && /^\w[\w.-]*(?:\/\w[\w.-]*)*$/.test(name) && name !== "kind";
    return isPlainName && text !== null && /^(?:[\w/[{][ -~]*)?$/.test(text) && bytes <= documentBytesMax;
  });
}

/** Quoted so that a shell which sources the file expands nothing. */
function envLine(item: ExportItem): string {
  const [name, text] = [nameOf(item), textOf(item)];
  if (!envName.test(name)) throw cannotExport(item, `${JSON.stringify(name)} is not a variable name`);
  if (/\0|\n\ufeff/.test(text)) throw cannotExport(item, "a .env file cannot hold a NUL byte or a byte order mark");
  if (/^[\w@%+=:,./-]+$/.test(text) && !text.startsWith("-") && !/^sep$/i.test(name)) return `${name}=${text}\n`;
  if (!/['\r]/.test(text)) return `${name}='${text}'\n`;
  const escaped = text.replace(/["\\$`]/g, "\\$&").replaceAll("\r", "\\r");
  if (windowsPath.test(escaped)) throw cannotExport(item, "its escaped value would be read as a Windows path");
  return `${name}="${escaped}"\n`;
}

function treeOf(items: readonly ExportItem[], leafOf: (item: ExportItem) => Leaf): Tree {
  const root: Tree = new Map();
  for (const item of items) {
    const names = nameOf(item).split("/");
    if (names.length > depthMax) throw cannotExport(item, `it has more than ${depthMax} levels`);
    const last = names.pop() ?? "";
    let tree = root;
    for (const name of names) {
      const child = tree.get(name) ?? new Map<string, Tree>();
      if (!(child instanceof Map))
        throw cannotExport(item, `its parent ${JSON.stringify(name)} is a key with a value of its own`);
      tree.set(name, child);
      tree = child;
    }
    if (tree.has(last)) throw cannotExport(item, "it has both a value and keys below it");
    tree.set(last, leafOf(item));
  }
  return root;
}

function nameOf(item: ExportItem): string {
  const name = utf8Text(item.name);
  if (name === null) throw cannotExport(item, "the key is not UTF-8");
  return name;
}

function textOf(item: ExportItem): string {
  const text = utf8Text(item.value);
  if (text === null) throw cannotExport(item, "its value is not UTF-8");
  return text;
}

function cannotExport({ key }: ExportItem, reason: string): ProaError {
  return new ProaError("USAGE", `Cannot export ${escapeBytes(key)} in this format: ${escapeControls(reason)}`, {
    hint: "the default format, jsonl, holds every key",
  });
}
