/**
 * An HTTP/2 and gRPC server over the TCP of either runtime, independent of any service. `connection` reads frames,
 * `stream` sends one response under flow control, and `response_pacer` delays reads for a slow client. `header_blocks`,
 * `hpack_*` and `huffman` handle headers. `grpc` dispatches calls to methods, which see a `unary_call` or a
 * `stream_call`. `plain_request` serves all other requests.
 * `h2spec -S -p 2379 -P /version` fails one check by design: the port also serves HTTP/1.1, so a bad preface gets status 400.
 */
export type { CallHead, GrpcCall, GrpcMethod, GrpcReceiver, StreamGrpcCall, UnaryGrpcCall } from "./grpc_call.ts";
export { GrpcHandler } from "./grpc.ts";
export { MessageReader, prefixBytes } from "./message_reader.ts";
export { grpcCodes, type GrpcStatus } from "./status.ts";
export { serveHttp2 } from "./server.ts";
export type { MessageSource } from "./sliced_message.ts";
export { frameFlags, FrameReader, frameTypes, preface, writeFrameHeader } from "./frames.ts";
export { writeString } from "./hpack_encoder.ts";
