/** A local copy of the keys under a prefix, kept current by a watch. */
import { ProaError } from "../../lib/errors.ts";
import type { KeyStore } from "../keys/key_store.ts";
import { percentEncode } from "../keys/key_text.ts";
import type { Bytes, KeyValue } from "../keys/key_value.ts";
import { isTransient } from "./watch.ts";

/**
 * Yields all keys under `prefix`: first the current ones, then again after each revision that changes one. Reloads them
 * if the history was compacted or the cluster was restored. Only the first load fails if the cluster is unreachable.
 */
export async function* mirror(
  store: KeyStore,
  prefix: Bytes,
  signal: AbortSignal | undefined,
): AsyncGenerator<readonly KeyValue[], void, void> {
  for (let isReload = false; ; isReload = true) {
    const items = new Map<string, KeyValue>();
    try {
      for await (const { events, initial } of store.watch({ prefix }, { initial: true, signal })) {
        for (const { key, now } of events) {
          if (now === null) items.delete(percentEncode(key));
          else items.set(percentEncode(key), now);
        }
        if (initial !== true) yield [...items.values()];
      }
    } catch (error) {
      if (!(error instanceof ProaError) || signal?.aborted === true) throw error;
      const isOutage = isReload && isTransient(error) && error.code !== "STOPPING"; // STOPPING: the client was closed
      if (!isOutage && error.code !== "COMPACTED" && error.code !== "FUTURE_REVISION") throw error;
    }
  }
}
