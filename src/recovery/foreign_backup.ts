/** Keeps a new backup from replacing anything but a backup of the same cluster. Any other file may be the only copy of its data. */
import { statSync } from "node:fs";
import { CorruptError, ProaError } from "../lib/errors.ts";
import { orNull } from "../lib/system_errors.ts";
import { binaryFormatOf } from "./binary_format.ts";
import { recordedLineage } from "../service/cluster/lineage.ts";
import {
  BackupFile,
  headBytesMax,
  metadataIn,
  openRandomAccessFile,
  type RandomAccessFile,
  type SavedSnapshot,
} from "../storage/mod.ts";
import { defaultSpace } from "../wire/mod.ts";
import { indexOnlyStorage } from "./backup_reader.ts";
import { storeOf } from "./survivor.ts";

type Origin = Pick<SavedSnapshot["facts"], "clusterId" | "lineage">;

/**
 * Throws DATA_FOREIGN unless `path` is missing, empty, or a backup of the cluster of `saved`. The lineage decides, because an empty
 * store derives the id of its predecessor, and a restore or a recovery gets a new id.
 *
 * An encrypted file does not show its cluster, so only an encrypted backup replaces it. An empty store has lost its
 * `backup_recipients` too.
 */
export function rejectForeignBackup(path: string, saved: Origin, isEncrypted: boolean): void {
  const file = orNull(() => (statSync(path).isFile() ? openRandomAccessFile(path) : null));
  if (file === null) return;
  try {
    const head = file.read({ position: 0, length: Math.min(file.size, headBytesMax) });
    if (head.length === 0) return; // as from mktemp
    if (binaryFormatOf(head) === "age") {
      if (isEncrypted) return;
      throw replaceError(path, "it is encrypted, but the new backup is not", "add --recipient, or rename the file");
    }
    const { clusterId, lineage = saved.lineage && storedLineage(file) } = originIn(head, path);
    const isOwn =
      lineage === undefined || saved.lineage === undefined ? clusterId === saved.clusterId : lineage === saved.lineage;
    if (isOwn) return;
  } catch (error) {
    if (error instanceof CorruptError) return;
    throw error;
  } finally {
    file.close();
  }
  throw replaceError(path, "it is a backup of another cluster", "remove or rename the file");
}

function originIn(head: Uint8Array, path: string): Origin {
  try {
    return metadataIn(head);
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    const hint = "choose another name, or remove the file";
    throw new ProaError("DATA_FOREIGN", `Cannot replace ${path}: ${error.message}`, { hint, cause: error });
  }
}

function replaceError(path: string, problem: string, remedy: string): ProaError {
  return new ProaError("DATA_FOREIGN", `Cannot replace ${path}: ${problem}`, {
    hint: `${remedy}; if the store has lost its data, see proa help backup restore`,
  });
}

/** For a file whose header lacks the lineage. Only the data of `default` has it. A cluster without the record reports its id. */
function storedLineage(file: RandomAccessFile): string | undefined {
  const { main } = new BackupFile(file);
  const { clusterId, space = defaultSpace, isReplica = false } = main.facts;
  if (space !== defaultSpace || isReplica) return undefined;
  const store = storeOf(main, indexOnlyStorage());
  const lineage = recordedLineage(store.records) ?? clusterId;
  store.close();
  return lineage;
}
