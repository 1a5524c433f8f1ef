/** Stores backups in a directory. All I/O is asynchronous, so a hanging network mount does not stall the node. */
import { createReadStream } from "node:fs";
import { mkdir, open, readdir, rename, rm, stat } from "node:fs/promises";
import { join, sep } from "node:path";
import { ProaError } from "../../lib/errors.ts";
import { hasCode } from "../../lib/system_errors.ts";
import type { BackupTarget, StoredFile } from "./target.ts";

/** A temporary file that has not grown for this long was left by a crash. */
const abandonedMs = 3_600_000;

export class DirectoryTarget implements BackupTarget {
  constructor(private readonly directory: string) {}

  addressOf(name: string): string {
    return join(this.directory, name);
  }

  async list(): Promise<readonly (StoredFile & { readonly modifiedAt: number })[]> {
    const files = [];
    for (const name of await readdir(this.directory).catch(this.fail)) {
      const status = await stat(this.addressOf(name)).catch((error: unknown) =>
        hasCode(error, "ENOENT") ? null : this.fail(error),
      );
      if (status?.isFile() === true) files.push({ name, bytes: status.size, modifiedAt: status.mtimeMs });
    }
    return files;
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const temporary = this.addressOf(`${name}.tmp`);
    try {
      await mkdir(this.directory, { recursive: true, mode: 0o700 });
      await this.removeAbandoned();
      const file = await open(temporary, "ax", 0o600);
      try {
        for await (const chunk of chunks) await file.appendFile(chunk);
        await file.sync();
      } finally {
        await file.close();
      }
      await rename(temporary, this.addressOf(name));
      if (sep === "\\") return; // Windows cannot open a directory
      const directory = await open(this.directory, "r");
      await directory.sync().finally(() => directory.close());
    } catch (error) {
      await rm(temporary, { force: true }).catch(() => undefined); // the first error is the one to report
      this.fail(error);
    }
  }

  async *read(name: string): AsyncIterable<Uint8Array> {
    try {
      yield* createReadStream(this.addressOf(name));
    } catch (error) {
      this.fail(error);
    }
  }

  remove(name: string): Promise<void> {
    return rm(this.addressOf(name), { force: true }).catch(this.fail);
  }

  private async removeAbandoned(): Promise<void> {
    for (const { name, modifiedAt } of await this.list())
      if (/^proa-.*\.snapshot\.tmp$/.test(name) && Date.now() - modifiedAt > abandonedMs) await this.remove(name);
  }

  private readonly fail = (cause: unknown): never => {
    if (cause instanceof ProaError || !(cause instanceof Error)) throw cause;
    throw new ProaError("LOCAL_RESOURCE", `Cannot use ${this.directory}: ${cause.message}`, { cause });
  };
}
