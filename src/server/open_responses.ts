/** Counts the memory of the responses of the service port that stay open: WebSockets and server-sent events. */
import { openCostOf, type Purpose } from "../lib/memory/mod.ts";
import { reportBodyError, type ServerResponse } from "../net/http/response.ts";
import type { Exchange } from "../protocols/rest/request/exchange.ts";
import { defaultSpace } from "../wire/mod.ts";
import { isPeer } from "./connection_limit.ts";

/**
 * Call it for each request to `/rpc`. Throws OVERLOADED. A WebSocket client cannot read that response, and repeats the request
 * without a handshake to learn the reason.
 */
export function holdWebSocket(exchange: Exchange): void {
  const { access, memory } = exchange.context;
  if (isPeer(exchange.request, access) || tryKeep(exchange, "sessions", openCostOf("webSocket"))) return;
  throw memory.holdings.refuse("open /rpc");
}

/** Returns any response. If it is an event stream for which there is no room, cancels it and throws OVERLOADED. */
export function holdEventStream(exchange: Exchange, response: ServerResponse, space = defaultSpace): ServerResponse {
  const { headers, body } = response;
  if (!(body instanceof ReadableStream) || headers["content-type"]?.startsWith("text/event-stream") !== true)
    return response;
  const { node, spaces, memory } = exchange.context;
  const group = spaces.named(space)?.id;
  const isForwarded = group !== undefined && !node.hosts(group);
  if (tryKeep(exchange, "watches", openCostOf(isForwarded ? "forwardedEventStream" : "eventStream"))) return response;
  body.cancel().catch(reportBodyError);
  throw memory.holdings.refuse("watch");
}

function tryKeep({ context, request: { keep }, memory }: Exchange, purpose: Purpose, bytes: number): boolean {
  if (keep === undefined) return true;
  const holding = context.memory.holdings.tryHold(purpose, memory.work, bytes);
  if (holding !== null) keep(holding);
  return holding !== null;
}
