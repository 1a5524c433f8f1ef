/**
 * Implements `proa kv watch --write`: makes a file equal to a key, or the files of a directory equal to the keys under a
 * prefix. It removes only what its record lists, and follows no symbolic link inside that directory.
 */
import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import type { Context } from "../../context.ts";
import { whyNotAPath } from "../../export/formats.ts";
import { escapeBytes, escapeControls } from "../../output/escape.ts";
import { jsonLine, warn } from "../../output/output.ts";
import type { EventHandler } from "./watch_exec.ts";
import type { Client } from "../../../src/client/client.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { type FileContent, ownerForFilesIn, replaceFiles } from "../../../src/lib/atomic_file.ts";
import { crc32 } from "../../../src/lib/checksum.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { isRecord, parseJson } from "../../../src/lib/json.ts";
import { utf8Text } from "../../../src/lib/key_text.ts";
import { orNull, wrapWriteErrors } from "../../../src/lib/system_errors.ts";

interface WriteRequest {
  readonly path: string;
  /** One key, or the range of the prefix `start`. */
  readonly selection: { readonly key: Uint8Array } | { readonly start?: Uint8Array };
  /** How many states to write. The first one counts even if the files already hold it. */
  readonly count: number;
  readonly handler: EventHandler | null;
  readonly signal: AbortSignal;
}

/** Leaves room for a temporary name within the path limit of macOS. */
const pathBytesMax = 990;

export async function keepFilesCurrent(client: Client, request: WriteRequest, context: Context): Promise<void> {
  const { path, selection, handler, signal } = request;
  const files = new Files(request, context.globals.space ?? "default");
  let states = 0;
  for await (const { revision, items } of client.mirror(selection, { signal })) {
    const { written, removed } = files.update(items);
    const summary = `rev=${revision} written=${written} removed=${removed}`;
    if ("key" in selection && items.length === 0)
      warn(`the key does not exist at revision ${revision}, so ${path} is unchanged`);
    else if (written + removed > 0 || states === 0) {
      context.output.confirmation({ revision, written, removed }, summary);
      states++;
    }
    if (files.needsReload && handler !== null) {
      await handler.run({ revision });
      files.record({ needsReload: false });
    }
    if (states === request.count) return;
  }
}

class Files {
  needsReload = false;
  /** The paths under `root` that belong to keys. Those of directories end with a slash. */
  private names: readonly string[] = [];
  /** The versions that are known to be on disk. */
  private current = new WeakSet<KeyValue>();
  private readonly prefix: Uint8Array | null;
  private readonly root: string;
  private readonly recordPath: string;
  /** Short and hidden, so that a program that reads the whole directory ignores the temporary files. */
  private readonly temporaryPrefix: string;

  constructor(
    private readonly request: WriteRequest,
    space: string,
  ) {
    const { path, selection } = request;
    this.prefix = "key" in selection ? null : (selection.start ?? null);
    this.root = this.prefix === null ? dirname(path) : path;
    this.makeRoot();
    // Each watch has its own record, so that two watches of one directory do not remove each other's files.
    const id = crc32(this.prefix ?? Buffer.from(basename(path)), crc32(Buffer.from(this.prefix === null ? "" : space)));
    this.recordPath = join(this.root, `..proa-watch-${id.toString(16)}`);
    this.temporaryPrefix = `..proa${id.toString(16)}`;
    this.readRecord();
    // A run that was killed has left its temporary files, which may hold the values of deleted keys.
    for (const parent of new Set(["", ...this.names.flatMap(parentsOf)]))
      for (const name of orNull(() => fs.readdirSync(join(this.root, parent))) ?? [])
        if (name.startsWith(`${this.temporaryPrefix}.`)) fs.rmSync(join(this.root, parent, name), { force: true });
  }

  /** Returns whether the directory was missing. */
  private makeRoot(): boolean {
    const hint = "specify a directory that this user can write";
    if (orNull(() => fs.statSync(this.root).isDirectory()) === false)
      throw new ProaError("LOCAL_RESOURCE", `Cannot write into ${this.root}: it is not a directory`, { hint });
    return wrapWriteErrors(this.root, () => fs.mkdirSync(this.root, { recursive: true }), hint) !== undefined;
  }

  private readRecord(): void {
    const status = fs.lstatSync(this.recordPath, { throwIfNoEntry: false });
    if (status === undefined) return;
    const saved = status.isFile() ? parseJson(fs.readFileSync(this.recordPath)) : null;
    if (!isRecord(saved) || saved["version"] !== 1 || !Array.isArray(saved["files"]))
      throw new ProaError("USAGE", `Cannot read the list of written files in ${this.recordPath}`, {
        hint: "delete it",
      });
    this.names = saved["files"].map(String).filter((name) => whyNotAPath(name.replace(/\/$/, "")) === null);
    this.needsReload = saved["reload"] === true;
  }

