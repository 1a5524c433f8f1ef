/** `GET /v1/history`: the versions of a key that can be read (docs/reference/http.md). */
import { jsonBytes } from "../../../lib/key_text.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { timeText } from "../../../lib/moment.ts";
import { timesOf } from "../../../service/keys/times.ts";
import { listVersions, type Page } from "../../../service/keys/keys.ts";
import { mapInSlices } from "../../../service/slices.ts";
import type { HistoryResponse, KeyState } from "../../../wire/mod.ts";
import type { Handler } from "../request/exchange.ts";
import { bytesParameter, choiceParameter, integerParameter, parseQuery, revisionParameter } from "../request/target.ts";
import { revisionAtParameter } from "./at_parameter.ts";
import { largeJsonResponse } from "./large_json.ts";

const limitMax = 0xffff_ffff;

export const getHistory: Handler = async (exchange) => {
  const query = parseQuery(exchange.target.query, ["key", "below", "at", "limit", "consistency"]);
  const key = bytesParameter(query, "key");
  if (key === null) {
    throw invalidRequest("read the history", "no key is given", "?key=K in the query");
  }
  const limit = integerParameter(query, "limit", limitMax);
  const consistency = choiceParameter(query, "consistency", ["linearizable", "lease", "stale"]) ?? "linearizable";
  const below = query.has("at")
    ? (await revisionAtParameter(exchange, query, { replaces: "below", consistency })).revision + 1
    : revisionParameter(query, "below");
  const page = await listVersions(exchange, { key, below, limit, consistency });
  const revisions = page.versions.map(({ modRevision }) => modRevision);
  return largeJsonResponse(exchange, await historyPage(key, page, await timesOf(exchange, revisions, consistency)));
};

async function historyPage(
  key: Uint8Array,
  page: Page<HistoryResponse>,
  times: readonly (number | null)[],
): Promise<Record<string, unknown>> {
  const { revision, compactedRevision, applied, more, versions } = page;
  const oldest = versions.at(-1);
  return {
    revision,
    compacted_revision: compactedRevision,
    applied,
    ...jsonBytes("key", key),
    versions: await mapInSlices([...versions.entries()], ([position, state]) => {
      const timeMs = times[position] ?? null;
      return { ...versionJson(state), ...(timeMs !== null && { time: timeText(timeMs) }) };
    }),
    more,
    ...(more && oldest !== undefined && { below: oldest.modRevision }),
  };
}

function versionJson(state: KeyState): Record<string, unknown> {
  if (state.version === 0) return { mod_revision: state.modRevision, deleted: true };
  return {
    mod_revision: state.modRevision,
    create_revision: state.createRevision,
    version: state.version,
    lease: state.lease,
    ...jsonBytes("value", state.value),
  };
}
