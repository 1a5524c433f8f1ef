/** Opens a backup for `backup info` and `backup restore`, and verifies it before anything in it is used. */
import { statSync } from "node:fs";
import { isBoltFile } from "./bolt_file.ts";
import { Store } from "../store/mod.ts";
import { CorruptError, ProaError, wrongFormatIn } from "../lib/errors.ts";
import { BackupFile, type RandomAccessFile, type MissingSpace, type SavedSnapshot } from "../storage/mod.ts";
import { type BackupSource, withPlainFile } from "./plain_file.ts";
import { ReplicaData } from "../raft_app/mod.ts";

const corruptHint = "the file is corrupt or truncated: use another copy, or save a new one with proa backup save";
const otherFileHint =
  "specify a complete file from proa backup save; for exports and dumps of other stores, use proa kv import";

/** The handler for each format. A backup of proa is already verified; a snapshot of etcd is not. */
interface BackupReaders<T> {
  proa(backup: BackupFile, digest: string): T;
  etcd(file: RandomAccessFile): T;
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

/** Builds the store, which checks what checksums cannot: key order, counts and the state hash. */
export function storeOf(saved: SavedSnapshot): Store {
  const store = new Store();
  const sink = store.restore(saved.meta.index);
  saved.readAll((chunk) => sink.push(chunk));
  sink.finish();
  return store;
}

/** The data of a `proa/raft` replica; null for a backup of a store. */
export function replicaOf(saved: SavedSnapshot): ReplicaData | null {
  if (saved.facts.isReplica !== true) return null;
  const replica = new ReplicaData();
  const sink = replica.restore(saved.meta);
  saved.readAll((chunk) => sink.push(chunk));
  sink.finish();
  return replica;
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

/** The inverse of {@link storeOf}. A slice is valid until the next one is requested. */
export function* imageSlices(store: Store): Iterable<Uint8Array> {
  const sliceBytes = 256 * 1024;
  const image = store.image();
  try {
    for (let slice = image.next(sliceBytes); slice !== null; slice = image.next(sliceBytes)) yield slice;
  } finally {
    image.close();
  }
}
