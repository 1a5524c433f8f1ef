/** Counts each etcd call when it ends, by method and status code, over gRPC and JSON alike. */
import { grpcCodes, type GrpcStatus } from "../../net/http2/mod.ts";
import type { RequestCounts } from "../../service/metrics/request_counts.ts";
import { statusOfError } from "./errors.ts";
import { openObserved, type Reply, type Rpc, type UnaryRpc } from "./rpc.ts";

type Count = (code: number) => void;

export function counted(rpc: Rpc, requests: RequestCounts): Rpc {
  const method = rpc.path.slice(rpc.path.lastIndexOf(".") + 1);
  const count: Count = (code) => requests.addEtcd(method, code);
  return rpc.kind === "unary"
    ? countedUnary(rpc, count)
    : { ...rpc, open: (...stream) => openObserved(rpc, stream, count) };
}

function countedUnary(rpc: UnaryRpc, count: Count): UnaryRpc {
  const { fast } = rpc;
  return {
    ...rpc,
    async handle(request, call) {
      try {
        const response = await rpc.handle(request, call);
        count(grpcCodes.ok);
        return response;
      } catch (error) {
        count(statusOfError(error, call.context.user)?.code ?? grpcCodes.internal);
        throw error;
      }
    },
    ...(fast && { fast: (message, call, context) => fast(message, new CountedReply(call, count), context) }),
  };
}

class CountedReply implements Reply {
  constructor(
    private readonly reply: Reply,
    private readonly count: Count,
  ) {}

  metadata(name: string): string | null {
    return this.reply.metadata(name);
  }

  respond(write: Parameters<Reply["respond"]>[0]): void {
    this.count(grpcCodes.ok);
    this.reply.respond(write);
  }

  end(status?: GrpcStatus): void {
    this.count(status?.code ?? grpcCodes.ok);
    this.reply.end(status);
  }
}
