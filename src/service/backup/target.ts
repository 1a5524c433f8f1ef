/** A place that stores backups. */

/** Every method rejects with a `ProaError`. */
export interface BackupTarget {
  /** The address of one file, as `proa backup restore` accepts it. */
  addressOf(name: string): string;
  list(): Promise<readonly StoredFile[]>;
  /** Only for a directory, before a write. Rejects if the directory is missing, or seems to have lost its mount. */
  prepare?(history: DirectoryHistory): Promise<DirectoryIdentity>;
  /** The file appears only once it is complete and durable. `onConsumed` may receive each chunk after its last use. */
  write(name: string, chunks: AsyncIterable<Uint8Array>, onConsumed?: (chunk: Uint8Array) => void): Promise<void>;
  /** With `bytesMax`, the target may omit the rest of the file. The caller owns the chunks. */
  read(name: string, bytesMax?: number): AsyncIterable<Uint8Array>;
  remove(name: string): Promise<void>;
  /** Removes what interrupted writes have left of the files that `isAbandoned` selects. */
  removeUnfinished(isAbandoned: (name: string) => boolean): Promise<void>;
}

/** Tells a directory from the mount point that remains when its file system is unmounted. */
export interface DirectoryIdentity {
  /** The root of the directory's file system. */
  readonly mountPoint: string;
  readonly inode: string;
}

/** What earlier runs know of a directory. */
export interface DirectoryHistory {
  /** Whether the operator has just chosen the directory. It is never created later. */
  readonly isNew: boolean;
  /** The last verified backup, and its directory at that time. An inode counts only on the host that has seen it. */
  readonly last: (DirectoryIdentity & { readonly address: string; readonly isOfThisHost: boolean }) | null;
}

export interface StoredFile {
  readonly name: string;
  readonly bytes: number;
  /** Only in a directory, for `backup ls --json`. Milliseconds since 1970. */
  readonly modifiedAt?: number;
}

export interface TargetOptions {
  /** The longest time without progress in a request to S3. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** A write fails if it would leave less than `reserveBytes` on the disk of this directory. */
  readonly dataDisk?: { readonly directory: string; readonly reserveBytes: () => number } | undefined;
}
