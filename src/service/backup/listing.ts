/** Names the scheduled backups in a target, and orders them by their contents, because clocks can be wrong. */
import type { StoredFile, BackupTarget } from "./target.ts";
import { headBytesMax, metadataIn } from "../../storage/mod.ts";
import { ProaError, CorruptError } from "../../lib/errors.ts";

export interface BackupName {
  /** When the backup began, by the leader's clock. Milliseconds since 1970. */
  readonly at: number;
  /** The first digits of the id of the cluster that wrote it. */
  readonly cluster: string;
  /** False if a space was unavailable. */
  readonly complete: boolean;
  readonly encrypted: boolean;
  /** The log index of the space `default`. Null if it is unknown. */
  readonly index: number | null;
}

/** `lineage` is known only from a readable header that has it. */
export type StoredBackup = StoredFile & BackupName & { readonly lineage?: string };

const namePattern =
  /^proa-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-([0-9a-f]{8})(?:-(\d{1,15}))?(\.partial)?\.snapshot(\.age)?$/;
const parallelReadsMax = 8;

/** Such as `proa-20260102T030405.678Z-1a2b3c4d.snapshot`. Nodes cannot read an encrypted file, so its name has the index. */
export function backupName({ at, cluster, complete, encrypted, index }: BackupName): string {
  const time = new Date(at).toISOString().replaceAll(/[-:]/g, "");
  const stem = `proa-${time}-${shortClusterId(cluster)}${encrypted ? `-${String(index)}` : ""}`;
  return `${stem}${complete ? "" : ".partial"}.snapshot${encrypted ? ".age" : ""}`;
}

/** Null for any other file. */
export function parseBackupName(name: string): BackupName | null {
  const [, year, month, dayAndHour, minute, second, cluster, index, partial, age] = namePattern.exec(name) ?? [];
  const at = Date.parse(`${year}-${month}-${dayAndHour}:${minute}:${second}`);
  if (cluster === undefined || Number.isNaN(at) || (index === undefined) !== (age === undefined)) return null;
  const [complete, encrypted] = [partial === undefined, age !== undefined];
  return { at, cluster, complete, encrypted, index: index === undefined ? null : Number(index) };
}

export function shortClusterId(clusterId: string): string {
  return clusterId.slice(0, 8);
}

/**
 * The scheduled backups in `target`, cluster by cluster, oldest first. A backup whose header is corrupt or may not be read
 * comes first. `known` holds the backups whose headers need not be read.
 */
export async function listBackups(
  target: BackupTarget,
  known: readonly StoredBackup[] = [],
): Promise<readonly StoredBackup[]> {
  const cache = new Map(known.map((backup) => [backup.name, backup]));
  const files = (await target.list()).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const named = files.flatMap((file): StoredBackup[] => {
    const [parsed, cached] = [parseBackupName(file.name), cache.get(file.name)];
    return parsed === null ? [] : [cached?.bytes === file.bytes ? cached : { ...file, ...parsed }];
  });
  const backups: StoredBackup[] = [];
  for (let start = 0; start < named.length; start += parallelReadsMax) {
    const batch = named.slice(start, start + parallelReadsMax);
    for (const read of await Promise.all(batch.map((backup) => withHeader(target, backup)))) backups.push(read);
  }
  // The index decides, so that a wrong clock does no harm. The indexes of different clusters cannot be compared.
  const rank = new Map(backups.map(({ cluster }, position) => [cluster, position]));
  const rankOf = ({ cluster }: StoredBackup): number => rank.get(cluster) ?? 0;
  return backups.sort((a, b) => rankOf(a) - rankOf(b) || (a.index ?? -1) - (b.index ?? -1));
}

async function withHeader(target: BackupTarget, backup: StoredBackup): Promise<StoredBackup> {
  if (backup.index !== null || backup.bytes === 0) return backup;
  return { ...backup, ...(await readHeader(target.read(backup.name, headBytesMax))) };
}

/** Null if the file is corrupt or encrypted, or may not be read. */
export async function readHeader(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ readonly index: number; readonly cluster: string; readonly lineage?: string } | null> {
  try {
    let head = new Uint8Array(0);
    for await (const chunk of chunks) {
      head = Buffer.concat([head, chunk]);
      if (head.length >= headBytesMax) break;
    }
    const { index, clusterId, lineage } = metadataIn(head);
    return { index, cluster: shortClusterId(clusterId), ...(lineage !== undefined && { lineage }) };
  } catch (error) {
    // Any other failure may be temporary, and must not make the newest backup look like the oldest.
    const isUnreadable =
      error instanceof ProaError &&
      (["FORBIDDEN", "NOT_FOUND"].includes(error.code) || error.reason === "unreadable_file");
    if (isUnreadable || error instanceof CorruptError) return null;
    throw error;
  }
}
