/** Requests that a node makes of itself: for other protocols, and for what it has to do before it can serve one. */
import { PlainClient } from "../../../net/http/client_connection.ts";
import type { Caller } from "../../../service/access/caller.ts";
import type { Exchange, ServiceContext } from "./exchange.ts";

/** A request that nobody has sent: for what asks the cluster in the name of a client. */
export function innerExchange(
  context: ServiceContext,
  { path = "/", body = {}, caller }: { readonly path?: string; readonly body?: unknown; readonly caller: Caller },
  timeoutMs: number,
): Exchange {
  return {
    context,
    caller,
    request: {
      method: "POST",
      url: `http://proa${path}`,
      headers: { get: () => null, has: () => false },
      body: bodyOf(JSON.stringify(body)),
      client: new PlainClient(() => caller.from),
    },
    target: { path, query: "" },
    upgrade: () => null,
    deadline: context.clock.now() + timeoutMs,
  };
}

async function* bodyOf(text: string): AsyncGenerator<Uint8Array> {
  yield new TextEncoder().encode(text);
}
