/** Forwards a whole HTTP request to the leader: for the few that only a leader can answer, too rare to keep a connection open. */
import { ServerResponse } from "../../net/http/response.ts";
import { classifyFetchFailure } from "../../client/http/fetch_failure.ts";
import { pathInSpace } from "../../client/space_path.ts";
import { ProaError } from "../../lib/errors.ts";
import type { NodeId, Server } from "../../raft/mod.ts";
import { fetchOnce, type SingleRequest } from "../../runtime/fetch_once.ts";
import { remainingMs } from "../../protocols/rest/request/exchange.ts";
import type { Exchange } from "../../protocols/rest/request/exchange.ts";
import { viewHeaders } from "../../protocols/rest/request/responses.ts";

/** Forwards the request to the leader, and returns its answer; null where the request was forwarded already. */
export async function forwardToLeader(
  exchange: Exchange,
  leader: NodeId | null,
  { path, body, action }: { readonly path: string; readonly body: Uint8Array; readonly action: string },
): Promise<ServerResponse | null> {
  const { context, request } = exchange;
  const server = context.node.servers.find(({ id }) => id === leader);
  if (server === undefined || (request.headers.get(hopHeader) ?? relayed) !== relayed) return null;
  const timeoutMs = remainingMs(exchange);
  try {
    const response = await askNode(context, server, pathInSpace(path, context.space), {
      method: "POST",
      headers: {
        [hopHeader]: "1",
        "x-proa-timeout-ms": String(timeoutMs),
        ...context.access.headersFor(exchange.caller),
      },
      body: new Uint8Array(body),
      signal: AbortSignal.timeout(timeoutMs),
    });
    const retryAfter = response.headers.get("retry-after");
    const headers = {
      ...viewHeaders(context),
      "content-type": response.headers.get("content-type") ?? "application/json",
      ...(retryAfter === null ? {} : { "retry-after": retryAfter }),
    };
    return new ServerResponse(new Uint8Array(await response.arrayBuffer()), { status: response.status, headers });
  } catch (error) {
    throw leaderUnreachable(action, server.id, error);
  }
}

/** What another node says of itself, as `GET /api/status` has it; null where it does not answer in time. */
export async function statusOfPeer(
  { context }: Pick<Exchange, "context">,
  server: Server,
  timeoutMs: number,
): Promise<unknown> {
  try {
    const response = await askNode(context, server, "/api/status", {
      method: "GET",
      headers: context.access.headersFor(),
      signal: AbortSignal.timeout(timeoutMs),
    });
    return response.ok ? await response.json() : null;
  } catch {
    return null; // it is down, cut off, or no node
  }
}

/** Sends one request to the service port of another node. Resolves once the answer begins; rejects as `fetchOnce` does. */
export function askNode(
  { links, security }: Pick<Exchange["context"], "links" | "security">,
  { id, service }: Server,
  path: string,
  request: Omit<SingleRequest, "tls">,
): Promise<Response> {
  const ask = async (): Promise<Response> =>
    fetchOnce(`http://${service}${path}`, { ...request, tls: await security.materialFor(service) });
  return links === null ? ask() : links.ask(id, ask);
}

/** Marks a forwarded request, so that it is not forwarded again. */
export const hopHeader = "x-proa-hops";
/** Its value where a node asks one that hosts the space, which may still forward the request to the leader. */
export const relayed = "0";

function leaderUnreachable(action: string, leader: NodeId, cause: unknown): ProaError {
  const { sent, reason } = classifyFetchFailure(cause);
  const code = sent === "no" ? "NO_LEADER" : "OUTCOME_UNKNOWN";
  return new ProaError(code, `Cannot ${action}: the leader, node ${leader}, did not answer (${reason})`, {
    hint: "proa cluster status",
    cause,
  });
}
