/** Calls a route of this node from inside, for other protocols: with its checks, and forwarded where only the leader can do it. */
import type { ServerResponse } from "../../net/http/response.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import { ProaError } from "../../lib/errors.ts";
import { parseJson } from "../../lib/json.ts";
import { decodeError } from "../../wire/mod.ts";
import type { Caller } from "../../service/access/caller.ts";
import type { ServiceContext } from "./request/exchange.ts";
import { innerExchange } from "./request/inner_exchange.ts";
import { answer } from "./routes.ts";
import { askHost } from "../../service/spaces/host_relay.ts";

/** Answers `request`, which has come by another port, as the route at `path` does. Rejects with the {@link ProaError} that it answers. */
export function answerAs(
  context: ServiceContext,
  request: ServerRequest,
  { path, caller }: { readonly path: string; readonly caller: Caller },
  timeoutMs: number,
): Promise<ServerResponse> {
  const exchange = { ...innerExchange(context, { path, caller }, timeoutMs), request };
  return answer(
    exchange,
    context.routes.find(({ matches }) => matches(path)),
  );
}

/** What a client may take in, as JSON. Rejects with the {@link ProaError} that the route answers. */
export async function callRoute(
  context: ServiceContext,
  { path, body, caller }: { readonly path: string; readonly body: unknown; readonly caller: Caller },
  timeoutMs: number,
): Promise<unknown> {
  const exchange = innerExchange(context, { path, body, caller }, timeoutMs);
  const route = context.routes.find(({ matches }) => matches(path));
  const { node, group, space: name } = context;
  const { status, body: text } = await (node.hosts(group)
    ? answer(exchange, route)
    : askHost(exchange, { name, id: group }));
  const answered = typeof text === "string" ? Buffer.from(text) : text instanceof Uint8Array ? text : Buffer.alloc(0);
  if (status < 400) return parseJson(answered);
  const error = decodeError(answered);
  throw error instanceof ProaError ? error : new ProaError("INTERNAL", `Cannot call ${path}: it answered ${status}`);
}
