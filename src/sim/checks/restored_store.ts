/** Reads a store right after it has loaded a snapshot. The state hash does not cover the indexes that it rebuilds. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import type { Store } from "../../store/mod.ts";
import type { Reference } from "../model/reference.ts";
import { type HistoricalQuery, encodeHistorical, historicalResponse } from "../workload/historical_queries.ts";

/** The keys of generated calls in both modes. */
const span = { start: "a", end: "z" };

export function checkRestoredStore(store: Store, reference: Reference): void {
  const index = store.appliedIndex;
  const state = reference.stateAt(reference.positionOf(index));
  const { revision, compactedRevision } = state;
  const changes = state.changesAfter(compactedRevision);
  const samples = [changes[0], changes.findLast(({ version }) => version === null)].filter((one) => one !== undefined);
  const queries: readonly HistoricalQuery[] = [
    { kind: "rangeAt", ...span, revision },
    ...samples.flatMap((change): HistoricalQuery[] => [
      { kind: "rangeAt", ...span, revision: change.revision - 1 },
      { kind: "history", key: change.key, below: null, limit: 3 },
    ]),
  ];
  for (const query of queries) {
    const response = new ByteWriter(256);
    store.read(encodeHistorical(query), response, { clock: null, responsesBytesMax: Infinity });
    reference.checkHistorical(query, { index, text: historicalResponse(query, response.peek()).text });
  }
}
