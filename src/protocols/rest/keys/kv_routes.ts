/** The routes under /v1/kv, for one key or a range of keys (docs/reference/http.md). */
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { timeText } from "../../../lib/moment.ts";
import { prefixEnd } from "../../../lib/key_order.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import type { Consistency } from "../../../store/groups/mod.ts";
import { writeKey } from "../../../service/keys/conditional_write.ts";
import { deleteKeys, listKeys, readKey } from "../../../service/keys/keys.ts";
import {
  type CommandResult,
  type KeyRange,
  commandHardLimits,
  leaseError,
  readGrantedLease,
  validateTtl,
} from "../../../wire/mod.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { bytesResponse, emptyResponse, jsonResponse, warnAbout } from "../request/responses.ts";
import {
  bytesParameter,
  choiceParameter,
  decodedBytes,
  integerParameter,
  isFoldable,
  parseQuery,
  type Query,
  revisionParameter,
} from "../request/target.ts";
import { revisionAtParameter } from "./at_parameter.ts";
import { conditionOf, isListed, readConditions, tagOfRevision } from "./conditions.ts";
import { rangePage } from "./kv_json.ts";
import { largeJsonResponse } from "./large_json.ts";
import { ttlOfText } from "./lease_routes.ts";
import { idempotent } from "./idempotency.ts";

/** The path prefix of a key. */
const keyPathPrefix = "/v1/kv/";

const consistencies = ["linearizable", "lease", "stale"] as const;
const booleans = ["true", "false"] as const;
const putParameters = ["lease", "ttl", "large"];
const rangeParameters = ["prefix", "start", "end"];
const limitMax = 0xffff_ffff;

/** `GET|PUT|DELETE /v1/kv/{key}`: the key is in the path. */
export const getKeyInPath: Handler = (exchange) =>
  getKey(exchange, keyInPath(exchange), parseQuery(exchange.target.query, ["consistency", "revision", "at"]));
export const putKeyInPath: Handler = (exchange) =>
  putKey(exchange, keyInPath(exchange), parseQuery(exchange.target.query, putParameters));
export const deleteKeyInPath: Handler = (exchange) => deleteKey(exchange, keyInPath(exchange, []));

/** `GET /v1/kv`: one key with `?key=`, else a range. */
export const getInQuery: Handler = (exchange) => {
  const query = parseQuery(exchange.target.query, [
    "key",
    ...rangeParameters,
    "limit",
    "keys_only",
    "consistency",
    "revision",
    "at",
  ]);
  const key = keyInQuery(query);
  return key === null ? listRange(exchange, query) : getKey(exchange, key, query);
};

/** `PUT /v1/kv?key=`. */
export const putInQuery: Handler = (exchange) => {
  const query = parseQuery(exchange.target.query, ["key", ...putParameters]);
  const key = bytesParameter(query, "key");
  if (key === null) throw invalidRequest("put", "no key is given", "PUT /v1/kv/{key}, or ?key= in the query");
  return putKey(exchange, key, query);
};

/** `DELETE /v1/kv`: one key with `?key=`, else a range. */
export const deleteInQuery: Handler = (exchange) => {
  const query = parseQuery(exchange.target.query, ["key", ...rangeParameters]);
  const key = keyInQuery(query);
  return key === null ? deleteRange(exchange, query) : deleteKey(exchange, key);
};

async function getKey(exchange: Exchange, key: Uint8Array, query: Query): Promise<ServerResponse> {
  const conditions = readConditions(exchange.request.headers, "get");

  const consistency = consistencyOf(query);
  const revision = query.has("at")
    ? (await revisionAtParameter(exchange, query, { replaces: "revision", consistency })).revision
    : revisionParameter(query, "revision");
  const state = await readKey(exchange, { key, revision, consistency });
  if (state === null) {
    const atRevision = revision === null ? "" : ` at revision ${revision}`;
    throw new ProaError("NOT_FOUND", `Cannot get: there is no such key${atRevision}`, {
      hint: "proa kv ls lists the keys",
    });
  }
  const { match, noneMatch } = conditions;
  if (match !== null && !isListed(match, state.modRevision))
    throw preconditionFailed("get", `the mod revision of the key is ${state.modRevision}`, state.modRevision);
  const headers = {
    etag: tagOfRevision(state.modRevision),
    "x-proa-create-revision": String(state.createRevision),
    "x-proa-mod-revision": String(state.modRevision),
    "x-proa-version": String(state.version),
    "x-proa-lease": String(state.lease),
  };
  const { context } = exchange;
  if (noneMatch !== null && isListed(noneMatch, state.modRevision))
    return emptyResponse(context, { status: 304, headers });
  return bytesResponse(context, { status: 200, headers }, state.value);
}

async function putKey(exchange: Exchange, key: Uint8Array, query: Query): Promise<ServerResponse> {
  const { context, request, deadline } = exchange;
  const leaseOptions = leaseOptionsOf(exchange, query);
  const condition = conditionOf(exchange, "put");
  const hasLargeValue = choiceParameter(query, "large", booleans) === "true";
  const bytesMax = (hasLargeValue ? commandHardLimits : context.limits).valueBytesMax;
  const value = await context.bodies.receive(request, { action: "put", what: "the value", bytesMax, deadline });
  const result = requireApplied(
    "put",
    await writeKey(
      idempotent(hasLargeValue ? { ...exchange, hasLargeValue } : exchange),
      { kind: "put", key, value, ...leaseOptions },
      condition,
    ),
  );
  const revisions = { revision: result.revision, mod_revision: result.modRevision };
  const lease = "ttlMs" in leaseOptions ? { lease: readGrantedLease(result).id } : {};
  return jsonResponse(context, { status: 200 }, { ...revisions, ...lease });
}

