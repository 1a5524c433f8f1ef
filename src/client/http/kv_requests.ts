/** The HTTP requests for keys and values, and the parsing of their responses (docs/reference/http.md). */
import { isRecord } from "../../lib/json.ts";
import { prefixEnd } from "../../lib/key_order.ts";
import { percentEncode, shownKey } from "../keys/key_text.ts";
import type { Consistency } from "../operation.ts";
import { jsonAnswer, malformed, numberField, numberHeader } from "./answer_fields.ts";
import { onceOf } from "./client.ts";
import type { ClientRequest, HttpClient, RequestIdChoice } from "./client.ts";

/** The precondition of a write; null for an unconditional write. */
export type Condition = { readonly kind: "absent" } | { readonly kind: "revision"; readonly revision: number } | null;

/** The lease of a put: an existing lease, a new lease with this TTL, or null for none. */
export type Hanging =
  | { readonly kind: "lease"; readonly id: number }
  | { readonly kind: "ttl"; readonly ttl: string }
  | null;

export interface PutAnswer {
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
  const answer = await client.read({
    method: "GET",
    path: `${keyPath(key)}&consistency=${consistency}${revisionQuery(revision)}`,
    doing: `get ${shownKey(key)}`,
  });
  const facts = {
    create_revision: numberHeader(answer, "X-Proa-Create-Revision"),
    mod_revision: numberHeader(answer, "X-Proa-Mod-Revision"),
    version: numberHeader(answer, "X-Proa-Version"),
    lease: numberHeader(answer, "X-Proa-Lease"),
    revision: numberHeader(answer, "X-Proa-Revision"),
  };
  return { value: answer.body, facts };
}

/** Writes one key. Throws PRECONDITION_FAILED, OUTCOME_UNKNOWN. */
export async function putKey(
  client: HttpClient,
  {
    key,
    value,
    condition,
    hanging = null,
    requestId,
  }: {
    readonly key: Uint8Array;
    readonly value: Uint8Array<ArrayBuffer>;
    readonly condition: Condition;
    readonly hanging?: Hanging;
    readonly requestId?: RequestIdChoice;
  },
): Promise<PutAnswer> {
  const answer = await client.write({
    method: "PUT",
    path: `${keyPath(key)}${hangingQuery(hanging)}`,
    headers: { "Content-Type": "application/octet-stream", ...conditionHeader(condition) },
    body: value,
    ...onceOf(requestId),
    doing: `put ${shownKey(key)}`,
  });
  const body = jsonAnswer(answer);
  const revisions = {
    revision: numberField(answer, body, "revision"),
    mod_revision: numberField(answer, body, "mod_revision"),
  };
  return hanging?.kind === "ttl" ? { ...revisions, lease: numberField(answer, body, "lease") } : revisions;
}

export interface Deletion {
  readonly revision: number;
  readonly deleted: number;
}

/** Deletes one key. Throws PRECONDITION_FAILED, OUTCOME_UNKNOWN. */
export function deleteKey(
  client: HttpClient,
  request: { readonly key: Uint8Array; readonly condition: Condition; readonly requestId?: RequestIdChoice },
): Promise<Deletion> {
  const { key, condition, requestId } = request;
  return requestDeletion(client, {
    method: "DELETE",
    path: keyPath(key),
    headers: conditionHeader(condition),
    ...onceOf(requestId),
    doing: `delete ${shownKey(key)}`,
  });
}

/** Deletes a range in one revision. Throws OUTCOME_UNKNOWN. */
export function deleteRange(
  client: HttpClient,
  { range, requestId }: { readonly range: KeyRange; readonly requestId?: RequestIdChoice },
): Promise<Deletion> {
  return requestDeletion(client, {
    method: "DELETE",
    path: `/v1/kv?${rangeQuery(range)}`,
    ...onceOf(requestId),
    doing: "delete a range of keys",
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
  const answer = await client.read({ method: "GET", path, doing: "list keys" });
  const body = jsonAnswer(answer);
  const { kvs, more, next } = body;
  if (!Array.isArray(kvs) || !kvs.every(isRecord)) throw malformed(answer, "kvs");
  if (more === true && typeof next !== "string") throw malformed(answer, "next");
  const revision = numberField(answer, body, "revision");
  return { revision, kvs, next: more === true && typeof next === "string" ? next : null };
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
  const atMost = limit === null ? "" : `&limit=${limit}`;
  const path = `/v1/history?key=${percentEncode(key)}&consistency=${consistency}${from}${atMost}`;
  const answer = await client.read({ method: "GET", path, doing: `read the history of ${shownKey(key)}` });
  const body = jsonAnswer(answer);
  const { versions, more } = body;
  if (!Array.isArray(versions) || !versions.every(isRecord)) throw malformed(answer, "versions");
  return {
    revision: numberField(answer, body, "revision"),
    compacted_revision: numberField(answer, body, "compacted_revision"),
    versions,
    below: more === true ? numberField(answer, body, "below") : null,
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
    doing = "run the transaction",
  }: {
    readonly json: string;
    readonly requestId?: RequestIdChoice;
    readonly fingerprint?: string;
    readonly doing?: string;
  },
): Promise<TxnOutcome> {
  const answer = await client.write({
    method: "POST",
    path: "/v1/txn",
    headers: {
      "Content-Type": "application/json",
      ...(fingerprint !== undefined && { "Idempotency-Fingerprint": fingerprint }),
    },
    body: new TextEncoder().encode(json),
    ...onceOf(requestId),
    doing,
  });
  const body = jsonAnswer(answer);
  const { succeeded, results } = body;
  if (typeof succeeded !== "boolean") throw malformed(answer, "succeeded");
  if (!Array.isArray(results) || !results.every(isRecord)) throw malformed(answer, "results");
  return { succeeded, revision: numberField(answer, body, "revision"), results };
}

/** All keys that begin with `prefix`. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) };
}

async function requestDeletion(client: HttpClient, request: ClientRequest): Promise<Deletion> {
  const answer = await client.write(request);
  const body = jsonAnswer(answer);
  return { revision: numberField(answer, body, "revision"), deleted: numberField(answer, body, "deleted") };
}

function revisionQuery(revision: number | null): string {
  return revision === null ? "" : `&revision=${revision}`;
}

/** The key goes in the query, because URL parsers normalize a path that ends in the key `..`. */
function keyPath(key: Uint8Array): string {
  return `/v1/kv?key=${percentEncode(key)}`;
}

function hangingQuery(hanging: Hanging): string {
  if (hanging === null) return "";
  return hanging.kind === "lease" ? `&lease=${hanging.id}` : `&ttl=${hanging.ttl}`;
}

function rangeQuery({ start, end }: KeyRange): string {
  return `start=${percentEncode(start)}${end === null ? "" : `&end=${percentEncode(end)}`}`;
}

function conditionHeader(condition: Condition): Readonly<Record<string, string>> {
  if (condition === null) return {};
  return condition.kind === "absent" ? { "If-None-Match": "*" } : { "If-Match": `"${condition.revision}"` };
}