  /** Makes the files equal to `items`. Each change is recorded first, so that a later run can finish it. */
  update(items: readonly KeyValue[]): { readonly written: number; readonly removed: number } {
    const { prefix, root, request, temporaryPrefix } = this;
    if (this.makeRoot()) [this.current, this.names] = [new WeakSet(), []];
    const needsReload = this.needsReload || request.handler !== null;
    const nameOf = ({ key }: KeyValue): string | null => utf8Text(key.subarray(prefix?.length));
    const wanted = new Set(items.map(nameOf).flatMap((name) => (name === null ? [] : [name, ...parentsOf(name)])));
    const stale = this.names.filter((name) => !wanted.has(name));
    if (stale.length > 0) this.record({ needsReload });
    const removed = stale
      .sort()
      .reverse()
      .filter((name) => this.remove(name)).length;
    const owned = new Set(this.names.filter((name) => wanted.has(name)));
    const changed = new Map<string, Uint8Array>();
    for (const item of items.filter((each) => !this.current.has(each))) {
      const name = nameOf(item) ?? "\0";
      const obstacle = prefix === null ? null : this.obstacleTo(name, changed);
      if (obstacle !== null) {
        warn(`skipped the key ${escapeBytes(item.key)}: ${escapeControls(obstacle)}`);
        continue;
      }
      const path = prefix === null ? request.path : join(root, name);
      const isFile = fs.statSync(path, { throwIfNoEntry: false })?.isFile() === true;
      if (!isFile || orNull(() => fs.readFileSync(path))?.equals(item.value) !== true) changed.set(path, item.value);
      this.current.add(item);
      if (prefix === null) continue;
      for (const parent of parentsOf(name)) if (this.makeDirectory(join(root, parent))) owned.add(parent);
      owned.add(name);
    }
    this.record({ names: [...owned], needsReload: changed.size > 0 ? needsReload : this.needsReload });
    replaceFiles([...changed].map(([path, content]) => ({ ...fileContent(path, content), temporaryPrefix })));
    return { written: changed.size, removed };
  }

  record({
    names = this.names,
    needsReload,
  }: {
    readonly names?: readonly string[];
    readonly needsReload: boolean;
  }): void {
    if (needsReload === this.needsReload && names.join("\0") === this.names.join("\0")) return;
    [this.names, this.needsReload] = [names, needsReload];
    const content = jsonLine({ version: 1, reload: needsReload, files: names });
    if (names.length === 0 && !needsReload) fs.rmSync(this.recordPath, { force: true });
    else
      replaceFiles([
        { path: this.recordPath, content, owner: ownerForFilesIn(this.root), temporaryPrefix: this.temporaryPrefix },
      ]);
  }

  /** Why `name` cannot be a file, given the disk and the `planned` files; null if it can. */
  private obstacleTo(name: string, planned?: ReadonlyMap<string, unknown>): string | null {
    const reason = Buffer.byteLength(join(this.root, name)) > pathBytesMax ? "its path is too long" : whyNotAPath(name);
    if (reason !== null) return name === "\0" ? "it is not UTF-8" : reason;
    for (const part of [...parentsOf(name).map((parent) => parent.slice(0, -1)), name]) {
      const path = join(this.root, part);
      const status = fs.lstatSync(path, { throwIfNoEntry: false });
      if (part === name) return status?.isFile() === false ? `${path} is not a regular file` : null;
      if (status?.isDirectory() === false || planned?.has(path) === true) return `${path} is not a directory`;
    }
    return null;
  }

  /** Returns whether a file was removed. A directory that holds other files stays. */
  private remove(name: string): boolean {
    const path = join(this.root, name);
    if (!name.endsWith("/"))
      return this.obstacleTo(name) === null && orNull(() => fs.unlinkSync(path), "ENOENT") !== null;
    if (this.obstacleTo(`${name}x`) === null) orNull(() => fs.rmdirSync(path)); // no part of its path is a link
    return false;
  }

  /** Gives a new directory the access of its parent. Returns false if it exists. */
  private makeDirectory(path: string): boolean {
    const { uid, gid, mode } = fs.statSync(dirname(path));
    if (orNull(() => fs.mkdirSync(path, mode & 0o775), "EEXIST") === null) return false;
    for (const user of [-1, uid]) orNull(() => fs.lchownSync(path, user, gid)); // only root can change the user
    orNull(() => fs.chmodSync(path, mode & 0o2775));
    return true;
  }
}

/** `a/` and `a/b/` for `a/b/c`. */
function parentsOf(name: string): readonly string[] {
  return [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index + 1));
}

/** A new file is as accessible as its directory, so that a service of another user can read it. */
function fileContent(path: string, content: Uint8Array): FileContent {
  const [directory, isNew] = [fs.statSync(dirname(path)), fs.lstatSync(path, { throwIfNoEntry: false }) === undefined];
  const owner = isNew ? directory : ownerForFilesIn(dirname(path));
  return { path, content, owner, mode: directory.mode & 0o664, isEnforced: isNew };
}
