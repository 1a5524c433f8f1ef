/** How far a watcher is, in a file, so that a later run goes on there. */
import { existsSync, realpathSync, statSync } from "node:fs";
import { jsonLine } from "../../output/output.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { readJsonObject, replaceFile } from "../../../src/local/state_file.ts";

/** How old the saved revision may be, in milliseconds: so much is seen again after a power cut. */
const saveMs = 100;

export class Cursor {
  private readonly path: string;
  private revision: number | null;
  private isDirty = false;
  private isTimed = false;

  /** Throws USAGE where the file is not a cursor. */
  constructor(path: string) {
    this.path = existsSync(path) ? realpathSync(path) : path; // what a link points to is replaced, not the link
    this.revision = readCursor(path);
    process.on("exit", () => {
      this.save();
    });
  }

  /** The revision to begin with; null where nothing is known. */
  get next(): number | null {
    return this.revision === null ? null : this.revision + 1;
  }

  /** All up to `revision` is done. */
  reached(revision: number): void {
    if (revision === this.revision) return;
    this.isDirty = true;
    const isFirst = this.revision === null;
    this.revision = revision;
    if (isFirst)
      this.save(); // so that nothing is missed if this run ends before its first event
    else if (!this.isTimed) {
      this.isTimed = true;
      setTimeout(() => {
        this.isTimed = false;
        this.save();
      }, saveMs).unref();
    }
  }

  save(): void {
    if (!this.isDirty) return;
    try {
      replaceFile(this.path, jsonLine({ revision: this.revision }));
      this.isDirty = false;
    } catch (error) {
      throw new ProaError("LOCAL_RESOURCE", `Cannot write the cursor ${this.path}: ${String(error)}`, { cause: error });
    }
  }
}

function readCursor(path: string): number | null {
  const status = statSync(path, { throwIfNoEntry: false });
  if (status === undefined) return null;
  const object = status.isFile() ? readJsonObject(path) : null; // a pipe would never end
  const revision = object?.["revision"];
  if (typeof revision === "number" && Number.isSafeInteger(revision) && revision >= 0) return revision;
  throw new ProaError("USAGE", `Cannot use ${path} as a cursor: it is not {"revision":N}`, {
    hint: "specify a file that does not exist, or one that an earlier run has written",
  });
}
