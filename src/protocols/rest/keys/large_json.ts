/** The JSON bodies and responses of the key routes, which can hold megabytes. */
import { ProaError } from "../../../lib/errors.ts";
import { hasMoreValues } from "../../../lib/json.ts";
import { decodeText } from "../../../lib/text_encoding.ts";
import { ServerResponse } from "../../../net/http/response.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { jsonInSlices } from "../../../service/slices.ts";
import type { Exchange } from "../request/exchange.ts";
import { viewHeaders } from "../request/responses.ts";

/** Several times the values of the largest valid batch or transaction. Parsing millions of values blocks the node. */
const valuesMax = 65_536;

/** Receives and parses a batch or a transaction. */
export async function receiveOperations(exchange: Exchange, action: string): Promise<unknown> {
  const { context, request, deadline } = exchange;
  const bodyRequest = { action, what: "the body", bytesMax: context.limits.batchBytesMax, deadline };
  const body = await context.bodies.receive(request, bodyRequest);
  const decoded = body.length > valuesMax ? decodeText(body) : null;
  if (decoded?.ok === true && hasMoreValues(decoded.text, valuesMax))
    throw new ProaError("TOO_LARGE", `Cannot ${action}: the body holds more than ${valuesMax} JSON values`, {
      hint: "send fewer operations in each request",
    });
  return jsonOfBody(body, bodyRequest);
}

/** A response with status 200, encoded in slices. */
export async function largeJsonResponse({ context }: Exchange, value: unknown): Promise<ServerResponse> {
  const headers = { ...viewHeaders(context), "content-type": "application/json" };
  return new ServerResponse(await jsonInSlices(value, "\n"), { status: 200, headers });
}
