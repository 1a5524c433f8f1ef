/** Answers: what all of them carry, and the forms that they have. */
import { ServerResponse } from "../../../net/http/response.ts";
import type { ProaError } from "../../../lib/errors.ts";
import type { ServedGroup } from "../../../service/group.ts";
import { statusOf } from "./http_errors.ts";

export type ResponseHeaders = Readonly<Record<string, string>>;

/** For an answer whose end is not known when it begins. */
export const streamed: ResponseHeaders = { "transfer-encoding": "chunked" };

/** The node's view of a space, as every answer carries it. */
export function viewHeaders({ node, group }: ServedGroup): ResponseHeaders {
  const name = { "x-proa-node": String(node.id) };
  if (!node.hosts(group)) return name;
  const { term, leader, revision, appliedIndex } = node.view(group);
  return {
    ...name,
    "x-proa-term": String(term),
    "x-proa-leader": leader === null ? "" : String(leader),
    "x-proa-revision": String(revision),
    "x-proa-applied": String(appliedIndex),
  };
}

export interface Answer {
  readonly status: number;
  readonly headers?: ResponseHeaders;
}

export function jsonResponse(from: ServedGroup, answer: Answer, value: unknown): ServerResponse {
  const body = `${JSON.stringify(value)}\n`;
  return new ServerResponse(body, {
    status: answer.status,
    headers: { ...viewHeaders(from), "content-type": "application/json", ...answer.headers },
  });
}

export function bytesResponse(from: ServedGroup, answer: Answer, value: Uint8Array<ArrayBuffer>): ServerResponse {
  return new ServerResponse(value, {
    status: answer.status,
    headers: { ...viewHeaders(from), "content-type": "application/octet-stream", ...answer.headers },
  });
}

/** For an answer that is all said in its headers. */
export function emptyResponse(from: ServedGroup, { status, headers }: Answer): ServerResponse {
  return new ServerResponse(null, { status, headers: { ...viewHeaders(from), ...headers } });
}

/** `status` where the code alone does not say it. */
export function errorResponse(
  from: ServedGroup,
  error: ProaError,
  { status = statusOf(error), headers = {} }: Partial<Answer> = {},
): ServerResponse {
  const retry: ResponseHeaders = status === 503 || error.passing ? { "retry-after": "1" } : {};
  // Basic would make browsers ask for a password themselves, and keep it.
  const challenge: ResponseHeaders = status === 401 ? { "www-authenticate": 'Bearer realm="proa"' } : {};
  return jsonResponse(from, { status, headers: { ...retry, ...challenge, ...headers } }, error);
}
