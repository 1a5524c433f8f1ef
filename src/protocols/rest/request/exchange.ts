/** The state of one HTTP request in a handler, and the types that handlers share. */
import { invalidRequest } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import type { ServerRequest, Upgrade } from "../../../net/http/types.ts";
import type { Call } from "../../../service/call.ts";
import type { ServiceLimits } from "../../../service/limits.ts";
import type { Target } from "./target.ts";
import type { RouteDefinition } from "../../../api/route_definition.ts";
import type { RouteName } from "../../../api/routes.ts";
import type { Reservation } from "../../../lib/memory/mod.ts";

export type RequestHeaders = ServerRequest["headers"];

export interface Route {
  /** As in the documentation. */
  readonly path: string;
  readonly matches: (path: string) => boolean;
  readonly methods: Readonly<Record<string, RouteMethod>>;
  /** Whether the route also exists under `/v1/spaces/{space}`, for that space. */
  readonly inSpaces: boolean;
}

/** A call that arrived over HTTP. */
export interface Exchange extends Call {
  readonly request: ServerRequest;
  /** Closed when the response begins. */
  readonly memory: Reservation;
  readonly target: Target;
  readonly upgrade: Upgrade;
  /** The routes that this node serves. */
  readonly routes: readonly Route[];
}

/** Throws a {@link ProaError} for every error response. */
export type Handler = (exchange: Exchange) => ServerResponse | Promise<ServerResponse>;

/** A row of the route table with its handler. */
export interface RouteMethod extends RouteDefinition {
  readonly name: RouteName;
  readonly handler: Handler;
}

/** The timeout of the request, from `X-Proa-Timeout-Ms`. */
export function timeoutOf(headers: RequestHeaders, limits: ServiceLimits): number {
  const text = headers.get("x-proa-timeout-ms");
  if (text === null) return limits.timeoutMsDefault;
  const value = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (value >= 1 && value <= limits.timeoutMsMax) return value;
  throw invalidRequest(
    "read the request",
    `X-Proa-Timeout-Ms is ${JSON.stringify(text)}, not an integer from 1 to ${limits.timeoutMsMax}`,
  );
}
