/** Loaded before a node by `bench/timeline.ts memory`: on SIGUSR2 it writes to a file what the objects of the node take, and what of that nobody uses. */
import { heapStats } from "bun:jsc";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stampsVariable } from "./stamp.ts";

/** Objects and their buffers, before and after a full collection. Bytes. */
export interface MemoryNote {
  readonly before: number;
  readonly after: number;
}

const directory = process.env[stampsVariable];

if (directory !== undefined)
  process.on("SIGUSR2", () => {
    const before = heapStats().heapSize;
    Bun.gc(true);
    const note: MemoryNote = { before, after: heapStats().heapSize };
    const path = join(directory, `${process.pid}.json`);
    writeFileSync(`${path}.new`, JSON.stringify(note));
    renameSync(`${path}.new`, path);
  });
