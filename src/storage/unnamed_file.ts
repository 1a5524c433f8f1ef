/** A temporary file without a name. The system frees it when the process ends, even by SIGKILL. */
import { randomUUID } from "node:crypto";
import { closeSync, openSync, unlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type RandomAccessFile, readFully, wrapFileErrors } from "./files.ts";

/** The constructor and {@link append} throw the errors of the file system. */
export class UnnamedFile implements RandomAccessFile {
  size = 0;
  private readonly descriptor: number;
  private isClosed = false;

  constructor(private readonly directory: string) {
    const path = join(directory, `proa-${randomUUID()}.tmp`);
    this.descriptor = openSync(path, "ax+", 0o600);
    unlinkSync(path);
  }

  append(bytes: Uint8Array): void {
    writeFileSync(this.descriptor, bytes);
    this.size += bytes.length;
  }

  read(range: Parameters<RandomAccessFile["read"]>[0]): Uint8Array {
    return wrapFileErrors(`read a temporary file in ${this.directory}`, () => readFully(this.descriptor, range));
  }

  close(): void {
    if (!this.isClosed) closeSync(this.descriptor);
    this.isClosed = true;
  }
}
