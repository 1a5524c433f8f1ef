/**
 * Keeps the files of a node intact, and free of erased data.
 *
 *     Scrub          reads all files from the disk in the background
 *     GroupRepairs   replaces a value or an entry that a read or the scrub has found corrupt
 *     CopyFetcher    obtains its bytes from the peers, which respond with `supplyCopy`
 *     Eraser         rewrites the files that may hold deleted data
 *
 * A disk may flip, zero or lose any bytes, on several members at once. A checksum only detects that. A copy is named by
 * its key and revision, or by its index and term, because different values can have the same checksum.
 *
 * What cannot be replaced by itself, such as a lost file, is left to a snapshot from the leader (src/raft/repair.ts).
 */
export { Integrity } from "./integrity.ts";
