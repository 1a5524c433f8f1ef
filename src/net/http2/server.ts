/** The HTTP/2 side of a port. The HTTP/1.1 server accepts, counts and times the connections, and hands them over. */
import type { ServeOptions } from "../http/types.ts";
import { Http2Connection, type Http2Limits } from "./connection.ts";
import { GrpcHandler, type GrpcOptions } from "./grpc.ts";
import { type Fetch, PlainRequest } from "./plain_request.ts";

export interface Http2Options extends Omit<GrpcOptions, "other"> {
  readonly limits: Http2Limits;
  /** Handles every request that is not gRPC. */
  readonly fetch: Fetch;
}

/** Returns the `http2` option of an HTTP server. */
export function serveHttp2(options: Http2Options): NonNullable<ServeOptions["http2"]> {
  const handler: GrpcHandler = new GrpcHandler({
    ...options,
    other: (stream, fields) => new PlainRequest(stream, fields, { ...options, budget: handler.budget }),
  });
  return (stream) => new Http2Connection(stream, handler, options.limits, options.shared?.memory.holdings);
}
