/** The routes under /v1/leases (docs/reference/http.md). A lease is a time after which the keys that are attached to it are deleted. */
import { jsonBytes, percentEncode } from "../../../lib/key_text.ts";
import { durationMs, type Warn } from "../../../lib/duration.ts";
import { invalidRequest, invalidRequestTo } from "../../../lib/errors.ts";
import { isRecord } from "../../../lib/json.ts";
import { successor } from "../../../lib/key_order.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { changeLease, listLeases, readLease } from "../../../service/keys/leases.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import {
  type CommandResult,
  type LeaseResponse,
  type LeaseCommand,
  leaseNotFound,
  type LeasesResponse,
  leasesPageMax,
  type LeaseView,
  readGrantedLease,
} from "../../../wire/mod.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { jsonResponse, warnAbout } from "../request/responses.ts";
import { bytesParameter, integerParameter, parseQuery } from "../request/target.ts";
import { idempotent } from "./idempotency.ts";

const invalid = invalidRequestTo(
  "grant a lease",
  'for example {"ttl":"30s"}; with "id":7 the lease has that id, else the store chooses one',
);

const bodyBytesMax = 64 * 1024;
const leasePath = /^\/v1\/leases\/([^/]*)(\/keep-alive)?$/;

/** `POST /v1/leases`. */
export const postLeases: Handler = async (exchange) => {
  const { context, request, target, deadline } = exchange;
  parseQuery(target.query, []);
  const bodyRequest = { action: "grant a lease", what: "the body", bytesMax: bodyBytesMax, deadline };
  const command = grantOf(
    jsonOfBody(await context.bodies.receive(request, bodyRequest), bodyRequest),
    warnAbout(exchange),
  );
  const result = await changeLease(idempotent(exchange), "grant a lease", command);
  return grantResponse(exchange, result);
};

/** `POST /v1/leases/{id}/keep-alive`. */
export const postKeepAlive: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const id = idInPath(exchange);
  return grantResponse(exchange, await changeLease(idempotent(exchange), `renew lease ${id}`, { kind: "renew", id }));
};

/** `DELETE /v1/leases/{id}`. */
export const deleteLease: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const id = idInPath(exchange);
  const { revision, changed } = await changeLease(idempotent(exchange), `revoke lease ${id}`, { kind: "revoke", id });
  return jsonResponse(exchange.context, { status: 200 }, { revision, deleted: changed });
};

/** `GET /v1/leases`. */
export const getLeases: Handler = async (exchange) => {
  const query = parseQuery(exchange.target.query, ["after", "limit"]);
  const after = integerParameter(query, "after", Number.MAX_SAFE_INTEGER) ?? 0;
  const limit = integerParameter(query, "limit", leasesPageMax) ?? leasesPageMax;
  const page = leasesJson(await listLeases(exchange, { after, limit }));
  return jsonResponse(exchange.context, { status: 200 }, page);
};

/** `GET /v1/leases/{id}`. */
export const getLease: Handler = async (exchange) => {
  const query = parseQuery(exchange.target.query, ["start", "limit"]);
  const id = idInPath(exchange);
  const start = bytesParameter(query, "start") ?? new Uint8Array(0);
  const limit = integerParameter(query, "limit", leasesPageMax) ?? leasesPageMax;
  const page = await readLease(exchange, { id, limit, start }, leaseJson);
  if (page === null) throw leaseNotFound(`show lease ${id}`, id);
  return jsonResponse(exchange.context, { status: 200 }, page);
};

/** Parses a TTL. Throws INVALID_REQUEST if it is not a duration. The command checks its bounds. */
export function ttlOfText(action: string, text: string, warn: Warn): number {
  const ttlMs = durationMs(text, warn);
  if (ttlMs !== null && Number.isSafeInteger(ttlMs)) return ttlMs;
  throw invalidRequest(action, `ttl is ${JSON.stringify(text)}, not a duration`, "for example 30s, 5m, 12h or 7d");
}

function grantOf(body: unknown, warn: Warn): LeaseCommand {
  if (!isRecord(body)) throw invalid("the body is not a JSON object");
  const unknown = Object.keys(body).find((name) => name !== "ttl" && name !== "id");
  if (unknown !== undefined) throw invalid(`there is no field ${JSON.stringify(unknown)}`);
  const { ttl, id = 0 } = body;
  if (typeof ttl !== "string") throw invalid("ttl is not a string such as 30s");
  const isId = typeof id === "number" && Number.isSafeInteger(id) && (id > 0 || body["id"] === undefined);
  if (!isId) throw invalid(`id is ${JSON.stringify(id)}, not a positive integer`);
  return { kind: "grant", id, ttlMs: ttlOfText("grant a lease", ttl, warn) };
}

function grantResponse({ context }: Exchange, result: CommandResult): ServerResponse {
  const { id, ttlMs } = readGrantedLease(result);
  return jsonResponse(context, { status: 200 }, { id, ttl_ms: ttlMs, revision: result.revision });
}

function idInPath({ target }: Exchange): number {
  const text = leasePath.exec(target.path)?.[1] ?? "";
  const id = /^\d{1,16}$/.test(text) ? Number(text) : 0;
  if (id > 0 && Number.isSafeInteger(id)) return id;
  throw invalidRequest(
    "read the request",
    `${JSON.stringify(text)} is not the id of a lease`,
    "ids are positive integers: GET /v1/leases lists them",
  );
}

function leasesJson({ revision, count, leases, more }: LeasesResponse): Record<string, unknown> {
  const last = leases.at(-1);
  return {
    revision,
    count,
    leases: leases.map(viewJson),
    more,
    ...(more && last !== undefined && { next: last.granted }),
  };
}

/** Copies everything it needs. */
function leaseJson({ revision, lease, keys, more }: LeaseResponse): Record<string, unknown> | null {
  const last = keys.at(-1);
  if (lease === null) return null;
  return {
    revision,
    ...viewJson(lease),
    keys: keys.map((key) => jsonBytes("key", key)),
    more,
    ...(more && last !== undefined && { next: percentEncode(successor(last)) }),
  };
}

function viewJson({ id, ttlMs, remainingMs, bound, keyCount }: LeaseView): Record<string, unknown> {
  return { id, ttl_ms: ttlMs, remaining_ms: remainingMs, bound, key_count: keyCount };
}
