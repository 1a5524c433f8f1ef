/** Reads a store right after it has loaded a snapshot. The state hash does not cover the indexes that it rebuilds. */
import type { Store } from "../../store/mod.ts";
import type { Reference } from "../model/reference.ts";
import { checkKeptPasts, checkLeftovers } from "./kept_pasts.ts";
import { encodeQuery, type ReadQuery, decodeRead, readStore } from "../workload/queries.ts";

/** The keys of generated calls in both modes. */
const span = { start: "a", end: "z" };

export function checkRestoredStore(store: Store, reference: Reference): void {
  const index = store.appliedIndex;
  const state = reference.stateAt(reference.positionOf(index));
  const { revision, compactedRevision } = state;
  const changes = state.changesAfter(compactedRevision);
  const annotated = state.changesAfter(0).findLast(({ annotation }) => annotation !== null);
  const samples = [changes[0], changes.findLast(({ version }) => version === null), annotated].filter(
    (one) => one !== undefined,
  );
  const queries: readonly ReadQuery[] = [
    { kind: "range", ...span, revision },
    { kind: "rangeHistory", ...span, below: revision + 1, after: 0, author: "", limit: 8 },
    ...samples.flatMap((change): ReadQuery[] => [
      { kind: "range", ...span, revision: change.revision - 1 },
      { kind: "history", key: change.key, below: null, limit: 3 },
      { kind: "lastWrite", key: change.key, revision: null },
    ]),
  ];
  for (const query of queries)
    reference.checkRead(query, index, decodeRead(query, readStore(store, encodeQuery(query))));
  checkKeptPasts(store, reference, index);
  checkLeftovers(store, state);
}
