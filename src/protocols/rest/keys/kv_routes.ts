/** The routes under /v1/kv, for one key or a range of keys (docs/reference/http.md). */
import { rejectWidePrefix } from "../../../api/wide_prefix.ts";
import { invalidRequest, proa, ProaError } from "../../../lib/errors.ts";
import { rangeOfKey } from "../../../lib/bytes/key_order.ts";
import { timeText } from "../../../lib/time/moment.ts";
import { prefixEnd } from "../../../lib/bytes/key_order.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { writeKey } from "../../../service/keys/conditional_write.ts";
import { countKeys, deleteKeys, listKeys, type Read, readKey } from "../../../service/keys/keys.ts";
import { searchKeys } from "../../../service/keys/search.ts";
import { percentEncode } from "../../../lib/text/key_text.ts";
import {
  type CommandResult,
  type KeyRange,
  commandHardLimits,
  type RangeQuery,
  readGrantedLease,
  validateTtl,
} from "../../../wire/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { bytesResponse, emptyResponse, largeJsonResponse } from "../request/responses.ts";
import { resolveAt } from "./at_parameter.ts";
import { conditionOf, isListed, readConditions, tagOfRevision } from "./conditions.ts";
import { type LazyPage, rangePage } from "./kv_json.ts";
import { ttlOfText } from "./lease_routes.ts";
import { idempotent } from "./idempotency.ts";
import { routeHandlers } from "../request/handlers.ts";
import type { Query, Json } from "../../../api/types.ts";
import { conditionError, writeError } from "../../../client/keys/batch_operations.ts";
import type { Call } from "../../../service/call.ts";

export const kvHandlers = routeHandlers({
  "GET /v1/kv/{key}": (exchange, { name, query }) => getKey(exchange, name, query),
  "PUT /v1/kv/{key}": (exchange, { name, query }) => putKey(exchange, name, query),
  "DELETE /v1/kv/{key}": (exchange, { name, query }) => deleteKey(exchange, name, query),
  "GET /v1/kv": (exchange, { query }) =>
    hasKey(query) ? getKey(exchange, query.key, query) : listRange(exchange, query),
  "PUT /v1/kv"(exchange, { query }) {
    if (hasKey(query)) return putKey(exchange, query.key, query);
    throw invalidRequest("put", "no key is given", "PUT /v1/kv/{key}, or ?key= in the query");
  },
  "DELETE /v1/kv": (exchange, { query }) =>
    hasKey(query) ? deleteKey(exchange, query.key, query) : deleteRange(exchange, query),
});

async function getKey(exchange: Exchange, key: Uint8Array, query: Query<"GET /v1/kv/{key}">): Promise<ServerResponse> {
  const conditions = readConditions(exchange.request.headers, "get");
  const { consistency = "linearizable" } = query;
  const revision =
    query.at === undefined
      ? (query.revision ?? null)
      : (await resolveAt(exchange, query, "revision", rangeOfKey(key))).revision;
  const state = await readKey(exchange, { key, revision, consistency });
  if (state === null) {
    const atRevision = revision === null ? "" : ` at revision ${revision}`;
    throw new ProaError("NOT_FOUND", `Cannot get: there is no such key${atRevision}`, {
      hint: [proa`kv ls`, " lists the keys"],
    });
  }
  const { match, noneMatch } = conditions;
  if (match !== null && !isListed(match, state.modRevision))
    throw conditionError("get", state.modRevision, conditionHint);
  const { context } = exchange;
  const { node, group } = context;
  const headers = {
    etag: tagOfRevision(state.modRevision),
    "x-proa-create-revision": String(state.createRevision),
    "x-proa-mod-revision": String(state.modRevision),
    "x-proa-version": String(state.version),
    "x-proa-lease": String(state.lease),
    // A replica that awaits its repair reports no revision of its own. The leader has served this read.
    ...(node.hosts(group) && node.catchUpOf(group) !== "current" && { "x-proa-revision": String(state.storeRevision) }),
  };
  if (noneMatch !== null && isListed(noneMatch, state.modRevision))
    return emptyResponse(context, { status: 304, headers });
  return bytesResponse(context, { status: 200, headers }, state.value);
}

async function putKey(
  exchange: Exchange,
  key: Uint8Array,
  query: Query<"PUT /v1/kv/{key}">,
): Promise<Json<"writeResult">> {
  const { context, request, deadline, memory } = exchange;
  const leaseOptions = leaseOptionsOf(query);
  const condition = conditionOf(exchange, "put");
  const hasLargeValue = query.large === true;
  const bytesMax = (hasLargeValue ? commandHardLimits : context.limits).valueBytesMax;
  const value = await context.bodies.receive(request, { action: "put", what: "the value", bytesMax, deadline, memory });
  const result = requireApplied(
    "put",
    await writeKey(
      withMessage(idempotent(hasLargeValue ? { ...exchange, hasLargeValue } : exchange), query),
      { kind: "put", key, value, ...leaseOptions },
      condition,
    ),
  );
  const lease = "ttlMs" in leaseOptions ? { lease: readGrantedLease(result).id } : {};
  return { revision: result.revision, mod_revision: result.modRevision, ...lease };
}

