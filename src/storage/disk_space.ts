/** Free space of a data directory, and the reserve file that lets a node start and delete keys on a full disk. */
import { randomBytes } from "node:crypto";
import { rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isFileError, namesIn } from "./files.ts";
import { databaseFile } from "./sqlite_database.ts";

/** Room for a full write-ahead log and its checkpoint. */
const reserveBytesMax = 8 * 1024 * 1024;

export class DiskSpace {
  private readonly reserve: string;

  constructor(private readonly directory: string) {
    this.reserve = join(directory, `${databaseFile}-reserve`);
  }

  /** Bytes of the file system; null if it does not report them. */
  measure(): { readonly available: number; readonly size: number } | null {
    try {
      const { bavail, blocks, bsize } = statfsSync(this.directory);
      return blocks === 0 ? null : { available: bavail * bsize, size: blocks * bsize };
    } catch (error) {
      if (!isFileError(error)) throw error;
      return null;
    }
  }

  /** Bytes in the log, in complete snapshots, and in snapshots that are being written. */
  usage(): { readonly log: number; readonly snapshots: number; readonly partialSnapshots: number } {
    const folder = join(this.directory, "snapshots");
    const names = namesIn(folder);
    const total = (suffix: string): number =>
      names.reduce((sum, name) => sum + (name.endsWith(suffix) ? sizeOf(join(folder, name)) : 0), 0);
    const database = join(this.directory, databaseFile);
    const log = sizeOf(database) + sizeOf(`${database}-wal`);
    return { log, snapshots: total(".snapshot"), partialSnapshots: total(".tmp") };
  }

  /** Deletes the reserve if the disk has less free space than the reserve holds. */
  releaseReserveIfFull(): void {
    if ((this.measure()?.available ?? Infinity) < sizeOf(this.reserve)) rmSync(this.reserve, { force: true });
  }

  /** Creates the reserve if it is missing and fits into `spareBytes`. A failure is left for the next call. */
  ensureReserve(spareBytes: number): void {
    const bytes = Math.min(reserveBytesMax, Math.floor((this.measure()?.size ?? 0) / 8));
    if (spareBytes < bytes || sizeOf(this.reserve) >= bytes) return;
    try {
      // Zeros would take no space on a file system that compresses.
      writeFileSync(this.reserve, Buffer.alloc(bytes, randomBytes(256 * 1024)), { mode: 0o600 });
    } catch (error) {
      if (!isFileError(error)) throw error;
    }
  }
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
