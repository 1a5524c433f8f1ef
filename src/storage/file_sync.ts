/** Syncs a file that SQLite writes through separate descriptors, so that the sync can run in the background. */
import { closeSync, fdatasync, fdatasyncSync, openSync } from "node:fs";

type Done = (error: Error | null) => void;

export class FileSync {
  /**
   * The descriptors for {@link start} and {@link finish}. The kernel reports a write error once per open file, so each
   * method needs its own.
   */
  private files: { readonly apart: number; readonly here: number } | null = null;
  private underway: Done | null = null;

  constructor(private readonly path: string) {}

  /**
   * Syncs in the background. Calls `done` when all earlier writes are durable or the sync fails. One sync at a time.
   */
  start(done: Done): void {
    this.underway = done;
    fdatasync(this.open().apart, (error) => {
      if (this.underway === done) this.end(error);
    });
  }

  /** Blocks until the sync begun by {@link start} is complete. */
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

  /** Call this after closing the database: closing a descriptor releases all of this process's locks on the file. */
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

  /** Opens the file for writing, because Windows cannot sync a read-only descriptor. */
  private open(): { readonly apart: number; readonly here: number } {
    return (this.files ??= { apart: openSync(this.path, "r+"), here: openSync(this.path, "r+") });
  }
}
