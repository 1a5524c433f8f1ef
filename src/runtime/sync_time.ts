/** Measures the fsync latency of the disk under a directory. Every acknowledged write waits for such a sync. */
import { open, rm } from "node:fs/promises";
import { join } from "node:path";

const writesMax = 9;
/** The time budget. At least one write is measured; a disk that exceeds the budget is evidently slow. Milliseconds. */
const measuringMs = 400;
const bytes = new Uint8Array(4096).fill(0x2e);

/**
 * The fastest of a few writes, in milliseconds; slower ones include other load on the machine. Rejects with the system
 * error.
 */
export async function syncTime(directory: string): Promise<number> {
  const path = join(directory, `.sync-time-${process.pid}`);
  const file = await open(path, "w", 0o600);
  const times: number[] = [];
  try {
    const end = performance.now() + measuringMs;
    while (times.length < writesMax && (times.length === 0 || performance.now() < end)) {
      const startedAt = performance.now();
      await file.write(bytes);
      await file.datasync();
      times.push(performance.now() - startedAt);
    }
  } finally {
    await file.close();
    await rm(path, { force: true });
  }
  return Math.min(...times);
}
