/** `GET /v1/history`: the versions of a key that can be read (docs/reference/http.md). */
import { jsonBytes } from "../../../lib/key_text.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { timeText } from "../../../lib/moment.ts";
import { timesOf } from "../../../service/keys/times.ts";
import { listVersions, type Page } from "../../../service/keys/keys.ts";
import { LazyList, objectBytes } from "../../../service/slices.ts";
import type { HistoryResponse, KeyState } from "../../../wire/mod.ts";
import { resolveAt } from "./at_parameter.ts";
import { routeHandlers } from "../request/handlers.ts";
import type { Json } from "../../../api/types.ts";
import { largeJsonResponse } from "../request/responses.ts";

export const historyHandlers = routeHandlers({
  async "GET /v1/history"(exchange, { query }) {
    const { key, limit = null, consistency = "linearizable" } = query;
    if (key === undefined) throw invalidRequest("read the history", "no key is given", "?key=K in the query");
    const below =
      query.at === undefined ? (query.below ?? null) : (await resolveAt(exchange, query, "below")).revision + 1;
    const page = await listVersions(exchange, { key, below, limit, consistency });
    exchange.memory.add(objectBytes * page.versions.length);
    const revisions = page.versions.map(({ modRevision }) => modRevision);
    return largeJsonResponse(exchange, historyPage(key, page, await timesOf(exchange, revisions, consistency)));
  },
});

function historyPage(
  key: Uint8Array,
  page: Page<HistoryResponse>,
  times: readonly (number | null)[],
): Omit<Json<"history">, "versions"> & { readonly versions: LazyList<Json<"history">["versions"][number]> } {
  const { revision, compactedRevision, applied, more, versions } = page;
  const oldest = versions.at(-1);
  return {
    revision,
    compacted_revision: compactedRevision,
    applied,
    ...jsonBytes("key", key),
    versions: new LazyList(
      versions.values().map((state, position) => {
        const timeMs = times[position] ?? null;
        return { ...versionJson(state), ...(timeMs !== null && { time: timeText(timeMs) }) };
      }),
    ),
    more,
    ...(more && oldest !== undefined && { below: oldest.modRevision }),
  };
}

function versionJson(state: KeyState): Json<"history">["versions"][number] {
  if (state.version === 0) return { mod_revision: state.modRevision, deleted: true };
  return {
    mod_revision: state.modRevision,
    create_revision: state.createRevision,
    version: state.version,
    lease: state.lease,
    ...jsonBytes("value", state.value),
  };
}
