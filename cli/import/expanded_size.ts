/**
 * Limits what an input expands to, before the keys are built. Aliases and links repeat values, and each key repeats the
 * names above it, so a small input can stand for gigabytes.
 */
import { ProaError } from "../../src/lib/errors.ts";
import { commandHardLimits } from "../../src/wire/limits.ts";

/** The keys and values of one document, which are all in memory at once. Bytes. */
const expandedBytesMax = 128 * 1024 * 1024;

/** The entries that aliases or links may add to those in the input. Each takes about a kilobyte until it is written. */
const addedEntriesMax = 500_000;

/** The contents of the files that links may repeat. Unlike a document, they are not all in memory at once. Bytes. */
const linkedBytesMax = 4 * 1024 ** 3;

/** Throws TOO_LARGE. */
export function checkExpandedBytes(bytes: number): void {
  if (bytes > expandedBytesMax) throw tooLarge(`${expandedBytesMax} bytes of keys and values`);
}

/** Throws TOO_LARGE. */
export function checkAddedEntries(entries: number): void {
  if (entries > addedEntriesMax) throw tooLarge(`${addedEntriesMax} additional entries`);
}

/** A list becomes one value, so no node would accept a larger list. Throws TOO_LARGE. */
export function checkListBytes(bytes: number): void {
  if (bytes > commandHardLimits.valueBytesMax) throw tooLarge(`${commandHardLimits.valueBytesMax} bytes in one list`);
}

/** Checks the copies of files that links to folders add to a directory. Throws TOO_LARGE. */
export function checkLinkedFiles({ files, bytes }: { readonly files: number; readonly bytes: number }): void {
  if (files <= addedEntriesMax && bytes <= linkedBytesMax) return;
  const limit = files > addedEntriesMax ? `${addedEntriesMax} files` : `${linkedBytesMax} bytes`;
  throw new ProaError("TOO_LARGE", `Cannot import the directory: its symbolic links add more than ${limit}`, {
    hint: "each link to a folder counts as a copy of that folder; remove links, or import the folders separately",
  });
}

function tooLarge(limit: string): ProaError {
  return new ProaError("TOO_LARGE", `Cannot import the document: it expands to more than ${limit}`, {
    hint: "each alias counts as a copy, and each key repeats the names above it; split the document",
  });
}
