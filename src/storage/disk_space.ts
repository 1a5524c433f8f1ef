/** Free space of a data directory, and the reserve file that lets a node start and delete keys on a full disk. */
import { randomBytes } from "node:crypto";
import { rmSync, statfsSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { namesIn } from "./files.ts";
import { databaseFile } from "./sqlite_database.ts";
import { type FileSystemSize, fileSystemSize } from "../lib/file_system_size.ts";
import { orNull } from "../lib/system_errors.ts";

/** Room for a full write-ahead log and its checkpoint, plus the share that is kept for the next start. */
const reserveBytesMax = 10 * 1024 * 1024;
const startupFraction = 1 / 5;

export class DiskSpace {
  private readonly reserve: string;

  constructor(private readonly directory: string) {
    this.reserve = join(directory, `${databaseFile}-reserve`);
  }

  /** Bytes of the file system; null if it does not report them. */
  measure(): FileSystemSize | null {
    const space = orNull(() => fileSystemSize(statfsSync(this.directory)));
    return space?.size === 0 ? null : space;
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

  /** The same for a running node. It keeps a part for its next start, because another program may take what is freed. */
  shrinkReserveIfFull(): void {
    const [size, kept] = [sizeOf(this.reserve), Math.floor(this.reserveBytes() * startupFraction)];
    if (size <= kept || (this.measure()?.available ?? Infinity) >= size) return;
    // A copy-on-write file system may need space to truncate.
    if (orNull(() => truncateSync(this.reserve, kept)) === null) this.releaseReserveIfFull();
  }

  /** Creates the reserve if it is missing and fits into `spareBytes`. A failure is left for the next call. */
  ensureReserve(spareBytes: number): void {
    const bytes = this.reserveBytes();
    if (spareBytes < bytes || sizeOf(this.reserve) >= bytes) return;
    // Zeros would take no space on a file system that compresses.
    orNull(() => writeFileSync(this.reserve, Buffer.alloc(bytes, randomBytes(256 * 1024)), { mode: 0o600 }));
  }

  private reserveBytes(): number {
    return Math.min(reserveBytesMax, Math.floor((this.measure()?.size ?? 0) / 8));
  }
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
