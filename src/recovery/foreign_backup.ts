/** Decides what a new backup does with the file at its path, which may be the only copy of its data. */
import { statSync } from "node:fs";
import { CorruptError, ProaError } from "../lib/errors.ts";
import { wrapWriteErrors } from "../lib/system_errors.ts";
import { isCount, isRecord, parseJson } from "../lib/text/json.ts";
import { binaryFormatOf } from "./binary_format.ts";
import { labelIn } from "../service/backup/encryption.ts";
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

type Facts = SavedSnapshot["facts"];

/** What a backup shows without a secret key. `space` and `index` are those of its first snapshot. */
interface Label {
  readonly clusterId: string;
  readonly lineage?: string | undefined;
  readonly space?: string | undefined;
  readonly index: number;
  /** The further spaces. Null if any space of the cluster may be among them. */
  readonly others: readonly string[] | null;
}

export interface NewBackup {
  readonly snapshots: readonly [Facts, ...Facts[]];
  /** Whether it has every space of the cluster. */
  readonly isWhole: boolean;
  readonly isEncrypted: boolean;
}

/**
 * Only an empty file, or a backup that `backup` covers, may be destroyed. Any other backup that may be of this cluster must be
 * kept, so that a job neither fails nor loses data. Throws DATA_FOREIGN for all other files.
 *
 * The lineage identifies the cluster, because an empty store derives the id of its predecessor, and a restore or a recovery
 * gets a new id.
 */
export function fateOfFile(path: string, backup: NewBackup): "replace" | "keep" {
  const file = wrapWriteErrors(path, () =>
    (statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0 ? null : openRandomAccessFile(path),
  );
  if (file === null) return "replace";
  try {
    const [saved] = backup.snapshots;
    const label = labelOfFile(file, path, backup);
    if (label === null) return "keep";
    const { clusterId, lineage } = label;
    const isOwn =
      lineage === undefined || saved.lineage === undefined ? clusterId === saved.clusterId : lineage === saved.lineage;
    if (!isOwn) throw replaceError(path, "it is a backup of another cluster", "remove or rename the file");
    return covers(backup, label) ? "replace" : "keep";
  } catch (error) {
    if (error instanceof CorruptError) return "keep";
    throw error;
  } finally {
    file.close();
  }
}

/** The label for the header of an encrypted backup that begins with `head`. Further spaces follow unless `isAlone`. */
export function labelText(head: Uint8Array, { isAlone }: { readonly isAlone: boolean }): string {
  const { clusterId, lineage, space, index, otherSpaces } = metadataIn(head);
  return JSON.stringify({ clusterId, lineage, space, index, isAlone: isAlone || otherSpaces === 0 });
}

/** Whether `backup` has the same or a later state of the same log, and each space of the file that the cluster still has. */
function covers({ snapshots, isWhole }: NewBackup, { clusterId, space, index, others }: Label): boolean {
  const snapshotOf = (name: string | undefined): Facts | undefined => snapshots.find((facts) => facts.space === name);
  const first = snapshotOf(space);
  if (first?.clusterId !== clusterId || first.index < index) return false;
  return isWhole || others?.every((name) => snapshotOf(name) !== undefined) === true;
}

/** Null for a file that another writer than `backup save` has encrypted. */
function labelOfFile(file: RandomAccessFile, path: string, { snapshots, isEncrypted }: NewBackup): Label | null {
  const head = file.read({ position: 0, length: Math.min(file.size, headBytesMax) });
  if (binaryFormatOf(head) === "age") {
    if (isEncrypted) return parseLabel(labelIn(head));
    // A store that has lost its data has lost its `backup_recipients` too.
    throw replaceError(path, "it is encrypted, but the new backup is not", "add --recipient, or rename the file");
  }
  const facts = factsIn(head, path);
  const backup = new BackupFile(file);
  const lineage = facts.lineage ?? (snapshots[0].lineage && storedLineage(backup));
  return { ...facts, lineage, others: [...backup.others.keys()] };
}

function parseLabel(bytes: Uint8Array | null): Label | null {
  const value = bytes && parseJson(bytes);
  if (!isRecord(value)) return null;
  const { clusterId, lineage, space, index, isAlone } = value;
  if (typeof clusterId !== "string" || !isCount(index)) return null;
  const textOf = (field: unknown): string | undefined => (typeof field === "string" ? field : undefined);
  return { clusterId, lineage: textOf(lineage), space: textOf(space), index, others: isAlone === true ? [] : null };
}

function factsIn(head: Uint8Array, path: string): Facts {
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
function storedLineage({ main }: BackupFile): string | undefined {
  const { clusterId, space = defaultSpace, isReplica = false } = main.facts;
  if (space !== defaultSpace || isReplica) return undefined;
  const store = storeOf(main, indexOnlyStorage());
  const lineage = recordedLineage(store.records) ?? clusterId;
  store.close();
  return lineage;
}
