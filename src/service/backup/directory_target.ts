/** Stores backups in a directory. All I/O is asynchronous, so a hanging network mount does not stall the node. */
import { createReadStream } from "node:fs";
import { mkdir, readdir, realpath, stat, statfs, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { BackupTarget, DirectoryHistory, DirectoryIdentity, TargetOptions, StoredFile } from "./target.ts";
import { requireMounted } from "../../host/mounts.ts";
import { sandboxObstacle } from "../../host/sandbox.ts";
import { streamToFile, temporarySuffix } from "../../lib/files/atomic_file.ts";
import { hasCode, isError, readFailure } from "../../lib/system_errors.ts";
import { ProaError } from "../../lib/errors.ts";
import { fileSystemSize } from "../../lib/files/file_system_size.ts";
import { sizeText } from "../../lib/text/size.ts";
import { describePath, withShownPath } from "../../lib/files/shown_path.ts";

/** The free space is measured again after this much was written. */
const measureBytes = 1024 * 1024;

export class DirectoryTarget implements BackupTarget {
  constructor(
    private readonly directory: string,
    private readonly options: Pick<TargetOptions, "dataDisk"> = {},
  ) {}

  addressOf(name: string): string {
    return join(this.directory, name);
  }

  async list(): Promise<readonly StoredFile[]> {
    const files = [];
    for (const name of await readdir(this.directory).catch(this.fail)) {
      const status = await stat(this.addressOf(name)).catch((error: unknown) =>
        hasCode(error, "ENOENT") ? null : this.fail(error),
      );
      if (status?.isFile() === true) files.push({ name, bytes: status.size, modifiedAt: status.mtimeMs });
    }
    return files;
  }

  prepare({ isNew, last }: DirectoryHistory): Promise<DirectoryIdentity> {
    const { directory } = this;
    const unusable = (reason: string): ProaError =>
      new ProaError("LOCAL_RESOURCE", `Cannot use ${directory}: ${reason}`);
    return this.inSandbox(async () => {
      await requireMounted(directory);
      if (!(await exists(directory))) {
        if (!isNew || (await mayLackMount(dirname(directory))))
          throw unusable("the directory does not exist. Mount its file system, or create the directory on this host");
        await mkdir(directory, { mode: 0o700 });
      }
      const hasLast = last === null || (await exists(last.address)); // also makes an automounter mount the directory
      const inode = String((await stat(directory, { bigint: true })).ino);
      const mountPoint = await mountPointOf(await realpath(directory));
      // The last backup alone proves nothing: it may have been moved away, or each host may have its own directory.
      if (!hasLast && (mountPoint.length < last.mountPoint.length || (last.isOfThisHost && inode !== last.inode)))
        throw unusable(
          "it is not the directory of the last backup. Mount its file system, or accept it: set backup_to=none, and then this address again",
        );
      return { mountPoint, inode };
    });
  }

  async write(
    name: string,
    chunks: AsyncIterable<Uint8Array>,
    onConsumed?: (chunk: Uint8Array) => void,
  ): Promise<void> {
    const options = { isInternal: true, isSecret: true };
    await this.inSandbox(() => streamToFile(this.addressOf(name), this.whileRoomIsLeft(chunks, onConsumed), options));
  }

  async *read(name: string): AsyncIterable<Uint8Array> {
    try {
      yield* createReadStream(this.addressOf(name));
    } catch (cause) {
      if (hasCode(cause, "ENOENT"))
        throw new ProaError("NOT_FOUND", `${this.addressOf(name)} does not exist`, { cause });
      this.fail(cause);
    }
  }

  remove(name: string): Promise<void> {
    // The `rm` of Bun reports EPERM as EFAULT.
    return unlink(this.addressOf(name)).catch((error: unknown) =>
      hasCode(error, "ENOENT") ? undefined : this.fail(error),
    );
  }

  async removeUnfinished(isAbandoned: (name: string) => boolean): Promise<void> {
    for (const { name } of await this.list())
      if (name.endsWith(temporarySuffix) && isAbandoned(name.slice(0, -temporarySuffix.length)))
        await this.remove(name);
  }

  /** Runs `work`, and explains its failure if the sandbox of a service is the cause. */
  private async inSandbox<T>(work: () => Promise<T>): Promise<T> {
    const data = this.options.dataDisk?.directory;
    const obstacle = data === undefined ? null : await sandboxObstacle(this.directory, data);
    const blocked = obstacle && new ProaError("LOCAL_RESOURCE", `Cannot use ${this.directory}: ${obstacle.text}`);
    if (obstacle?.isVolatile === true) this.fail(blocked);
    // A read-only mount is tried, because the write may make systemd mount a share there.
    return work().catch((error: unknown) => this.fail(blocked ?? error));
  }

  /** Throws DISK_FAILED before a chunk would take space that the node's data needs. */
  private async *whileRoomIsLeft(
    chunks: AsyncIterable<Uint8Array>,
    onConsumed?: (chunk: Uint8Array) => void,
  ): AsyncIterable<Uint8Array> {
    const { dataDisk } = this.options;
    const isShared = dataDisk !== undefined && (await isSameDisk(this.directory, dataDisk.directory));
    let allowedBytes = 0;
    for await (const chunk of chunks) {
      if (isShared && chunk.length > allowedBytes) {
        const { available } = fileSystemSize(await statfs(this.directory));
        const reserveBytes = dataDisk.reserveBytes();
        allowedBytes = Math.max(chunk.length, measureBytes);
        if (available - allowedBytes < reserveBytes) {
          const reason = `it is on the disk of the data, where the node needs ${sizeText(reserveBytes)} free`;
          throw new ProaError(
            "DISK_FAILED",
            `No room in ${this.directory}: ${reason}. Keep fewer backups, or use another disk`,
          );
        }
      }
      allowedBytes -= chunk.length;
      yield chunk;
      onConsumed?.(chunk);
    }
  }

  private readonly fail = (cause: unknown): never => {
    if (cause instanceof ProaError || !isError(cause)) throw cause;
    const shown = withShownPath(cause, this.directory);
    const message = `Cannot use ${describePath(this.directory, "the backup directory")}: ${shown === cause ? cause.message : readFailure(cause)}`;
    const reason = hasCode(cause, "EACCES") ? "unreadable_file" : undefined;
    throw new ProaError(hasCode(cause, "ENOSPC") ? "DISK_FAILED" : "LOCAL_RESOURCE", message, { cause: shown, reason });
  };
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (hasCode(error, "ENOENT")) return false;
    throw error;
  }
}

/** A file system that is not mounted leaves an empty directory, and nothing below it. */
async function mayLackMount(directory: string): Promise<boolean> {
  if (!(await exists(directory))) return true;
  const real = await realpath(directory);
  return (await readdir(real)).length === 0 && (await mountPointOf(real)) !== real;
}

/** Goes by device numbers, because the sandbox of a service lists each writable directory as a mount. */
async function mountPointOf(path: string): Promise<string> {
  const parent = dirname(path);
  return parent === path || (await stat(parent)).dev !== (await stat(path)).dev ? path : mountPointOf(parent);
}

/** Subvolumes and overlays share the space of one disk under different device numbers, but report its size. */
async function isSameDisk(first: string, second: string): Promise<boolean> {
  const sizeOf = (path: string): Promise<number> => statfs(path).then((stats) => fileSystemSize(stats).size);
  return (await stat(first)).dev === (await stat(second)).dev || (await sizeOf(first)) === (await sizeOf(second));
}
