/** Opens a backup for `backup info` and `backup restore`, and verifies it before anything in it is used. */
import { statSync, existsSync } from "node:fs";
import { isBoltFile } from "./bolt_file.ts";
import type { Store } from "../store/mod.ts";
import { CorruptError, ProaError, wrongFormatIn } from "../lib/errors.ts";
import { BackupFile, type RandomAccessFile, type MissingSpace, type SavedSnapshot } from "../storage/mod.ts";
import { type BackupSource, withPlainFile } from "./plain_file.ts";
import { spaceFileIn } from "./backup_location.ts";
import { defaultSpace } from "../wire/mod.ts";

const corruptHint = "the file is corrupt or truncated: use another copy, or save a new one with proa backup save";
const otherFileHint =
  "specify a complete file from proa backup save; for exports and dumps of other stores, use proa kv import";

/** The handler for each format. A backup of proa is already verified; a snapshot of etcd is not. */
interface BackupReaders<T> {
  proa(backup: BackupFile, digest: string): T;
  etcd(file: RandomAccessFile): T;
}

/** A verified backup. `Space` is what a command keeps of each space. */
export interface BackupContents<Space> {
  readonly digest: string;
  readonly main: Space;
  readonly others: ReadonlyMap<string, Space>;
  /** The spaces that the backup itself reports as missing. */
  readonly missing: readonly MissingSpace[];
}

/** Runs `work` on a file, which may be encrypted or compressed. Throws USAGE, UNAUTHORIZED or DATA_CORRUPT. */
export function withBackup<T>(source: BackupSource, work: BackupReaders<T>): Promise<T> {
  const { path, name: file } = source;
  const status = path === "-" ? null : statSync(path, { throwIfNoEntry: false });
  if (status !== null && status?.isFile() !== true && status?.isFIFO() !== true) {
    const reason = status === undefined ? "there is no such file" : "it is not a regular file";
    throw new ProaError("USAGE", `Cannot read ${file}: ${reason}`, {
      hint: "specify a file that proa backup save wrote",
    });
  }
  return withPlainFile(source, (bytes) => {
    try {
      if (isBoltFile(bytes)) return work.etcd(bytes);
      const backup = new BackupFile(bytes);
      return work.proa(backup, backup.verify());
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error;
      throw new ProaError("DATA_CORRUPT", `Cannot use ${file}: ${error.message}`, {
        hint: wrongFormatIn(error) !== null ? otherFileHint : corruptHint,
        cause: error,
      });
    }
  });
}

export function contentsOf<Space>(
  { main, others, missing }: BackupFile,
  digest: string,
  load: (saved: SavedSnapshot) => Space,
): BackupContents<Space> {
  return {
    digest,
    main: load(main),
    others: new Map([...others].map(([space, saved]) => [space, load(saved)])),
    missing,
  };
}

/**
 * Reads a directory with one file per space. `default.snapshot` may itself hold several spaces; the other files add to
 * or replace them.
 */
export async function readDirectory<Contents extends BackupContents<{ readonly store: Store | null }>>(
  directory: BackupSource,
  read: (file: BackupSource) => Promise<Contents>,
): Promise<Contents> {
  const first = await read(spaceFileIn(directory, defaultSpace));
  const others = new Map(first.others);
  const digests = [first.digest];
  for (const { name } of first.main.store?.spaces.list ?? []) {
    const file = spaceFileIn(directory, name);
    if (!existsSync(file.path)) continue;
    const { main, digest } = await read(file);
    others.set(name, main);
    digests.push(digest);
  }
  return { ...first, others, digest: digests.join() };
}

/**
 * The spaces that the store of `default` lists but that are not in `present`, each with its `recorded` reason if any.
 */
export function missingSpaces(
  { spaces }: Store,
  present: ReadonlyMap<string, unknown>,
  recorded: readonly MissingSpace[],
): readonly MissingSpace[] {
  return spaces.list
    .filter(({ name }) => !present.has(name))
    .map(({ name }) => recorded.find(({ space }) => space === name) ?? { space: name, reason: "it was not saved" });
}

/** The inverse of `storeOf`. A slice is valid until the next one is requested. */
export function* imageSlices(store: Store): Iterable<Uint8Array> {
  const sliceBytes = 256 * 1024;
  const image = store.image();
  try {
    for (let slice = image.next(sliceBytes); slice !== null; slice = image.next(sliceBytes)) yield slice;
  } finally {
    image.close();
  }
}
