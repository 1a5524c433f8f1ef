/** The HTTP requests for keys and values, and the parsing of their responses (docs/reference/http.md). */
import { ProaError } from "../../lib/errors.ts";
import { type Moment, momentText } from "../../lib/moment.ts";
import { isRecord } from "../../lib/json.ts";
import { prefixEnd } from "../../lib/key_order.ts";
import { percentEncode, displayKey } from "../../lib/key_text.ts";
import type { Consistency } from "../operation.ts";
import { jsonBody, malformedResponse, numberField, numberHeader } from "./response_fields.ts";
import { idempotencyOf, type ClientRequest, type HttpClient, type RequestIdChoice } from "./client.ts";

/** The precondition of a write; null for an unconditional write. */
export type Condition = { readonly kind: "absent" } | { readonly kind: "revision"; readonly revision: number } | null;

/** The lease of a put: an existing lease, a new lease with this TTL, or null for none. */
export type LeaseChoice =
  | { readonly kind: "lease"; readonly id: number }
  | { readonly kind: "ttl"; readonly ttl: string }
  | null;

export interface PutResponse {
  readonly revision: number;
  readonly mod_revision: number;
  /** The lease that was granted with the put. */
  readonly lease?: number;
}

/** `start` ≤ key < `end`; an end of null leaves the range open. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array | null;
}

export interface ReadValue {
  readonly value: Uint8Array;
  /** The key's metadata and the store's revision, from the response headers. */
  readonly facts: {
    readonly create_revision: number;
    readonly mod_revision: number;
    readonly version: number;
    readonly lease: number;
    readonly revision: number;
  };
}

/** Reads one key. Throws NOT_FOUND. */
export async function getKey(
  client: HttpClient,
  request: { readonly key: Uint8Array; readonly consistency: Consistency; readonly revision: number | null },
): Promise<ReadValue> {
  const { key, consistency, revision } = request;
  const response = await client.read({
    method: "GET",
    path: `${keyPath(key)}&consistency=${consistency}${revisionQuery(revision)}`,
    operationName: `get ${displayKey(key)}`,
  });
  const facts = {
    create_revision: numberHeader(response, "X-Proa-Create-Revision"),
    mod_revision: numberHeader(response, "X-Proa-Mod-Revision"),
    version: numberHeader(response, "X-Proa-Version"),
    lease: numberHeader(response, "X-Proa-Lease"),
    revision: numberHeader(response, "X-Proa-Revision"),
  };
  return { value: response.body, facts };
}

/** Writes one key. Throws PRECONDITION_FAILED, OUTCOME_UNKNOWN. */
export async function putKey(
  client: HttpClient,
  {
    key,
    value,
    condition,
    leaseChoice = null,
    requestId,
  }: {
    readonly key: Uint8Array;
    readonly value: Uint8Array<ArrayBuffer>;
    readonly condition: Condition;
    readonly leaseChoice?: LeaseChoice;
    readonly requestId?: RequestIdChoice;
  },
): Promise<PutResponse> {
  const response = await client.write({
    method: "PUT",
    path: `${keyPath(key)}${leaseQuery(leaseChoice)}`,
    headers: { "Content-Type": "application/octet-stream", ...conditionHeader(condition) },
    body: value,
    ...idempotencyOf(requestId),
    operationName: `put ${displayKey(key)}`,
  });
  const body = jsonBody(response);
  const revisions = {
    revision: numberField(response, body, "revision"),
    mod_revision: numberField(response, body, "mod_revision"),
  };
  return leaseChoice?.kind === "ttl" ? { ...revisions, lease: numberField(response, body, "lease") } : revisions;
}

export interface DeleteResponse {
  readonly revision: number;
  readonly deleted: number;
}

/** Deletes one key. Throws PRECONDITION_FAILED, OUTCOME_UNKNOWN. */
export function deleteKey(
  client: HttpClient,
  request: { readonly key: Uint8Array; readonly condition: Condition; readonly requestId?: RequestIdChoice },
): Promise<DeleteResponse> {
  const { key, condition, requestId } = request;
  return requestDeletion(client, {
    method: "DELETE",
    path: keyPath(key),
    headers: conditionHeader(condition),
    ...idempotencyOf(requestId),
    operationName: `delete ${displayKey(key)}`,
  });
}

/** Deletes a range in one revision. Throws OUTCOME_UNKNOWN. */
export function deleteRange(
  client: HttpClient,
  { range, requestId }: { readonly range: KeyRange; readonly requestId?: RequestIdChoice },
): Promise<DeleteResponse> {
  return requestDeletion(client, {
    method: "DELETE",
    path: `/v1/kv?${rangeQuery(range)}`,
    ...idempotencyOf(requestId),
    operationName: "delete a range of keys",
  });
}

export interface ListPage {
  readonly revision: number;
  /** The JSON objects as the server sent them. */
  readonly kvs: readonly Readonly<Record<string, unknown>>[];
  /** The percent-encoded start key of the next page; null on the last page. */
  readonly next: string | null;
}

/** Reads one page of a range: at most `limit` keys, and no more than fit in one response. */
export async function listKeys(
  client: HttpClient,
  request: {
    readonly range: KeyRange;
    readonly limit: number | null;
    readonly keysOnly: boolean;
    readonly consistency: Consistency;
    /** The revision to read at; null for the current revision. */
    readonly revision: number | null;
  },
): Promise<ListPage> {
  const limit = request.limit === null ? "" : `&limit=${request.limit}`;
  const keysOnly = request.keysOnly ? "&keys_only=true" : "";
  const path = `/v1/kv?${rangeQuery(request.range)}&consistency=${request.consistency}${limit}${keysOnly}${revisionQuery(request.revision)}`;
  const response = await client.read({ method: "GET", path, operationName: "list keys" });
  const body = jsonBody(response);
  const { kvs, more, next } = body;
  if (!Array.isArray(kvs) || !kvs.every(isRecord)) throw malformedResponse(response, "kvs");
  if (more === true && typeof next !== "string") throw malformedResponse(response, "next");
  const revision = numberField(response, body, "revision");
  return { revision, kvs, next: more === true && typeof next === "string" ? next : null };
}

