/** The HTTP requests for leases, and the parsing of their responses (docs/reference/http.md). */
import { isRecord } from "../../lib/json.ts";
import { percentDecode } from "../../lib/key_text.ts";
import { jsonBody, malformedResponse, numberField } from "./response_fields.ts";
import { idempotencyOf, type HttpClient, type RequestIdChoice } from "./client.ts";
import type { HttpResponse } from "./exchange.ts";
import type { DeleteResponse } from "./kv_requests.ts";

/** The response to a grant or a renewal. */
export interface GrantResponse {
  readonly id: number;
  readonly ttl_ms: number;
  readonly revision: number;
}

/** The leader's view of a lease. */
export interface LeaseInfo {
  readonly id: number;
  readonly ttl_ms: number;
  readonly remaining_ms: number;
  /** Whether it was granted with a put, and ends with its last key. */
  readonly bound: boolean;
  readonly key_count: number;
}

export interface LeasePage {
  readonly revision: number;
  readonly lease: LeaseInfo;
  /** The JSON objects as the server sent them. */
  readonly keys: readonly Readonly<Record<string, unknown>>[];
  /** The start key of the next page; null on the last page. */
  readonly next: Uint8Array | null;
}

export interface LeasesPage {
  readonly revision: number;
  /** The total number of leases. */
  readonly count: number;
  readonly leases: readonly LeaseInfo[];
  /** The `after` parameter for the next page; null on the last page. */
  readonly next: number | null;
}

/** Grants a lease. Throws LEASE_EXISTS, TOO_MANY_LEASES, OUTCOME_UNKNOWN. */
export async function grantLease(
  client: HttpClient,
  request: { readonly ttl: string; readonly id: number | undefined; readonly requestId: RequestIdChoice },
): Promise<GrantResponse> {
  const { ttl, id, requestId } = request;
  const response = await client.write({
    method: "POST",
    path: "/v1/leases",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ ttl, id }),
    ...idempotencyOf(requestId),
    operationName: "grant a lease",
  });
  return parseGrant(response);
}

/** Revokes a lease. Throws LEASE_NOT_FOUND, OUTCOME_UNKNOWN. */
export async function revokeLease(
  client: HttpClient,
  { id, requestId }: { readonly id: number; readonly requestId: RequestIdChoice },
): Promise<DeleteResponse> {
  const path = `/v1/leases/${id}`;
  const response = await client.write({
    method: "DELETE",
    path,
    ...idempotencyOf(requestId),
    operationName: `revoke lease ${id}`,
  });
  const body = jsonBody(response);
  return { revision: numberField(response, body, "revision"), deleted: numberField(response, body, "deleted") };
}

/** One page of all leases, in the order of their grants. */
export async function listLeases(
  client: HttpClient,
  { after, limit }: { readonly after: number; readonly limit: number | null },
): Promise<LeasesPage> {
  const parts = [...(after === 0 ? [] : [`after=${after}`]), ...(limit === null ? [] : [`limit=${limit}`])];
  const path = `/v1/leases?${parts.join("&")}`;
  const response = await client.read({ method: "GET", path, operationName: "list leases" });
  const body = jsonBody(response);
  const { leases, more } = body;
  if (!Array.isArray(leases) || !leases.every(isRecord)) throw malformedResponse(response, "leases");
  return {
    revision: numberField(response, body, "revision"),
    count: numberField(response, body, "count"),
    leases: leases.map((lease) => parseLeaseInfo(response, lease)),
    next: more === true ? numberField(response, body, "next") : null,
  };
}

/** One lease, with a page of its keys. Throws LEASE_NOT_FOUND. */
export async function showLease(
  client: HttpClient,
  { id, start, limit }: { readonly id: number; readonly start: string; readonly limit: number | null },
): Promise<LeasePage> {
  const limitQuery = limit === null ? "" : `&limit=${limit}`;
  const path = `/v1/leases/${id}?start=${start}${limitQuery}`;
  const response = await client.read({ method: "GET", path, operationName: `show lease ${id}` });
  const body = jsonBody(response);
  const { keys, more, next } = body;
  if (!Array.isArray(keys) || !keys.every(isRecord)) throw malformedResponse(response, "keys");
  const nextKey = more === true && typeof next === "string" ? percentDecode(next) : null;
  if (more === true && nextKey === null) throw malformedResponse(response, "next");
  return {
    revision: numberField(response, body, "revision"),
    lease: parseLeaseInfo(response, body),
    keys,
    next: nextKey,
  };
}

function parseGrant(response: HttpResponse): GrantResponse {
  const body = jsonBody(response);
  return {
    id: numberField(response, body, "id"),
    ttl_ms: numberField(response, body, "ttl_ms"),
    revision: numberField(response, body, "revision"),
  };
}

function parseLeaseInfo(response: HttpResponse, fields: Readonly<Record<string, unknown>>): LeaseInfo {
  return {
    id: numberField(response, fields, "id"),
    ttl_ms: numberField(response, fields, "ttl_ms"),
    remaining_ms: numberField(response, fields, "remaining_ms"),
    bound: fields["bound"] === true,
    key_count: numberField(response, fields, "key_count"),
  };
}
