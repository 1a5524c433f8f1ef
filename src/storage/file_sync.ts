/** Syncs a file that SQLite writes, beside SQLite, so that the node goes on meanwhile. */
import { closeSync, fdatasync, fdatasyncSync, openSync } from "node:fs";

type Done = (error: Error | null) => void;

export class FileSync {
  /** For {@link start} and {@link finish}. The system tells a failure once for each time that the file was opened, so each has its own. */
  private files: { readonly apart: number; readonly here: number } | null = null;
  private underway: Done | null = null;

  constructor(private readonly path: string) {}

  /** Calls `done` once all that was written before is durable, or cannot be. One at a time. */
  start(done: Done): void {
    this.underway = done;
    fdatasync(this.open().apart, (error) => {
      if (this.underway === done) this.end(error);
    });
  }

  /** Waits here for what {@link start} has begun. */
  finish(): void {
    if (this.underway !== null) this.end(this.syncNow());
  }

  /** Blocks until all earlier writes are durable. Returns the error if the sync fails. */
  syncNow(): Error | null {
    try {
      fdatasyncSync(this.open().here);
      return null;
    } catch (error) {
      return error as Error;
    }
  }

  /** To be called after the database was closed: closing a file gives up all locks that this process holds on it. */
  close(): void {
    this.underway = null;
    if (this.files !== null) for (const file of Object.values(this.files)) closeSync(file);
    this.files = null;
  }

  private end(error: Error | null): void {
    const { underway } = this;
    this.underway = null;
    underway?.(error);
  }

  /** To be written, because Windows syncs no others. */
  private open(): { readonly apart: number; readonly here: number } {
    return (this.files ??= { apart: openSync(this.path, "r+"), here: openSync(this.path, "r+") });
  }
}
