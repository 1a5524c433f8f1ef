/** Removes a large file without stalling other writes to its file system. */
import { close, closeSync, fstatSync, ftruncate, openSync, rmSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../lib/atomic_file.ts";
import { orNull } from "../lib/system_errors.ts";

/** A file of at most this size is freed at once. Bytes. */
const defaultInlineBytesMax = 32 * 1024 * 1024;
/** On ext4, freeing 300 MB at once blocks every write for about 200 ms. Steps of this size block them for 20 ms. */
const stepBytes = 8 * 1024 * 1024;

/**
 * Removes the name of a file, and returns a function that frees its blocks in the background. Call that function once
 * nothing reads the file any more. Returns null if nothing is left to do.
 */
export function unlinkLargeFile(path: string, { inlineBytesMax = defaultInlineBytesMax } = {}): (() => void) | null {
  const bytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  const file = bytes > inlineBytesMax ? orNull(() => openSync(path, "r+")) : null; // a read-only file can still be removed
  try {
    rmSync(path, { force: true });
    if (file === null) return null;
    syncDirectory(dirname(path)); // a truncated file must not reappear after a power failure
    const hasOtherName = fstatSync(file).nlink > 0;
    return () => shrink(file, hasOtherName ? 0 : bytes);
  } catch (error) {
    if (file !== null) closeSync(file);
    throw error;
  }
}

/** After an error, closing the file frees the rest. */
function shrink(file: number, bytes: number): void {
  if (bytes <= stepBytes) close(file, () => undefined);
  else ftruncate(file, bytes - stepBytes, (error) => shrink(file, error === null ? bytes - stepBytes : 0));
}
