/** The state of one HTTP request in a handler, and the types that handlers share. */
import { invalidRequest } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import type { ServerRequest, Upgrade } from "../../../net/http/types.ts";
import type { AccessRequirement } from "../../../service/access/requirement.ts";
import type { Call } from "../../../service/call.ts";
import type { ServiceLimits } from "../../../service/limits.ts";
import type { Target } from "./target.ts";

export type RequestHeaders = ServerRequest["headers"];

export interface Route {
  /** As in the documentation. */
  readonly path: string;
  readonly matches: (path: string) => boolean;
  readonly methods: Readonly<Record<string, RouteMethod>>;
  /** Whether the route also exists under `/v1/spaces/{space}`, for that space. */
  readonly inSpaces?: true;
  /** Whether the handler reads the local replica. A node that does not host the space relays the request to a host. */
  readonly needsReplica?: true;
  /** Whether its writes accept an `Idempotency-Key`. */
  readonly takesId?: true;
}

/** A call that arrived over HTTP. */
export interface Exchange extends Call {
  readonly request: ServerRequest;
  readonly target: Target;
  readonly upgrade: Upgrade;
  /** The routes that this node serves. */
  readonly routes: readonly Route[];
}

/** Throws a {@link ProaError} for every error response. */
export type Handler = (exchange: Exchange) => ServerResponse | Promise<ServerResponse>;

/** A method of a route. Only the functions below create one, so every method declares its access requirement. */
export interface RouteMethod {
  readonly needs: AccessRequirement;
  readonly handler: Handler;
  /**
   * Set if the method does not wait until the node has caught up. `always` is for probes and for the node's own progress.
   * `founding` is for diagnostics, which must also work in a cluster that has never formed.
   */
  readonly early?: "always" | "founding";
}

export const forAnonymous = (handler: Handler): RouteMethod => ({ needs: "nothing", handler });
export const forUsers = (handler: Handler): RouteMethod => ({ needs: "user", handler });
export const forKeys = (handler: Handler): RouteMethod => ({ needs: "keys", handler });
export const forRoot = (handler: Handler): RouteMethod => ({ needs: "root", handler });

export const probe = (method: RouteMethod): RouteMethod => ({ ...method, early: "always" });
export const diagnostic = (method: RouteMethod): RouteMethod => ({ ...method, early: "founding" });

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
