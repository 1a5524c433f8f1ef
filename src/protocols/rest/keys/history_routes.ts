/** `GET /v1/history`, `GET /v1/deployments` and `GET /v1/types`: the past, and the records of applies (docs/reference/http.md). */
import type { Json, Query } from "../../../api/types.ts";
import { deploymentJson, listDeployments, recordJson } from "../../../client/keys/deployments.ts";
import { annotationJson, eventJson } from "../../../client/watch/event_json.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { prefixEnd, rangeOfKey } from "../../../lib/bytes/key_order.ts";
import { jsonBytes, percentEncode } from "../../../lib/text/key_text.ts";
import { timeText } from "../../../lib/time/moment.ts";
import { listRevisions, listVersions, secondBefore } from "../../../service/keys/history.ts";
import { timesOf } from "../../../service/keys/times.ts";
import { listDeployedPrefixes, listTypes } from "../../../service/keys/types.ts";
import { LazyList } from "../../../service/slices.ts";
import { type Change, type HistoryFilter, type KeyRange, type KeyState, noAuthor } from "../../../wire/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { routeHandlers } from "../request/handlers.ts";
import { largeJsonResponse } from "../request/responses.ts";
import { momentOfParameter, resolveAt } from "./at_parameter.ts";
import { typeRecordJson } from "./txn_json.ts";
import { rangeOf } from "./kv_routes.ts";
import { costOf } from "../../../lib/memory/mod.ts";

type HistoryQuery = Query<"GET /v1/history">;

/** A page whose list `Name` is converted while it is encoded. */
type Lazy<Page, Name extends keyof Page> = Omit<Page, Name> & { readonly [Field in Name]: LazyList<unknown> };

const action = "read the history";

export const historyHandlers = routeHandlers({
  async "GET /v1/history"(exchange, { query }) {
    const { key } = query;
    if (key !== undefined) return largeJsonResponse(exchange, await keyPage(exchange, key, query));
    const range = rangeOf(query, action);
    if (range === null) throw invalidRequest(action, "no key is given", "?key=K or ?prefix=P in the query");
    return largeJsonResponse(exchange, await rangePage(exchange, range, query));
  },
  async "GET /v1/types"(exchange, { query }) {
    const { revision = null, consistency = "linearizable" } = query;
    const range = rangeOf(query, "read the types") ?? { start: new Uint8Array(0), end: null };
    const page = await listTypes(exchange, { ...range, revision, since: null, consistency });
    const { entries = [], next = null } = page ?? {};
    exchange.memory.add(costOf("result", { items: entries.length }));
    return largeJsonResponse(exchange, {
      revision: revision ?? page?.revision ?? 0,
      types: new LazyList(entries.values().map(typeRecordJson)),
      more: next !== null,
      ...(next !== null && { next: percentEncode(next) }),
    });
  },
  async "GET /v1/deployments"(exchange, { query: { prefix = new Uint8Array(0), consistency = "linearizable" } }) {
    const { prefixes = [] } =
      (await listDeployedPrefixes(exchange, { start: prefix, end: prefixEnd(prefix), consistency })) ?? {};
    const items = prefixes.reduce((count, one) => count + one.deployments.length + one.ownership.length, 0);
    exchange.memory.add(costOf("result", { items }));
    const rollbacks = prefixes.flatMap((one) =>
      one.deployments.flatMap((record) =>
        record.isRollback ? { ...jsonBytes("prefix", one.prefix), restores: record.number, ...recordJson(record) } : [],
      ),
    );
    const ownership = prefixes.flatMap((one) =>
      one.ownership.map(({ from, to }) => ({ ...jsonBytes("prefix", one.prefix), from, ...(to !== null && { to }) })),
    );
    return largeJsonResponse(exchange, {
      deployments: new LazyList(listDeployments(prefixes).values().map(deploymentJson)),
      rollbacks: new LazyList(rollbacks.sort((a, b) => b.revision - a.revision).values()),
      ownership: new LazyList(ownership.values()),
    });
  },
});

