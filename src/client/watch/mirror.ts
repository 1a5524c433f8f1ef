/** A local copy of the keys under a prefix, kept current by a watch. */
import { ProaError } from "../../lib/errors.ts";
import type { KeyStore } from "../keys/key_store.ts";
import { percentEncode } from "../../lib/key_text.ts";
import type { Bytes, KeyValue } from "../keys/key_value.ts";
import { isTransient, type WatchedRevision } from "./watch.ts";
import { mark } from "../../lib/simulation.ts";

/**
 * Yields the current keys under `prefix` as `initial` events, and then their changes. Yields `"reload"` and starts again
 * if the history was compacted or the cluster was restored. Only the first load fails if the cluster is unreachable.
 */
export async function* mirrorEvents(
  store: KeyStore,
  prefix: Bytes,
  signal: AbortSignal | undefined,
): AsyncGenerator<WatchedRevision | "reload", void, void> {
  for (let isReload = false; ; isReload = true) {
    try {
      yield* store.watch({ prefix }, { initial: true, signal });
    } catch (error) {
      if (!(error instanceof ProaError) || signal?.aborted === true) throw error;
      const isOutage = isReload && isTransient(error) && error.code !== "STOPPING"; // STOPPING: the client was closed
      if (!isOutage && error.code !== "COMPACTED" && error.code !== "FUTURE_REVISION") throw error;
    }
    mark("client: copy loaded again");
    yield "reload";
  }
}

/** Yields all keys under `prefix`, now and after each revision that changes one. For a small number of keys. */
export async function* mirror(
  store: KeyStore,
  prefix: Bytes,
  signal: AbortSignal | undefined,
): AsyncGenerator<readonly KeyValue[], void, void> {
  const items = new Map<string, KeyValue>();
  for await (const step of mirrorEvents(store, prefix, signal)) {
    if (step === "reload") {
      items.clear();
      continue;
    }
    for (const { key, now } of step.events) {
      if (now === null) items.delete(percentEncode(key));
      else items.set(percentEncode(key), now);
    }
    if (step.initial !== true) yield [...items.values()];
  }
}
