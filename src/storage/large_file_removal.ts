/** Syncs and removes files without stalling the event loop or other writes to the file system. */
import { close, closeSync, fstatSync, fsync, ftruncate, open, openSync, rmSync, statSync } from "node:fs";
import { dirname, sep } from "node:path";
import { orNull } from "../lib/system_errors.ts";

/** A file of at most this size is freed at once. Bytes. */
const defaultInlineBytesMax = 32 * 1024 * 1024;
/** On ext4, freeing 300 MB at once blocks every write for about 200 ms. Steps of this size block them for 20 ms. */
const stepBytes = 8 * 1024 * 1024;

/** Uses a descriptor of its own, so the caller may close or remove the file meanwhile. */
export function syncInBackground(kind: "file" | "directory", path: string, done: (error: Error | null) => void): void {
  if (kind === "directory" && sep === "\\") return void setImmediate(done, null); // Windows cannot open a directory
  open(path, kind === "file" ? "r+" : "r", (openError, file) => {
    if (openError !== null) done(openError);
    else fsync(file, (error) => close(file, () => done(error)));
  });
}

/**
 * Removes the name of a file with `unlink`, and returns a function that frees its blocks in the background. Call that
 * function once nothing reads the file any more. Returns null if nothing is left to do.
 */
export function unlinkLargeFile(
  path: string,
  { inlineBytesMax = defaultInlineBytesMax, unlink = (): void => rmSync(path, { force: true }) } = {},
): ((done?: () => void) => void) | null {
  const bytes = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  // A read-only file can still be removed. Windows cannot replace an open file.
  const file = bytes > inlineBytesMax && sep === "/" ? orNull(() => openSync(path, "r+")) : null;
  try {
    unlink();
    if (file === null) return null;
    const hasOtherName = fstatSync(file).nlink > 0;
    // A truncated file must not reappear after a power failure.
    return (done = () => undefined) =>
      syncInBackground("directory", dirname(path), (error) => shrink(file, error || hasOtherName ? 0 : bytes, done));
  } catch (error) {
    if (file !== null) closeSync(file);
    throw error;
  }
}

/** After an error, closing the file frees the rest. */
function shrink(file: number, bytes: number, done: () => void): void {
  if (bytes <= stepBytes) close(file, () => done());
  else ftruncate(file, bytes - stepBytes, (error) => shrink(file, error === null ? bytes - stepBytes : 0, done));
}
