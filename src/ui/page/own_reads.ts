/** Counts the reads that the page causes, which the nodes report together with those of clients. */
import * as api from "./api.ts";

let started = 0;
let finished = 0;

/** Counts `reads` queries of the store for `request`, in addition to those that `api.ts` counts. */
export function countReads<T>(request: Promise<T>, reads = 1): Promise<T> {
  started += reads;
  return request.finally(() => (finished += reads));
}

/** The bounds of the number of reads that the nodes have served by now. They differ by the requests in flight. */
export function ownReads(): { readonly min: number; readonly max: number } {
  return { min: api.ownReads + finished, max: api.ownReads + started };
}
