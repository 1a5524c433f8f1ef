/** Handlers that take and return JSON. The route table types them, and supplies the checks of their input. */
import * as requests from "../../../api/requests.ts";
import type { z } from "zod";
import { type RouteName, apiRoutes } from "../../../api/routes.ts";
import { type Query, parseQuery, decodedBytes } from "./target.ts";
import type { RequestBody, ResponseBody } from "../../../api/types.ts";
import { ServerResponse } from "../../../net/http/response.ts";
import type { Exchange, Handler } from "./exchange.ts";
import type { RouteDefinition } from "../../../api/route_definition.ts";
import { jsonResponse } from "./responses.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { utf8Text } from "../../../lib/key_text.ts";

export interface HandlerInput<R extends RouteName> {
  /** The decoded placeholder of the path. */
  readonly name: string;
  readonly query: Query;
  readonly body: RequestBody<R>;
}

type Result<R extends RouteName> = ResponseBody<R> | ServerResponse;

type JsonHandlers<Name extends RouteName> = {
  readonly [R in Name]: (exchange: Exchange, input: HandlerInput<R>) => Result<R> | Promise<Result<R>>;
};

/** Wraps each handler, so that it receives validated input and its result is sent with status 200. */
export function jsonHandlers<Name extends RouteName>(handlers: JsonHandlers<Name>): Record<Name, Handler> {
  const wrapped = Object.entries(handlers).map(([key, value]): [string, Handler] => {
    const name = key as RouteName;
    const handler = value as (exchange: Exchange, input: HandlerInput<RouteName>) => unknown;
    const route: RouteDefinition = apiRoutes[name];
    const placeholderAt = name.indexOf("{") - name.indexOf("/");
    const wrapper: Handler = async (exchange) => {
      const { context, request, target, deadline } = exchange;
      const query = parseQuery(target.query, Object.keys(route.query ?? {}));
      const { action = "", bodyBytesMax: bytesMax = context.limits.jsonBytesMax } = route;
      const bodyRequest = { action, what: "the body", bytesMax, deadline };
      const body = route.body && parseBody(name, await context.bodies.receive(request, bodyRequest));
      const input = { name: placeholderAt < 0 ? "" : nameOf(target.path.slice(placeholderAt)), query, body };
      const result = await handler(exchange, input);
      return result instanceof ServerResponse ? result : jsonResponse(context, { status: 200 }, result);
    };
    return [name, wrapper];
  });
  return Object.fromEntries(wrapped) as Record<Name, Handler>;
}

/** Validates a request body. An empty body counts as `{}`. Throws INVALID_REQUEST, with an example. */
export function parseBody<R extends RouteName>(name: R, bytes: Uint8Array): RequestBody<R> {
  const { body, action = "", example }: RouteDefinition = apiRoutes[name];
  const value = bytes.length === 0 ? {} : jsonOfBody(bytes, { action, what: "the body" });
  const schemas: Readonly<Record<keyof typeof requests, z.ZodType>> = requests;
  const parsed = schemas[body as keyof typeof requests].safeParse(value);
  if (parsed.success) return parsed.data as RequestBody<R>;
  // The error does not echo the body, which may contain a password.
  const issues = parsed.error.issues.map(({ path, message }) =>
    path.length === 0 ? message : `${path.join(".")}: ${message}`,
  );
  const reason = value === undefined ? "it is not JSON" : issues.slice(0, 3).join("; ");
  throw invalidRequest(action, `the body is invalid: ${reason}`, example && `send ${example}`);
}

function nameOf(encoded: string): string {
  const name = utf8Text(decodedBytes(encoded, "the name"));
  if (name !== null && name !== "") return name;
  throw invalidRequest("read the request", "the path does not end in a name");
}
