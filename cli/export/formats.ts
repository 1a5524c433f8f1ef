/** Writes keys as nested JSON, YAML, `.env` or files. A key that the format cannot hold is an error. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { twinReason, twinsOf } from "./twin_names.ts";
import { yamlText } from "./yaml_text.ts";
import { isSkippedName } from "../import/directory.ts";
import { documentBytesMax } from "../import/documents.ts";
import { envName } from "../import/env_pairs.ts";
import { markComment, markedJsonName, marksFileName } from "../import/lease_marks.ts";
import { depthMax } from "../import/tree.ts";
import { escapeBytes, escapeControls } from "../output/escape.ts";
import { isReservedVariable, variableNameOf } from "../process/variable_names.ts";
import { fillDirectory } from "../../src/lib/files/atomic_file.ts";
import { DocumentError, documentOf, type Mapping, type TypedKeys } from "../../src/lib/documents/document.ts";
import { jsonText } from "../../src/lib/documents/document_json.ts";
import { hasCode, orNull, writeError } from "../../src/lib/system_errors.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { utf8Text } from "../../src/lib/text/key_text.ts";

export interface ExportItem {
  /** The full key, for error messages. */
  readonly key: Uint8Array;
  /** The key without the exported prefix. */
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /** Whether the key has a lease, so that an import must skip it. */
  readonly isMarked?: boolean;
  /** Whether the key is named by its lease, so that its name differs with each run of its program. */
  readonly isOptional?: boolean;
}

/** The exported prefix, and the types of its keys. */
type Recorded = Omit<TypedKeys, "items">;
type Tree = Map<string, Tree | null>;

const nothingRecorded: Recorded = { prefix: new Uint8Array(0), types: new Map() };

/** The text of a file with these keys. Throws USAGE, naming a key that the format cannot hold, and TOO_LARGE. */
export function exportText(
  items: readonly ExportItem[],
  format: "json" | "yaml" | "env",
  recorded = nothingRecorded,
): string {
  if (format === "env") return envText(items);
  try {
    const document = documentOfItems(items, recorded);
    const text = format === "yaml" ? yamlText(document) + commentsOf(items) : markedJson(items, document);
    if (Buffer.byteLength(text) > documentBytesMax) throw documentTooLarge();
    const kind = document.get("kind");
    if (format === "yaml" && document.has("apiVersion") && kind !== undefined && !(kind instanceof Map))
      if (/^(?:ConfigMap|Secret|List)$/.test(kind.text))
        throw new DocumentError(Buffer.from(kind.key), "an import would take the YAML for an object of Kubernetes");
    return text;
  } catch (error) {
    throw error instanceof DocumentError ? cannotExport(error, error.problem) : error;
  }
}

export function documentTooLarge(): ProaError {
  return new ProaError("TOO_LARGE", `Cannot export: this format holds at most ${documentBytesMax} bytes`, {
    hint: "use a longer --prefix, or the default format, which has no limit",
  });
}

/** Writes one file for each key into a new or empty directory. Checks all keys before it writes. */
export function exportDirectory(items: readonly ExportItem[], directory: string): void {
  checkPaths(items);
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

/** The caller has decided which keys with a lease the export has. */
function documentOfItems(items: readonly ExportItem[], { prefix, types }: Recorded): Mapping {
  return documentOf({ prefix, types, items: items.map(({ key, value }) => ({ key, value, lease: 0 })) });
}

function markedJson(items: readonly ExportItem[], document: Mapping): string {
  const marked = new Set(items.flatMap(({ key, isMarked }) => (isMarked === true ? utf8Text(key) : [])));
  return jsonText(document, (name, { key }) => {
    if (!marked.has(key)) return JSON.stringify(name);
    const written = markedJsonName(name);
    if (written === null)
      throw new DocumentError(Buffer.from(key), "its name has no character that can mark its lease");
    return `"${written}"`;
  });
}

/**
 * If every key is a variable name already, the names stay as they are, so an import restores them. Otherwise all keys get the
 * names of `proa run`. A key with a lease comes and goes, so it does not rename the others.
 */
function envText(all: readonly ExportItem[]): string {
  const items = all.filter(({ key, value }) => value.length > 0 || key.at(-1) !== 0x2f); // without the marks of folders
  const keepsNames = items.every((item) => item.isMarked === true || envName.test(nameOf(item)));
  const named = new Map<string, ExportItem>();
  for (const item of items) {
    const given = nameOf(item);
    const name = keepsNames && envName.test(given) ? given : variableNameOf(given);
    if (name !== given && item.isOptional === true) throw cannotExport(item, "its lease cannot name a variable");
    if (name === "") throw cannotExport(item, "no name is left without the prefix");
    if (name !== given && isReservedVariable(name)) throw cannotExport(item, `the variable ${name} is reserved`);
    const other = named.get(name);
    if (other !== undefined) throw cannotExport(item, `${escapeBytes(other.key)} also gives ${name}`);
    named.set(name, item);
  }
  const lines = named
    .entries()
    .map(([name, item]) => commentsOf([{ ...item, name: Buffer.from(name) }]) + envLine(name, item));
  return [...lines].join("");
}

/** Quoted so that a shell expands nothing. Shells, Node.js and dotenv have no escape in common, so none is written. */
function envLine(name: string, item: ExportItem): string {
  const text = textOf(item);
  if (/\0|\n\ufeff/.test(text)) throw cannotExport(item, "a .env file cannot hold a NUL byte or a byte order mark");
  if (/^[\w@%+=:,./-]+$/.test(text) && !text.startsWith("-") && !/^sep$/i.test(name)) return `${name}=${text}\n`;
  if (/\r|\\$/.test(text))
    throw cannotExport(item, "programs read a carriage return or a final backslash in a .env file differently");
  if (!text.includes("'")) return `${name}='${text}'\n`;
  if (/["\\$`]/.test(text))
    throw cannotExport(item, "programs read an apostrophe beside a double quote, backslash, $ or backtick differently");
  return `${name}="${text}"\n`;
}

function checkPaths(items: readonly ExportItem[]): void {
  const root: Tree = new Map();
  for (const item of items) {
    const names = nameOf(item).split("/");
    if (names.length > depthMax) throw cannotExport(item, `it has more than ${depthMax} levels`);
    const last = names.pop() ?? "";
    let tree = root;
    for (const name of names) {
      const child: Tree | null = tree.getOrInsertComputed(name, () => new Map());
      if (child === null)
        throw cannotExport(item, `its parent ${JSON.stringify(name)} is a key with a value of its own`);
      tree = child;
    }
    if (tree.has(last)) throw cannotExport(item, "it has both a value and keys below it");
    const reason = whyNotAPath(nameOf(item));
    if (reason !== null) throw cannotExport(item, reason);
    tree.set(last, null);
  }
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

function cannotExport({ key }: Pick<ExportItem, "key">, reason: string): ProaError {
  return new ProaError("USAGE", `Cannot export ${escapeBytes(key)} in this format: ${escapeControls(reason)}`, {
    hint: "the default format, jsonl, holds every key",
  });
}
