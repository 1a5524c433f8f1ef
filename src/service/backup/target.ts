/** A place that stores backups. */

/** Every method rejects with a `ProaError`. */
export interface BackupTarget {
  /** The address of one file, as `proa backup restore` accepts it. */
  addressOf(name: string): string;
  list(): Promise<readonly StoredFile[]>;
  /** The file appears only once it is complete and durable. `onConsumed` may receive each chunk after its last use. */
  write(name: string, chunks: AsyncIterable<Uint8Array>, onConsumed?: (chunk: Uint8Array) => void): Promise<void>;
  /** With `bytesMax`, the target may omit the rest of the file. The caller owns the chunks. */
  read(name: string, bytesMax?: number): AsyncIterable<Uint8Array>;
  remove(name: string): Promise<void>;
  /** Removes what interrupted writes have left of the files that `isAbandoned` selects. */
  removeUnfinished(isAbandoned: (name: string) => boolean): Promise<void>;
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
  /** Called if a write had to create the directory. */
  readonly onCreated?: () => void;
}
