/** The size of a file system, as `df` reports it. */

/** The fields of `statfs` that give the size. */
interface BlockCounts {
  readonly bavail: number;
  readonly blocks: number;
  readonly bsize: number;
  readonly frsize?: number;
}

export interface FileSystemSize {
  readonly available: number;
  readonly size: number;
}

/** Bytes. Blocks are counted in `frsize`, which differs from `bsize` on virtiofs, and which Node.js 22 does not report. */
export function fileSystemSize({ bavail, blocks, bsize, frsize }: BlockCounts): FileSystemSize {
  const unit = frsize === undefined || frsize === 0 ? bsize : frsize;
  return { available: bavail * unit, size: blocks * unit };
}
