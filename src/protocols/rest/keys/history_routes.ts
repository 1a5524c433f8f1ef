/** `GET /v1/history`: the versions of a key that can be read (docs/reference/http.md). */
import { jsonBytes } from "../../../client/keys/key_text.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { listVersions, type Page } from "../../../service/keys/keys.ts";
import { mapInSlices } from "../../../service/slices.ts";
import type { HistoryResponse, KeyState } from "../../../wire/mod.ts";
import type { Handler } from "../request/exchange.ts";
import { bytesParameter, choiceParameter, integerParameter, parseQuery, revisionParameter } from "../request/target.ts";
import { largeJsonResponse } from "./large_json.ts";

const limitMax = 0xffff_ffff;

export const getHistory: Handler = async (exchange) => {
  const query = parseQuery(exchange.target.query, ["key", "below", "limit", "consistency"]);
  const key = bytesParameter(query, "key");
  if (key === null) {
    throw invalidRequest("read the history", "no key is given", "?key=K in the query");
  }
  const below = revisionParameter(query, "below");
  const limit = integerParameter(query, "limit", limitMax);
  const consistency = choiceParameter(query, "consistency", ["linearizable", "lease", "stale"]) ?? "linearizable";
  const page = await listVersions(exchange, { key, below, limit, consistency });
  return largeJsonResponse(exchange, await historyPage(key, page));
};

async function historyPage(key: Uint8Array, page: Page<HistoryResponse>): Promise<Record<string, unknown>> {
  const { revision, compactedRevision, applied, more, versions } = page;
  const oldest = versions.at(-1);
  return {
    revision,
    compacted_revision: compactedRevision,
    applied,
    ...jsonBytes("key", key),
    versions: await mapInSlices(versions, versionJson),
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
