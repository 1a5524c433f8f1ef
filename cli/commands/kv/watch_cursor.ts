/** Stores a watcher's position in a file, so that a later run can resume there. */
import { statSync } from "node:fs";
import { jsonLine } from "../../output/output.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { replaceFile } from "../../../src/lib/atomic_file.ts";
import { isCount } from "../../../src/lib/json.ts";
import { readJsonObject } from "../../../src/host/state_file.ts";
import { HistoryPin } from "../../../src/client/history_pin.ts";

/** The maximum age of the saved revision, in milliseconds. Events of this period are repeated after a power cut. */
const saveIntervalMs = 100;

export class Cursor {
  /** The history to which the revision belongs. Compatibility (0.3.0): a cursor names none. */
  readonly pin: HistoryPin;
  private revision: number | null;
  private isDirty = false;
  private isSaveScheduled = false;

  /** Throws USAGE if the file is not a cursor. */
  constructor(private readonly path: string) {
    const saved = readCursor(path);
    this.revision = saved?.revision ?? null;
    this.pin = saved?.pin ?? new HistoryPin();
    process.on("exit", () => this.save());
  }

  /** The revision at which to resume; null if none was saved. */
  get next(): number | null {
    return this.revision === null ? null : this.revision + 1;
  }

  /** Records that all events up to `revision` have been handled. */
  advanceTo(revision: number): void {
    if (revision === this.revision) return;
    this.isDirty = true;
    const isFirst = this.revision === null;
    this.revision = revision;
    if (isFirst) this.save(); // so that nothing is missed if this run ends before its first event
    else if (!this.isSaveScheduled) {
      this.isSaveScheduled = true;
      setTimeout(() => {
        this.isSaveScheduled = false;
        this.save();
      }, saveIntervalMs).unref();
    }
  }

  save(): void {
    if (!this.isDirty) return;
    const { id, lineage } = this.pin;
    const content = jsonLine({ revision: this.revision, history: id ?? undefined, lineage: lineage ?? undefined });
    this.isDirty = false; // a failure ends the command, and must not be repeated at exit
    replaceFile(this.path, content, { isVolatile: true });
  }
}

function readCursor(path: string): { readonly revision: number; readonly pin: HistoryPin } | null {
  const status = statSync(path, { throwIfNoEntry: false });
  if (status === undefined) return null;
  const object = status.isFile() ? readJsonObject(path) : null; // a pipe would never end
  const { revision, history, lineage } = object ?? {};
  const textOf = (field: unknown): string | null => (typeof field === "string" ? field : null);
  if (isCount(revision)) return { revision, pin: new HistoryPin(textOf(history), textOf(lineage)) };
  throw new ProaError("USAGE", `Cannot use ${path} as a cursor: it is not {"revision":N}`, {
    hint: "specify a file that does not exist, or one that an earlier run has written",
  });
}