/** The lease that the key is attached to. */
function leaseOptionsOf(exchange: Exchange, query: Query): { readonly lease?: number } | { readonly ttlMs: number } {
  const lease = integerParameter(query, "lease", Number.MAX_SAFE_INTEGER);
  const ttl = query.get("ttl");
  if (ttl === undefined) return lease === null ? {} : { lease };
  if (lease !== null)
    throw invalidRequest("put", "lease and ttl are mutually exclusive", "ttl grants a lease of its own");
  const ttlMs = ttlOfText("put", ttl, warnAbout(exchange));
  const ttlError = validateTtl("put", ttlMs);
  if (ttlError !== null) throw new ProaError(ttlError.code, ttlError.message);
  return { ttlMs };
}

async function deleteKey(exchange: Exchange, key: Uint8Array): Promise<ServerResponse> {
  const condition = conditionOf(exchange, "delete");
  const { revision, changed } = requireApplied(
    "delete",
    await writeKey(idempotent(exchange), { kind: "delete", key }, condition),
  );
  return jsonResponse(exchange.context, { status: 200 }, { revision, deleted: changed });
}

async function listRange(exchange: Exchange, query: Query): Promise<ServerResponse> {
  const range = rangeOf(query, "list") ?? { start: new Uint8Array(0), end: null };
  const limit = integerParameter(query, "limit", limitMax);
  const keysOnly = choiceParameter(query, "keys_only", booleans) === "true";
  const consistency = consistencyOf(query);
  const at = query.has("at") ? await revisionAtParameter(exchange, query, { replaces: "revision", consistency }) : null;
  const revision = at?.revision ?? revisionParameter(query, "revision");
  const page = await listKeys(exchange, { ...range, limit, keysOnly, revision, consistency });
  const json = await rangePage(page, { applied: page.applied, keysOnly });
  return largeJsonResponse(
    exchange,
    at === null ? json : { at_revision: at.revision, at_time: timeText(at.timeMs), ...json },
  );
}

async function deleteRange(exchange: Exchange, query: Query): Promise<ServerResponse> {
  const range = rangeOf(query, "delete");
  if (range === null)
    throw invalidRequest("delete", "neither a key nor a range is given", "?key=K, ?prefix=P, or ?start=A&end=B");
  if (query.get("prefix") === "") throw invalidRequest("delete", "the prefix is empty", "to delete every key: ?start=");
  if (exchange.request.headers.has("if-match") || exchange.request.headers.has("if-none-match")) {
    throw invalidRequest("delete", "a range has no revision to match", "omit If-Match and If-None-Match");
  }

  const { revision, changed } = requireApplied("delete", await deleteKeys(idempotent(exchange), range));
  return jsonResponse(exchange.context, { status: 200 }, { revision, deleted: changed });
}

function consistencyOf(query: Query): Consistency {
  return choiceParameter(query, "consistency", consistencies) ?? "linearizable";
}

/** Returns the result of a successful write. Throws the error of a failed write. */
function requireApplied(action: "put" | "delete", result: CommandResult): CommandResult {
  if (result.status === "ok") return result;
  const error = leaseError(action, result);
  if (error !== null) throw error;
  const { modRevision } = result;
  const reason = modRevision === 0 ? "the key does not exist" : `the mod revision of the key is ${modRevision}`;
  throw preconditionFailed(action, reason, modRevision);
}

function preconditionFailed(action: string, reason: string, revision: number): ProaError {
  return new ProaError("PRECONDITION_FAILED", `Cannot ${action}: ${reason}`, {
    revision,
    hint: "see the key's current value and revision: proa kv get --json KEY",
  });
}

function keyInPath({ target }: Exchange, known?: readonly string[]): Uint8Array {
  if (known !== undefined) parseQuery(target.query, known);
  const text = target.path.slice(keyPathPrefix.length);
  const inQuery = "the segments . and .. are removed by URL normalization: use /v1/kv?key=";
  if (text === "") throw invalidRequest("read the request", "the path names no key", inQuery);
  if (isFoldable(text))
    throw invalidRequest("read the request", "the path has a segment . or .., or a backslash", inQuery);
  return decodedBytes(text, "the key");
}

/** The key of `?key=`, which excludes a range; null without it. */
function keyInQuery(query: Query): Uint8Array | null {
  const key = bytesParameter(query, "key");
  if (key === null) return null;
  const other = [...rangeParameters, "limit", "keys_only"].find((name) => query.has(name));
  if (other !== undefined) throw invalidRequest("read the request", `key and ${other} are mutually exclusive`);
  return key;
}

function rangeOf(query: Query, action: string): KeyRange | null {
  const prefix = bytesParameter(query, "prefix");
  const start = bytesParameter(query, "start");
  const end = bytesParameter(query, "end");
  if (prefix !== null) {
    if (start !== null || end !== null) throw invalidRequest(action, "prefix cannot be combined with start and end");
    return { start: prefix, end: prefixEnd(prefix) };
  }
  if (end?.length === 0) throw invalidRequest(action, "the end is empty", "omit it for a range without an upper end");
  return start === null && end === null ? null : { start: start ?? new Uint8Array(0), end };
}
