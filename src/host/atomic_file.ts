/** Writes a file atomically and durably: under a temporary name, and then renamed. */
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, resolve } from "node:path";
import { errorCode } from "../lib/system_errors.ts";
import { ProaError } from "../lib/errors.ts";
import { syncDirectory } from "../storage/mod.ts";

export class AtomicFile {
  private readonly path: string;
  private readonly temporary: string;
  private descriptor: number | null;
  private readonly onExit = (): void => this.abort();

  /**
   * Starts a file that will replace any file of the same name. Throws USAGE if the path is not a regular file, and
   * LOCAL_RESOURCE.
   */
  constructor(private readonly givenPath: string) {
    const path = existsSync(givenPath) ? realpathSync(givenPath) : resolve(givenPath); // replace a symlink's target, not the link
    if (existsSync(path) && !statSync(path).isFile()) {
      throw new ProaError("USAGE", `Cannot write ${givenPath}: the path is not a regular file`, {
        hint: "specify a file, or - for stdout",
      });
    }
    this.path = path;
    this.temporary = `${path}.${process.pid}.tmp`;
    this.descriptor = this.translateErrors(() => openSync(this.temporary, "w", 0o600));
    process.once("exit", this.onExit); // signal handlers also end with an exit
  }

  append(bytes: Uint8Array): void {
    const { descriptor } = this;
    if (descriptor !== null) this.translateErrors(() => writeFileSync(descriptor, bytes));
  }

  /** Syncs the file, and then renames it into place. */
  commit(): void {
    const { descriptor } = this;
    if (descriptor === null) return;
    this.translateErrors(() => {
      fsyncSync(descriptor);
      closeSync(descriptor);
      this.descriptor = null;
      renameSync(this.temporary, this.path);
      syncDirectory(dirname(this.path));
    });
    process.off("exit", this.onExit);
  }

  /** Removes the temporary file. Does nothing after a commit. */
  abort(): void {
    const { descriptor } = this;
    this.descriptor = null;
    if (descriptor !== null) closeSync(descriptor);
    rmSync(this.temporary, { force: true });
    process.off("exit", this.onExit);
  }

  private translateErrors<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      const code = errorCode(error);
      if (code === null) throw error;
      throw new ProaError("LOCAL_RESOURCE", `Cannot write ${this.givenPath}: ${code}`, {
        hint: "the directory must exist, be writable, and have free space; any existing file is unchanged",
        cause: error,
      });
    }
  }
}
