/** Checks that each revision of an entry is stored with the annotation of its own command, and with no other (I17). */
import { isDeepStrictEqual } from "node:util";
import type { Index } from "../../raft/mod.ts";
import type { Store } from "../../store/mod.ts";
import { featureLevels } from "../../wire/mod.ts";
import type { Reference } from "../model/reference.ts";
import { check } from "../run/violation.ts";
import { decodeRead, encodeQuery, readStore } from "../workload/queries.ts";
import { show } from "./matches.ts";

/** `store` is the first store that has applied entry `index`. State hashes cover the other nodes. */
export function checkStoredAnnotations(store: Store, reference: Reference, index: Index): void {
  if (reference.annotatedIndex === 0) return;
  // The level selects the format of images, which a build without that level must reject.
  check(store.level >= featureLevels.annotations, "I17", () => `a store with annotations is at level ${store.level}`);
  const after = Math.max(reference.revisionAt(index - 1), reference.store.compactedRevision);
  for (const { key, revision, annotation } of reference.store.changesAfter(after)) {
    const query = { kind: "lastWrite", key, revision } as const;
    const { lastWrite } = decodeRead(query, readStore(store, encodeQuery(query)));
    check(
      isDeepStrictEqual(lastWrite?.annotation, annotation),
      "I17",
      () =>
        `revision ${revision} of ${show(key)} is stored as ${show(lastWrite)}, but its annotation is ${show(annotation)}`,
    );
  }
}
