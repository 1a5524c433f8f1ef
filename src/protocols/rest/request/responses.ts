/** The common headers and the forms of responses. */
import type { ProaError } from "../../../lib/errors.ts";
import { ServerResponse } from "../../../net/http/response.ts";
import type { ServerRequest } from "../../../net/http/types.ts";
import type { ServedGroup } from "../../../service/group.ts";
import { recordedLineage } from "../../../service/cluster/lineage.ts";
import type { Router } from "../../../service/routing/router.ts";
import { clusterHeader, lineageHeader } from "../../../client/cluster_choice.ts";
import { statusOf } from "../../../api/http.ts";
import { bodyOfParts, jsonParts } from "../../../service/json_parts.ts";
import { pieceSizesOf } from "../../../service/limits.ts";
import { isHeavy } from "../../../service/slices.ts";
import type { Exchange } from "./exchange.ts";

export type ResponseHeaders = Readonly<Record<string, string>>;

/** The node that responds, and the space that the response is about. */
type Responder = ServedGroup & { readonly router?: Router };

/** For a response whose length is not known in advance. */
export const chunkedHeaders: ResponseHeaders = { "transfer-encoding": "chunked" };

/** The node's view of a space, which every response carries. */
export function viewHeaders({ node, group, router }: Responder): ResponseHeaders {
  const name: Record<string, string> = { "x-proa-node": String(node.id), [clusterHeader]: node.clusterId };
  const lineage = recordedLineage(node.records);
  if (lineage !== null) name[lineageHeader] = lineage;
  const view = node.hosts(group) ? node.view(group) : router?.viewOf(group);
  if (view === undefined) return name;
  const { term, leader, revision, appliedIndex } = view;
  const headers: Record<string, string> = {
    ...name,
    "x-proa-term": String(term),
    "x-proa-leader": leader === null ? "" : String(leader),
    "x-proa-applied": String(appliedIndex),
  };
  if (!node.hosts(group) || node.catchUpOf(group) === "current") headers["x-proa-revision"] = String(revision);
  return headers;
}

export interface ResponseOptions {
  readonly status: number;
  readonly headers?: ResponseHeaders;
}

export function jsonResponse(from: Responder, options: ResponseOptions, value: unknown): ServerResponse {
  const body = `${JSON.stringify(value)}\n`;
  return new ServerResponse(body, {
    status: options.status,
    headers: { ...viewHeaders(from), "content-type": "application/json", ...options.headers },
  });
}

/** A response with status 200 that can hold megabytes. `value` may have lazy lists. */
export async function largeJsonResponse(exchange: Exchange, value: unknown): Promise<ServerResponse> {
  if (!isHeavy(value)) return jsonResponse(exchange.context, { status: 200 }, value);
  const { assembled } = pieceSizesOf(exchange.context.limits);
  return encodedJsonResponse(exchange, await bodyOfParts(jsonParts(value, "\n"), exchange.memory, assembled));
}

export function encodedJsonResponse(
  { context }: Exchange,
  body: Uint8Array | ReadableStream<Uint8Array>,
): ServerResponse {
  const headers = { ...viewHeaders(context), "content-type": "application/json" };
  return new ServerResponse(body, {
    headers: body instanceof ReadableStream ? { ...headers, ...chunkedHeaders } : headers,
  });
}

export function bytesResponse(
  from: Responder,
  options: ResponseOptions,
  value: Uint8Array<ArrayBuffer>,
): ServerResponse {
  return new ServerResponse(value, {
    status: options.status,
    headers: { ...viewHeaders(from), "content-type": "application/octet-stream", ...options.headers },
  });
}

/** Server-sent events. `open` is not called for HEAD. */
export function eventStreamResponse(
  { context, request }: { readonly context: Responder; readonly request: ServerRequest },
  open: () => ReadableStream<Uint8Array>,
): ServerResponse {
  const headers = {
    ...viewHeaders(context),
    "content-type": "text/event-stream; charset=utf-8", // many HTTP clients otherwise assume ISO-8859-1
    "x-accel-buffering": "no",
    "cache-control": "no-store",
    ...chunkedHeaders,
  };
  return new ServerResponse(request.method === "HEAD" ? null : open(), { status: 200, headers });
}

/** For a response without a body. */
export function emptyResponse(from: Responder, { status, headers }: ResponseOptions): ServerResponse {
  return new ServerResponse(null, { status, headers: { ...viewHeaders(from), ...headers } });
}

/** `status` overrides the status that follows from the error code. */
export function errorResponse(
  from: Responder,
  error: ProaError,
  { status = statusOf(error), headers = {} }: Partial<ResponseOptions> = {},
): ServerResponse {
  const retry: ResponseHeaders = status === 503 || error.passing ? { "retry-after": "1" } : {};
  // A Basic challenge would make browsers prompt for a password and store it.
  const challenge: ResponseHeaders = status === 401 ? { "www-authenticate": 'Bearer realm="proa"' } : {};
  return jsonResponse(from, { status, headers: { ...retry, ...challenge, ...headers } }, error);
}