async function keyPage(
  exchange: Exchange,
  key: Uint8Array,
  query: HistoryQuery,
): Promise<Lazy<Json<"history">, "versions">> {
  const other = ["prefix", "start", "end", "skip", "values"].find((name) => name in query);
  if (other !== undefined) throw invalidRequest(action, `key and ${other} are mutually exclusive`);
  const listing = await listingOf(exchange, query, rangeOfKey(key));
  const { revision, compactedRevision, applied, more, versions, authors, annotations } = await listVersions(exchange, {
    ...listing,
    key,
  });
  exchange.memory.add(costOf("result", { items: versions.length }));
  const revisions = versions.map(({ modRevision }) => modRevision);
  const times = await timesOf(exchange, revisions, listing.consistency);
  const oldest = versions.at(-1);
  return {
    revision,
    compacted_revision: compactedRevision,
    applied,
    ...jsonBytes("key", key),
    versions: new LazyList(
      versions.values().map((state, at) => ({
        ...versionJson(state),
        ...originJson(times[at], authors[at]),
        ...annotationJson(annotations[at]),
      })),
    ),
    more,
    ...(more && oldest !== undefined && { below: oldest.modRevision }),
  };
}

async function rangePage(
  exchange: Exchange,
  range: KeyRange,
  query: HistoryQuery,
): Promise<Lazy<Json<"rangeHistory">, "revisions">> {
  const { skip = 0, values = false } = query;
  if (skip > 0 && query.below === undefined)
    throw invalidRequest(action, "skip needs below", "pass both fields of the previous page");
  const { below, ...listing } = await listingOf(exchange, query, range);
  const from = { revision: below === null ? Number.MAX_SAFE_INTEGER : below - 1, skip };
  const page = await listRevisions(exchange, { ...listing, ...range, from, values });
  const { revisions, next } = page;
  const items = revisions.reduce((count, { changes }) => count + changes.length, 0);
  exchange.memory.add(costOf("result", { items }));
  const numbers = revisions.map(({ revision }) => revision);
  const times = await timesOf(exchange, numbers, listing.consistency);
  const eventOf = ({ key, state, previous }: Change) =>
    eventJson(
      { key, modRevision: state.modRevision, now: state.version === 0 ? null : state, previous },
      { keysOnly: !values },
    );
  return {
    revision: page.revision,
    compacted_revision: page.compactedRevision,
    applied: page.applied,
    revisions: new LazyList(
      revisions.values().map(({ revision, author, annotation, changes }, at) => ({
        revision,
        author: null,
        ...originJson(times[at], author),
        ...annotationJson(annotation),
        events: changes.map(eventOf),
      })),
    ),
    more: next !== null,
    ...(next !== null && { below: next.revision + 1 }),
    ...(next !== null && next.skip > 0 && { skip: next.skip }),
  };
}

/** The parameters that a key and a range have in common. */
async function listingOf(exchange: Exchange, query: HistoryQuery, range: KeyRange) {
  const { limit = null, consistency = "linearizable", after = 0, author = noAuthor, since } = query;
  if (query.author === "") throw invalidRequest(action, "the author is empty", "omit it to list all authors");
  const afterSecond =
    since === undefined ? 0 : await secondBefore(exchange, momentOfParameter(exchange, "since", since), consistency);
  const below =
    query.at === undefined ? (query.below ?? null) : (await resolveAt(exchange, query, "below", range)).revision + 1;
  const filter: HistoryFilter = { after, afterSecond, author };
  return { limit, consistency, below, filter };
}

function originJson(timeMs: number | null = null, author = noAuthor): { time?: string; author?: string } {
  return { ...(timeMs !== null && { time: timeText(timeMs) }), ...(author !== noAuthor && { author }) };
}

function versionJson(state: KeyState): object {
  if (state.version === 0) return { mod_revision: state.modRevision, deleted: true };
  return {
    mod_revision: state.modRevision,
    create_revision: state.createRevision,
    version: state.version,
    lease: state.lease,
    ...jsonBytes("value", state.value),
  };
}
