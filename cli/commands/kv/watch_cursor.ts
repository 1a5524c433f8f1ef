/** Stores a watcher's position in a file, so that a later run can resume there. */
import { statSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { jsonLine } from "../../output/output.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { replaceFile } from "../../../src/lib/files/atomic_file.ts";
import { isCount } from "../../../src/lib/text/json.ts";
import { readJsonObject } from "../../../src/host/state_file.ts";
import { HistoryPin } from "../../../src/client/history_pin.ts";
import { jsonBytes } from "../../../src/lib/text/key_text.ts";

/** The keys of a watch: one key, or a range. */
export type WatchedKeys = { readonly key: Uint8Array } | { readonly start?: Uint8Array; readonly end?: Uint8Array };

/** The maximum age of the saved revision, in milliseconds. Events of this period are repeated after a power cut. */
const saveIntervalMs = 100;

export class Cursor {
  /** The history to which the revision belongs. Format (0.3.0): a cursor names none. */
  readonly pin: HistoryPin;
  /** The watched keys as JSON. The revision says nothing about the events of other keys. */
  private readonly keys: object;
  private revision: number | null;
  private savedHistory: string | null;
  private isDirty = false;
  private isSaveScheduled = false;

  /** Throws USAGE if the file is not a cursor, or is the cursor of other keys. */
  constructor(
    private readonly path: string,
    watched: WatchedKeys,
  ) {
    this.keys = keysJson(watched);
    const saved = readCursor(path, this.keys);
    this.revision = saved?.revision ?? null;
    this.pin = saved?.pin ?? new HistoryPin();
    this.savedHistory = this.pin.id;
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

  /** Call it before an event is handled. Every cluster accepts a file that was written before the first response. */
  saveHistory(): void {
    if (this.lacksHistory) this.save();
  }

  save(): void {
    if (!this.isDirty && !this.lacksHistory) return;
    const { id, lineage } = this.pin;
    const content = jsonLine({
      revision: this.revision,
      history: id ?? undefined,
      lineage: lineage ?? undefined,
      keys: this.keys,
    });
    this.isDirty = false; // a failure ends the command, and must not be repeated at exit
    this.savedHistory = id;
    replaceFile(this.path, content, { isVolatile: true });
  }

  private get lacksHistory(): boolean {
    return this.revision !== null && this.savedHistory !== this.pin.id;
  }
}

function keysJson(watched: WatchedKeys): object {
  if ("key" in watched) return jsonBytes("key", watched.key);
  const { start = new Uint8Array(), end } = watched;
  return { ...jsonBytes("start", start), ...(end && jsonBytes("end", end)) };
}

function readCursor(path: string, watchedKeys: object): { readonly revision: number; readonly pin: HistoryPin } | null {
  const status = statSync(path, { throwIfNoEntry: false });
  if (status === undefined) return null;
  const object = status.isFile() ? readJsonObject(path) : null; // a pipe would never end
  const { revision, history, lineage, keys = watchedKeys } = object ?? {};
  if (isCount(revision) && !isDeepStrictEqual(keys, watchedKeys))
    throw new ProaError("USAGE", `Cannot use ${path} as a cursor: it belongs to a watch of other keys`, {
      hint: "give each watch its own cursor file",
    });
  const textOf = (field: unknown): string | null => (typeof field === "string" ? field : null);
  if (isCount(revision)) return { revision, pin: new HistoryPin(textOf(history), textOf(lineage)) };
  throw new ProaError("USAGE", `Cannot use ${path} as a cursor: it is not {"revision":N}`, {
    hint: "specify a file that does not exist, or one that an earlier run has written",
  });
}