/** The lease that the key is attached to. */
function leaseOptionsOf({ lease, ttl }: Query<"PUT /v1/kv">): { readonly lease?: number } | { readonly ttlMs: number } {
  if (ttl === undefined) return lease === undefined ? {} : { lease };
  if (lease !== undefined)
    throw invalidRequest("put", "lease and ttl are mutually exclusive", "ttl grants a lease of its own");
  const ttlMs = ttlOfText("put", ttl);
  const ttlError = validateTtl("put", ttlMs);
  if (ttlError !== null) throw new ProaError(ttlError.code, ttlError.message);
  return { ttlMs };
}

async function deleteKey(
  exchange: Exchange,
  key: Uint8Array,
  query: Query<"DELETE /v1/kv/{key}">,
): Promise<Json<"deleteResult">> {
  const condition = conditionOf(exchange, "delete");
  const { revision, changed } = requireApplied(
    "delete",
    await writeKey(withMessage(idempotent(exchange), query), { kind: "delete", key }, condition),
  );
  return { revision, deleted: changed };
}

async function listRange(exchange: Exchange, query: Query<"GET /v1/kv">): Promise<ServerResponse> {
  const range = rangeOf(query, "list") ?? { start: new Uint8Array(0), end: null };
  const { limit = null, keys_only: keysOnly = false, consistency = "linearizable" } = query;
  if (exchange.request.headers.has("if-match"))
    throw invalidRequest("list", "a range has no revision to match", "omit If-Match");
  if (query.search !== undefined && query.count === true)
    throw invalidRequest("list", "search and count are mutually exclusive", "count the keys of the pages");
  const at = query.at === undefined ? null : await resolveAt(exchange, query, "revision", range);
  const revision = at?.revision ?? query.revision ?? null;
  const listing = { ...range, limit, keysOnly, revision, consistency };
  const json =
    query.search === undefined
      ? await listedPage(exchange, listing, query.count === true)
      : await searchedPage(exchange, listing, query.search);
  return largeJsonResponse(
    exchange,
    at === null ? json : { at_revision: at.revision, at_time: timeText(at.timeMs), ...json },
  );
}

async function listedPage(exchange: Exchange, listing: Read<RangeQuery>, hasCount: boolean): Promise<LazyPage> {
  const page = await listKeys(exchange, listing);
  const counted = { ...listing, revision: listing.revision ?? page.revision };
  const count = hasCount && { count: await countKeys(exchange, counted) };
  return { ...count, ...rangePage(page, { applied: page.applied, keysOnly: listing.keysOnly }) };
}

async function searchedPage(exchange: Exchange, listing: Read<RangeQuery>, text: Uint8Array): Promise<LazyPage> {
  const { next, applied, ...page } = await searchKeys(exchange, listing, text);
  const json = rangePage({ ...page, more: next !== null, lastKey: null }, { applied, keysOnly: listing.keysOnly });
  return next === null ? json : { ...json, next: percentEncode(next) };
}

async function deleteRange(exchange: Exchange, query: Query<"DELETE /v1/kv">): Promise<Json<"deleteResult">> {
  const range = rangeOf(query, "delete");
  if (range === null)
    throw invalidRequest("delete", "neither a key nor a range is given", "?key=K, ?prefix=P, or ?start=A&end=B");
  rejectWidePrefix("delete", query.prefix);
  if (exchange.request.headers.has("if-match") || exchange.request.headers.has("if-none-match")) {
    throw invalidRequest("delete", "a range has no revision to match", "omit If-Match and If-None-Match");
  }

  const { revision, changed } = requireApplied(
    "delete",
    await deleteKeys(withMessage(idempotent(exchange), query), range),
  );
  return { revision, deleted: changed };
}

/** The call with the message of its query, if it has one. */
export function withMessage(call: Call, { message }: { readonly message?: string }): Call {
  return message === undefined ? call : { ...call, annotation: { isDeployment: false, message } };
}

/** Returns the result of a successful write. Throws the error of a failed write. */
function requireApplied(action: "put" | "delete", result: CommandResult): CommandResult {
  if (result.status === "ok") return result;
  throw writeError(action, result, conditionHint);
}

const conditionHint = ["see the key's current value and revision: ", proa`kv get --json KEY`];

/** Whether the query names one key. Throws INVALID_REQUEST if it also has a parameter of a range. */
function hasKey<Q extends { readonly key?: Uint8Array }>(query: Q): query is Q & { readonly key: Uint8Array } {
  if (query.key === undefined) return false;
  const other = ["prefix", "start", "end", "limit", "keys_only", "count", "search"].find((name) => name in query);
  if (other !== undefined) throw invalidRequest("read the request", `key and ${other} are mutually exclusive`);
  return true;
}

/** The range that the query names, or null. Throws INVALID_REQUEST. */
export function rangeOf({ prefix, start, end }: Query<"DELETE /v1/kv">, action: string): KeyRange | null {
  if (prefix !== undefined) {
    if ((start ?? end) !== undefined) throw invalidRequest(action, "prefix cannot be combined with start and end");
    return { start: prefix, end: prefixEnd(prefix) };
  }
  if (end?.length === 0) throw invalidRequest(action, "the end is empty", "omit it for a range without an upper end");
  return (start ?? end) === undefined ? null : { start: start ?? new Uint8Array(0), end: end ?? null };
}
