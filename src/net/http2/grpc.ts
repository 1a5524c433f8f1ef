/** gRPC over HTTP/2: admits a request and dispatches it to its method. */
import { InputBudget } from "../http/input_budget.ts";
import { Call, type CallHead, type GrpcMethod } from "./grpc_call.ts";
import { encodeHeaders } from "./hpack_encoder.ts";
import type { HeaderField } from "./static_table.ts";
import { grpcCodes, type GrpcStatus } from "./status.ts";
import { StreamCall } from "./stream_call.ts";
import type { ResponseStream, Http2Handler, RequestReceiver } from "./types.ts";
import { UnaryCall } from "./unary_call.ts";
import type { MemoryBudget } from "../../lib/memory/mod.ts";

export interface GrpcOptions {
  /** By path: `/package.Service/Method`. */
  readonly methods: ReadonlyMap<string, GrpcMethod>;
  /** The largest accepted message. Bytes. */
  readonly messageBytesMax: number;
  /** The memory limit for all incoming messages that are incomplete or wait for their method. Bytes. */
  readonly receivingBytesMax: number;
  /** The budgets that the node's other ports share. Default: an input budget of `receivingBytesMax`, and no waiting. */
  readonly shared?: { readonly input: InputBudget; readonly memory: MemoryBudget };
  /**
   * Checks the headers first, and returns the status with which to reject the call. On a connection without TLS,
   * headers that were admitted once are not checked again.
   */
  readonly admit: (call: CallHead) => GrpcStatus | null;
  /** Whether a small request to `path` can have a large response, and should wait while the client has a backlog. */
  readonly isPaced?: (path: string) => boolean;
  /** Handles requests that are not gRPC. Without it, they get status 415. */
  readonly other?: Http2Handler["request"];
}

const notGrpcHeaders = encodeHeaders([{ name: ":status", value: "415" }]);

/** Starts a call of one method. */
type Route = (stream: ResponseStream, headers: readonly HeaderField[]) => RequestReceiver;

export class GrpcHandler implements Http2Handler {
  readonly budget: InputBudget;
  /** By path. */
  private readonly routes = new Map<string, Route>();
  /** Caches the routes of admitted calls by header list. A connection reuses the list for calls with equal headers. */
  private readonly admitted = new WeakMap<readonly HeaderField[], Route>();

  constructor(private readonly options: GrpcOptions) {
    this.budget = options.shared?.input ?? new InputBudget(options.receivingBytesMax);
    for (const [path, method] of options.methods) this.routes.set(path, this.routeOf(path, method));
  }

  request(stream: ResponseStream, headers: readonly HeaderField[], refusal: string | null = null): RequestReceiver {
    if (refusal !== null) return refuse(stream, headers, refusal);
    const cached = this.admitted.get(headers);
    if (cached === undefined && !isGrpc(headers)) {
      if (this.options.other !== undefined) return this.options.other(stream, headers);
      stream.finish(notGrpcHeaders);
      return discardingReceiver;
    }
    const route = cached === undefined || stream.client.isEncrypted ? this.admit(stream, headers, cached) : cached;
    return route === null ? discardingReceiver : route(stream, headers);
  }

  private routeOf(path: string, method: GrpcMethod): Route {
    const { budget } = this;
    const { messageBytesMax, shared, isPaced } = this.options;
    if (method.kind === "unary") {
      const options = { method, messageBytesMax, budget, memory: shared?.memory, isPaced: isPaced?.(path) === true };
      return (stream, headers) => new UnaryCall(stream, headers, options);
    }
    return (stream, headers) => {
      const call = new StreamCall(stream, headers, { messageBytesMax, budget });
      call.receiver = method.open(call);
      return call;
    };
  }

  /** The route of the requested method; null if the call was rejected and has ended. */
  private admit(stream: ResponseStream, headers: readonly HeaderField[], cached: Route | undefined): Route | null {
    const call = new Call(stream, headers);
    const route = cached ?? this.routes.get(pathOf(call));
    const rejection = route === undefined ? null : this.options.admit(call);
    if (route === undefined || rejection !== null) {
      call.end(rejection ?? unknownMethod(pathOf(call)));
      return null;
    }
    if (cached === undefined) this.admitted.set(headers, route);
    return route;
  }
}

function pathOf(call: CallHead): string {
  return call.metadata(":path") ?? "";
}

const discardingReceiver: RequestReceiver = { data: () => undefined, drained: () => undefined, cancelled: () => false };

/** The response has no body, which the client could leave unread to keep the stream open. */
function refuse(stream: ResponseStream, headers: readonly HeaderField[], message: string): RequestReceiver {
  if (isGrpc(headers)) new Call(stream, headers).end({ code: grpcCodes.resourceExhausted, message });
  else
    stream.finish(
      encodeHeaders([
        { name: ":status", value: "503" },
        { name: "grpc-message", value: message },
      ]),
    );
  return discardingReceiver;
}

function isGrpc(headers: readonly HeaderField[]): boolean {
  return (
    headers.some(({ name, value }) => name === ":method" && value === "POST") &&
    headers.some(({ name, value }) => name === "content-type" && value.startsWith("application/grpc"))
  );
}

function unknownMethod(path: string): GrpcStatus {
  const [, service = "", method = ""] = path.split("/");
  return { code: grpcCodes.unimplemented, message: `unknown method ${method} for service ${service}` };
}
