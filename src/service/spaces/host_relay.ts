/** Hands requests about a space that this node does not host to a node that does, which answers them as those of its own clients. */
import { classifyFetchFailure } from "../../client/http/fetch_failure.ts";
import { pathInSpace } from "../../client/space_path.ts";
import { ServerResponse } from "../../net/http/response.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Server } from "../../raft/mod.ts";
import { askNode, hopHeader, relayed } from "../routing/forwarding.ts";
import { type Exchange, remainingMs } from "../../protocols/rest/request/exchange.ts";
import { errorResponse, streamed } from "../../protocols/rest/request/responses.ts";
import type { NamedSpace } from "./served_spaces.ts";

/** What handlers look at, besides who asks and for how long. */
const passedHeaders = [
  "accept",
  "content-encoding",
  "content-range",
  "content-type",
  "idempotency-fingerprint",
  "idempotency-key",
  "if-match",
  "if-none-match",
  "last-event-id",
];
/** What is of the connection, and not of the answer. */
const connectionHeaders: ReadonlySet<string> = new Set([
  "connection",
  "content-length",
  "date",
  "keep-alive",
  "transfer-encoding",
]);

/** HTTP's "misdirected request": the node that was asked is no member of the group, or not yet. */
const misdirected = 421;

/** The answer of a node that hosts `space`, as it comes. `target` of the exchange is what is asked of the space. */
export async function askHost(exchange: Exchange, space: NamedSpace): Promise<ServerResponse> {
  const { context, request, deadline } = exchange;
  const { node, limits, bodies } = context;
  if (request.headers.has(hopHeader)) return errorResponse(context, noHost(space), { status: misdirected });
  const wanted = { action: "pass the request on", what: "the body", bytesMax: limits.batchBytesMax, deadline };
  const body = request.body === null ? null : new Uint8Array(await bodies.receive(request, wanted));
  let problem = noHost(space);
  for (const id of node.whereIs(space.id)) {
    const server = node.servers.find((other) => other.id === id);
    if (server === undefined) continue;
    try {
      const response = await ask(exchange, { server, space, body });
      if (response.status !== misdirected) return await passedOn(response);
      await response.body?.cancel();
    } catch (error) {
      problem = unanswered(exchange, server, error);
      if (problem.applied === "unknown") break;
    }
  }
  throw problem;
}

interface Question {
  readonly server: Server;
  readonly space: NamedSpace;
  readonly body: Uint8Array<ArrayBuffer> | null;
}

/** Resolves once the answer begins: a watch, or a snapshot, goes on for as long as the client reads. */
async function ask(exchange: Exchange, { server, space, body }: Question): Promise<Response> {
  const { context, request, target, caller } = exchange;
  const timeoutMs = remainingMs(exchange);
  const controller = new AbortController();
  const cancel = context.clock.at(context.clock.now() + timeoutMs, () => controller.abort());
  const headers: Record<string, string> = {
    [hopHeader]: relayed,
    "x-proa-timeout-ms": String(timeoutMs),
    ...context.access.headersFor(caller),
  };
  for (const name of passedHeaders) {
    const value = request.headers.get(name);
    if (value !== null) headers[name] = value;
  }
  const query = target.query === "" ? "" : `?${target.query}`;
  const path = `${pathInSpace(target.path, space.name)}${query}`;
  try {
    const asked = { method: request.method, headers, ...(body !== null && { body }), signal: controller.signal };
    return await askNode(context, server, path, asked);
  } finally {
    cancel();
  }
}

async function passedOn(response: Response): Promise<ServerResponse> {
  const { status, body } = response;
  const headers = Object.fromEntries([...response.headers].filter(([name]) => !connectionHeaders.has(name)));
  if (body === null || response.headers.has("content-length"))
    return new ServerResponse(new Uint8Array(await response.arrayBuffer()), { status, headers });
  return new ServerResponse(body, { status, headers: { ...headers, ...streamed } });
}

function unanswered({ request }: Exchange, { id }: Server, cause: unknown): ProaError {
  const { sent, reason } = classifyFetchFailure(cause);
  const isHarmless = sent === "no" || request.method === "GET" || request.method === "HEAD";
  return new ProaError(
    isHarmless ? "NO_LEADER" : "OUTCOME_UNKNOWN",
    `Cannot pass the request on: node ${id}, which has the space, did not answer (${reason})`,
    { hint: "proa cluster status", cause },
  );
}

function noHost({ name }: NamedSpace): ProaError {
  return new ProaError("NO_LEADER", `Cannot pass the request on: no node is known that has the space ${name}`, {
    hint: "it may have been made just now: try again, or see proa space show",
  });
}
