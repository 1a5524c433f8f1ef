/** A place that stores backups, and the names of the files in it. */

/** Every method rejects with a `ProaError`. */
export interface BackupTarget {
  /** The address of one file, as `proa snapshot restore` accepts it. */
  addressOf(name: string): string;
  list(): Promise<readonly StoredFile[]>;
  /** The file appears only once it is complete and durable. */
  write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  read(name: string): AsyncIterable<Uint8Array>;
  remove(name: string): Promise<void>;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
}

export interface StoredBackup extends StoredFile {
  /** The first digits of the id of the cluster that wrote it. */
  readonly cluster: string;
  /** False if a space was unavailable. */
  readonly complete: boolean;
}

/** Names sort by time: `proa-20260102T030405.678Z-1a2b3c4d.snapshot`. */
export function backupName(at: Date, clusterId: string, complete: boolean): string {
  const time = at.toISOString().replaceAll(/[-:]/g, "");
  return `proa-${time}-${clusterId.slice(0, 8)}${complete ? "" : ".partial"}.snapshot`;
}

/** The scheduled backups in `target`, oldest first. Other files are ignored. */
export async function listBackups(target: BackupTarget): Promise<readonly StoredBackup[]> {
  const backups = (await target.list()).flatMap((file) => {
    const [, cluster, partial] = /^proa-\d{8}T\d{6}\.\d{3}Z-([0-9a-f]{8})(\.partial)?\.snapshot$/.exec(file.name) ?? [];
    return cluster === undefined ? [] : [{ ...file, cluster, complete: partial === undefined }];
  });
  return backups.sort((a, b) => (a.name < b.name ? -1 : 1));
}
