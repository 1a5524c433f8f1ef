/**
 * Where keys, versions and values lie in memory. None of them is an object: a million keys are some large arrays of
 * numbers and bytes, which the garbage collector passes over.
 *
 *     key       a number. KeyTable finds it by a hash of its bytes, and knows of it: where its bytes lie (KeyBytes, one buffer
 *               for all), its newest version, and the CRC-32 of its bytes. OrderedKeys sorts numbers by the bytes of their keys.
 *     version   a row of 64 bytes (Rows): its key, the row that it replaced, the revisions that created and changed the
 *               key, the number of the version, its lease, its hash, and where its value lies. A delete leaves a row, too:
 *               a tombstone, whose version is 0. Versions writes rows. What a version holds never changes.
 *     value     a place in a slab (ValueSlabs): a buffer of equal places, of which each size class has some. A value of more
 *               than 16 KiB has a slab of its own, an empty one has none.
 *
 * An example: key `a` is put with the value `hello` in revision 2, and with `hi` in revision 3.
 *
 *     KeyTable  key 1: bytes at 0, newest version: row 2
 *     KeyBytes  00 01 61                                                            the length, then `a`
 *     Rows      row 1: key 1, created 2, changed 2, version 1, replaced row 0,      0 stands for none
 *                      value: slab 1, offset 0, 5 bytes
 *               row 2: key 1, created 2, changed 3, version 2, replaced row 1,
 *                      value: slab 1, offset 16, 2 bytes
 *     Slab 1    `hello`, 11 unused bytes, `hi`, 14 unused bytes, …                  places of 16 bytes
 *
 * A read at revision 2 starts at the newest row of `a` and follows "replaced" to row 1. Compaction to revision 3 frees row 1 and its
 * place; the next put takes both.
 *
 * **Who owns the bytes.** This folder does: keys and values are copied in. What it hands out are views, good until the next
 * command, which may move or overwrite them.
 *
 * **What grows and shrinks.**
 *
 *     hash table, numbers of keys   grow by doubling or by half; numbers of deleted keys are given again
 *     KeyBytes                      grows by half; rewritten once more than half of it belongs to deleted keys
 *     Rows                          grow by blocks of 1 MiB, which stay; freed rows are taken first
 *     slabs                         come and go. Compaction moves values together where most places are free
 *
 * **Prefetching.** What belongs to one key lies in five places, and the processor waits for each. So keys are looked up 32 at a
 * time, all of them one step after another, and their waits overlap: KeyBatch and PrefetchBatch hold the 32, `prefetchFor` does it for the
 * commands of an entry.
 */
export { KeyBatch, batchKeysMax } from "./key_batch.ts";
export { type KeyPlace, KeyTable, lowerBound, upperBound } from "./key_table.ts";
export { PrefetchBatch } from "./prefetch_batch.ts";
export { prefetchFor } from "./command_prefetch.ts";
export { type OrderedKeys, compareTexts, newOrderedKeys, orderedKeysOf, scanBoth } from "./ordered_keys.ts";
export { type KeyNumber, type Row, noKey, noRow } from "./rows.ts";
export { type PutState, type Stamp, type SummedKey, Versions, bytesOf } from "./versions.ts";
