/**
 * A server of HTTP/2 and gRPC on the TCP of either runtime. It knows no service.
 *
 * `server` takes connections, `connection` reads their frames, `stream` sends one answer within the windows of its client, `hpack_*` and
 * `huffman` are the headers, `grpc` leads messages to the methods that answer them, and `client` is the other side.
 */
export { type CallListener, GrpcClient, type GrpcClientOptions, GrpcError, type OpenCall } from "./client.ts";
export type { Http2Limits } from "./connection.ts";
export {
  type CallHead,
  type GrpcCall,
  GrpcHandler,
  type GrpcMethod,
  type GrpcReceiver,
  type WriteMessage,
} from "./grpc.ts";
export { grpcCodes, type GrpcStatus } from "./status.ts";
export { Http2Server } from "./server.ts";
