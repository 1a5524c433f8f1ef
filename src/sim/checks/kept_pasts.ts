/** Compares the deployments, the kept revisions and the types of a store with the reference (I19). */
import type { Index } from "../../raft/mod.ts";
import type { Store } from "../../store/mod.ts";
import { keptChanges, versionsOf } from "../model/reference_history.ts";
import type { Reference } from "../model/reference.ts";
import type { ReferenceStore } from "../model/reference_store.ts";
import { check } from "../run/violation.ts";
import { openEnd, spanOfPrefix } from "../workload/operations.ts";
import { decodeRead, encodeQuery, type ReadQuery, readStore } from "../workload/queries.ts";

/** `store` has applied the entries up to `index`. Reads each kept deployment, and the revisions around the floor. */
export function checkKeptPasts(store: Store, reference: Reference, index: Index): void {
  const state = reference.stateAt(reference.positionOf(index));
  if (state.pasts.length + state.typeChanges.length === 0) return;
  const queries = state.pasts.flatMap(({ prefix, floor, deployments }) => {
    const revisions = new Set([floor - 1, floor, ...deployments.flatMap(({ revision }) => [revision - 1, revision])]);
    return [...revisions]
      .filter((revision) => revision > 0)
      .flatMap((revision): ReadQuery[] => [
        { kind: "range", ...spanOfPrefix(prefix), revision },
        { kind: "types", ...spanOfPrefix(prefix), revision, since: null },
      ]);
  });
  const expected = replacedBytesOf(state);
  check(
    store.keptBytes === expected,
    "I19",
    () => `the deployments keep ${store.keptBytes} bytes of replaced values, but need ${expected}`,
  );
  const all = { start: "", end: openEnd };
  queries.push({ kind: "deployments", ...all }, { kind: "types", ...all, revision: null, since: null });
  for (const query of queries)
    reference.checkRead(query, index, decodeRead(query, readStore(store, encodeQuery(query))));
}

function replacedBytesOf(state: ReferenceStore): number {
  const kept = namesOf(state).flatMap((key) => keptChanges(state, key));
  const replaced = kept.filter(({ key, version }) => version?.lease === 0 && version !== state.keys.get(key));
  return replaced.reduce((sum, { key, version }) => sum + key.length + (version?.length ?? 0), 0);
}

/** Every key that has ever existed. */
function namesOf(state: ReferenceStore): readonly string[] {
  return [...new Set(state.changesAfter(0).map(({ key }) => key))];
}

/**
 * Checks that a store holds the name of a deleted key only while a read can show that key.
 * `store` has just loaded an image, so no reader holds anything.
 */
export function checkLeftovers(store: Store, state: ReferenceStore): void {
  const held = namesOf(state).filter((key) => versionsOf(state, key).length + keptChanges(state, key).length > 0);
  const { names: nameBytes, deletedNames } = store.memory;
  const heldCount =
    nameBytes === 0 || store.keyCount === 0 ? held.length : store.keyCount / (1 - deletedNames / nameBytes);
  check(
    Math.round(heldCount) === held.length,
    "I19",
    () => `a store holds ${Math.round(heldCount)} keys, but needs ${held.length}`,
  );
}
