/** Decides how `proa kv watch --write` turns a directory into the keys under a prefix. It changes none of its files. */
import * as fs from "node:fs";
import { join } from "node:path";
import { whyNotAPath } from "../../export/formats.ts";
import { escapeBytes, escapeControls } from "../../output/escape.ts";
import { warn } from "../../output/output.ts";
import { parentsOf, Spellings } from "./watch_spellings.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { utf8Text } from "../../../src/lib/key_text.ts";
import { orNull } from "../../../src/lib/system_errors.ts";

/** A name is a path below the root. The name of a directory ends with a slash. */
export interface Plan {
  /** The names that belong to keys after the batch. */
  readonly owned: Set<string>;
  /** The names to remove, as they are spelled on disk, each before its directory. */
  readonly stale: Set<string>;
  /** The stale names that occupy the path of a new file or directory. */
  readonly displaced: Set<string>;
  /** The paths that spell a displaced name differently. */
  readonly respelled: Set<string>;
  /** The names of the directories to create, each after its parent. */
  readonly directories: Set<string>;
  /** The keys to write, by the paths of their files. */
  readonly writes: Map<string, KeyValue>;
  /** The keys that get no file, except for the empty markers of folders. */
  readonly skipped: KeyValue[];
}

interface Directory {
  readonly root: string;
  readonly prefix: Uint8Array;
  /** The names that belong to keys before the batch. */
  readonly owned: readonly string[];
  readonly temporaryPrefix: string;
  readonly holds: (path: string, item: KeyValue) => boolean;
}

/** Leaves room for a temporary name within the path limit of macOS. */
const pathBytesMax = 990;

/** The plan of a batch that changes nothing and owns nothing. */
export function emptyPlan(): Plan {
  return {
    owned: new Set(),
    stale: new Set(),
    displaced: new Set(),
    respelled: new Set(),
    directories: new Set(),
    writes: new Map(),
    skipped: [],
  };
}

/** Skips a key that cannot be a file, with a warning. Follows no symbolic link below the root. Throws system errors. */
export function planDirectory(directory: Directory, items: readonly KeyValue[]): Plan {
  const { root, prefix, owned, temporaryPrefix } = directory;
  const named = items.map((item) => ({ item, name: utf8Text(item.key.subarray(prefix.length)) }));
  const valid = named.flatMap(({ name }) => (name === null || whyNotAFile(root, name) !== null ? [] : name));
  const current = new Set(valid.flatMap((name) => [name, ...parentsOf(name)]));
  const former = owned.filter((name) => !current.has(name) && fs.existsSync(pathOf(root, name)));
  const spellings = new Spellings(root, temporaryPrefix, [...valid, ...former]);
  const losers = spellings.losers(valid, new Set(owned));
  const planner = new Planner(directory, spellings);
  const wanted = new Set(
    named.flatMap(({ name }) => (name === null || losers.has(name) ? [] : [name, ...parentsOf(name)])),
  );
  for (const name of owned) if (wanted.has(name)) planner.plan.owned.add(name);
  const unwanted = owned.filter((name) => !wanted.has(name)).map((name) => spellings.actual(name));
  for (const name of unwanted.sort().reverse()) planner.remove(name);
  for (const { item, name } of named) {
    const obstacle =
      name === null ? "it is not UTF-8" : (whyNotAFile(root, name) ?? losers.get(name) ?? planner.add(name, item));
    if (obstacle === null) continue;
    warn(`skipped the key ${escapeBytes(item.key)}: ${escapeControls(obstacle)}`);
    if (item.value.length > 0 || item.key.at(-1) !== 0x2f) planner.plan.skipped.push(item);
  }
  return planner.plan;
}

function whyNotAFile(root: string, name: string): string | null {
  return Buffer.byteLength(join(root, name)) > pathBytesMax ? "its path is too long" : whyNotAPath(name);
}

class Planner {
  readonly plan = emptyPlan();

  constructor(
    private readonly directory: Directory,
    private readonly spellings: Spellings,
  ) {}

  /** Leaves a directory that holds other files, and anything else that has taken the name. */
  remove(name: string): void {
    const { stale } = this.plan;
    const path = pathOf(this.directory.root, name);
    if (!parentsOf(name).every((parent) => this.statusOf(parent)?.isDirectory())) return;
    const status = this.statusOf(name);
    if (status === undefined) return;
    const isStale = (entry: string): boolean => stale.has(name + entry) || stale.has(`${name}${entry}/`);
    const isRemovable = name.endsWith("/") ? orNull(() => fs.readdirSync(path))?.every(isStale) : status.isFile();
    if (isRemovable === true) stale.add(name);
  }

  /** Returns why `name` cannot be a file; null if it can. */
  add(name: string, item: KeyValue): string | null {
    const { root, holds } = this.directory;
    const { owned, stale, displaced, respelled, directories, writes } = this.plan;
    const file = join(root, name);
    const missing: string[] = [];
    for (const part of [...parentsOf(name), name]) {
      const path = pathOf(root, part);
      const actual = this.spellings.actual(part).replace(/\/$/, "");
      const status = missing.length === 0 ? this.statusOf(actual) : undefined;
      const staleName = status && [actual, `${actual}/`].find((each) => stale.has(each));
      const staying = staleName === undefined ? status : undefined;
      if (part === name && (staying?.isFile() === false || directories.has(`${name}/`)))
        return `${path} is not a regular file`;
      if (part !== name && (staying?.isDirectory() === false || writes.has(path))) return `${path} is not a directory`;
      if (staleName !== undefined) displaced.add(staleName);
      if (staleName !== undefined && pathOf(root, actual) !== path) respelled.add(path);
      if (staying === undefined) missing.push(part);
    }
    for (const parent of missing.slice(0, -1)) {
      directories.add(parent);
      owned.add(parent);
    }
    owned.add(name);
    if (missing.length > 0 || !holds(file, item)) writes.set(file, item);
    return null;
  }

  private statusOf(name: string): fs.Stats | undefined {
    return fs.lstatSync(pathOf(this.directory.root, name), { throwIfNoEntry: false });
  }
}

/** The path has no final slash, with which the system would follow a link. */
export function pathOf(root: string, name: string): string {
  return join(root, name.replace(/\/$/, ""));
}