/**
 * The revision that the store had at `moment`, and the instant that the node resolved, which 0.3.0 does not report.
 * Throws TIME_UNKNOWN, or UPGRADE_NEEDED if the node is too old.
 */
export async function revisionAt(
  client: HttpClient,
  { moment, consistency }: { readonly moment: Moment; readonly consistency: Consistency },
): Promise<{ readonly revision: number; readonly timeMs: number | null }> {
  // An empty range needs no permission.
  const path = `/v1/kv?start=%00&end=%00&consistency=${consistency}&at=${momentText(moment)}`;
  try {
    const response = await client.read({ method: "GET", path, operationName: "read at a time" });
    const body = jsonBody(response);
    const timeMs = typeof body["at_time"] === "string" ? Date.parse(body["at_time"]) : null;
    return { revision: numberField(response, body, "at_revision"), timeMs };
  } catch (error) {
    if (!(error instanceof ProaError) || error.reason !== "times_unsupported") throw error;
    throw new ProaError("UPGRADE_NEEDED", "Cannot read at a time: the node runs proa 0.2.0 or older", {
      hint: "upgrade every node to 0.3.0 or later, then run: proa cluster upgrade",
      cause: error,
    });
  }
}

export interface HistoryPage {
  readonly revision: number;
  readonly compacted_revision: number;
  /** The JSON objects as the server sent them, newest first. */
  readonly versions: readonly Readonly<Record<string, unknown>>[];
  /** The `below` parameter for the next page; null on the last page. */
  readonly below: number | null;
}

/** One page of the versions of a key. */
export async function keyHistory(
  client: HttpClient,
  request: {
    readonly key: Uint8Array;
    readonly below: number | null;
    readonly limit: number | null;
    readonly consistency: Consistency;
  },
): Promise<HistoryPage> {
  const { key, below, limit, consistency } = request;
  const from = below === null ? "" : `&below=${below}`;
  const limitQuery = limit === null ? "" : `&limit=${limit}`;
  const path = `/v1/history?key=${percentEncode(key)}&consistency=${consistency}${from}${limitQuery}`;
  const response = await client.read({ method: "GET", path, operationName: `read the history of ${displayKey(key)}` });
  const body = jsonBody(response);
  const { versions, more } = body;
  if (!Array.isArray(versions) || !versions.every(isRecord)) throw malformedResponse(response, "versions");
  return {
    revision: numberField(response, body, "revision"),
    compacted_revision: numberField(response, body, "compacted_revision"),
    versions,
    below: more === true ? numberField(response, body, "below") : null,
  };
}

export interface TxnOutcome {
  /** Whether all comparisons held, so that the `then` branch ran. */
  readonly succeeded: boolean;
  readonly revision: number;
  /** One JSON object for each operation, as the server sent it. */
  readonly results: readonly Readonly<Record<string, unknown>>[];
}

/**
 * Runs the transaction that `json` describes. Throws OUTCOME_UNKNOWN. Requests with the same id and `fingerprint`
 * (ASCII) count as the same request, even if their comparisons and writes differ.
 */
export async function runTxn(
  client: HttpClient,
  {
    json,
    requestId,
    fingerprint,
    operationName = "run the transaction",
  }: {
    readonly json: string;
    readonly requestId?: RequestIdChoice;
    readonly fingerprint?: string;
    readonly operationName?: string;
  },
): Promise<TxnOutcome> {
  const response = await client.write({
    method: "POST",
    path: "/v1/txn",
    headers: {
      "Content-Type": "application/json",
      ...(fingerprint !== undefined && { "Idempotency-Fingerprint": fingerprint }),
    },
    body: new TextEncoder().encode(json),
    ...idempotencyOf(requestId),
    operationName,
  });
  const body = jsonBody(response);
  const { succeeded, results } = body;
  if (typeof succeeded !== "boolean") throw malformedResponse(response, "succeeded");
  if (!Array.isArray(results) || !results.every(isRecord)) throw malformedResponse(response, "results");
  return { succeeded, revision: numberField(response, body, "revision"), results };
}

/** All keys that begin with `prefix`. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) };
}

async function requestDeletion(client: HttpClient, request: ClientRequest): Promise<DeleteResponse> {
  const response = await client.write(request);
  const body = jsonBody(response);
  return { revision: numberField(response, body, "revision"), deleted: numberField(response, body, "deleted") };
}

function revisionQuery(revision: number | null): string {
  return revision === null ? "" : `&revision=${revision}`;
}

/** The key goes in the query, because URL parsers normalize a path that ends in the key `..`. */
function keyPath(key: Uint8Array): string {
  return `/v1/kv?key=${percentEncode(key)}`;
}

function leaseQuery(leaseChoice: LeaseChoice): string {
  if (leaseChoice === null) return "";
  return leaseChoice.kind === "lease" ? `&lease=${leaseChoice.id}` : `&ttl=${leaseChoice.ttl}`;
}

function rangeQuery({ start, end }: KeyRange): string {
  return `start=${percentEncode(start)}${end === null ? "" : `&end=${percentEncode(end)}`}`;
}

function conditionHeader(condition: Condition): Readonly<Record<string, string>> {
  if (condition === null) return {};
  return condition.kind === "absent" ? { "If-None-Match": "*" } : { "If-Match": `"${condition.revision}"` };
}
