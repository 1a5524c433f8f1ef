/** Relays a request that only a host of the space can serve, such as a stream, and returns the response unchanged. */
import { ServerResponse } from "../../../net/http/response.ts";
import { holdMessage, mustConfirmChanges } from "../../../service/access/startup_gate.ts";
import { deny } from "../../../service/call.ts";
import type { Exchange } from "../request/exchange.ts";
import { chunkedHeaders } from "../request/responses.ts";

/** The request headers that the relayed routes read. */
const relayedHeaders = ["accept", "content-type", "last-event-id"];

export async function relayToHost(exchange: Exchange): Promise<ServerResponse> {
  const { context, request, target, caller, deadline, forwardedTo, memory } = exchange;
  const { router, group, bodies, limits } = context;
  const action = "forward the request";
  const bodyRequest = { action, what: "the body", bytesMax: limits.batchBytesMax, deadline, memory };
  const relayed: Record<string, string> = {};
  for (const name of relayedHeaders) {
    const value = request.headers.get(name);
    if (value !== null) relayed[name] = value;
  }
  const { status, headers, body, error } = await router.forward({
    action,
    group,
    caller,
    deadline,
    forwardedTo,
    method: request.method,
    path: target.query === "" ? target.path : `${target.path}?${target.query}`,
    headers: relayed,
    prefersLeader: target.path === "/v1/watch",
    ...(request.body !== null && { body: new Uint8Array(await bodies.receive(request, bodyRequest)) }),
  });
  if (error !== null) deny(exchange, error); // the host does not audit forwarded requests
  if (body instanceof Uint8Array) return new ServerResponse(body, { status, headers });
  return new ServerResponse(relayedBody(body, exchange), { status, headers: { ...headers, ...chunkedHeaders } });
}

/** A broken connection fails the body of a `fetch` with a `TypeError`, which the server would report as a bug. */
function relayedBody(source: ReadableStream<Uint8Array>, { context, caller }: Exchange): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  const cancel = (): Promise<void> => reader.cancel().catch(() => undefined);
  // The host sees the certificate of this node, so only this node can notice that the client's certificate has ended.
  const read = async (): ReturnType<typeof reader.read> => {
    const next = await reader.read();
    if (next.done || !mustConfirmChanges(context, caller.credentials)) return next;
    const error = await holdMessage(context, caller, next.value.length);
    if (error === null) return next;
    await cancel();
    throw error;
  };
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> =>
    read().then(
      ({ done, value }) => (done ? controller.close() : controller.enqueue(value)),
      (cause: unknown) => controller.error(new Error("the relayed response was interrupted", { cause })),
    );
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}
