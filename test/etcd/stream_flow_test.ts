/** Flow control of the requests of streaming calls, over gRPC and the JSON gateway. */
import { expect, test } from "bun:test";
import { encodeHeaders } from "../../src/net/http2/hpack_encoder.ts";
import { GrpcHandler } from "../../src/net/http2/mod.ts";
import type { EtcdContext } from "../../src/protocols/etcd/context.ts";
import { JsonStream } from "../../src/protocols/etcd/json_stream.ts";
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../../src/protocols/etcd/proto/cluster_messages.ts";
import { grpcMethodOf, openObserved, type Sink, streaming, type StreamRpc } from "../../src/protocols/etcd/rpc.ts";
import { etcdSettings } from "../../src/protocols/etcd/settings.ts";
import { FakeSocket } from "../http2/fake_socket.ts";

const context = { settings: etcdSettings(undefined), ofStream: () => context } as unknown as EtcdContext;
const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A call that two owners pause while it opens, and that records its callbacks. */
function pausedCall(): { readonly rpc: StreamRpc; readonly seen: string[]; readonly resume: () => Promise<void> } {
  const seen: string[] = [];
  const sinks: Sink<never>[] = [];
  const inner = streaming(["/a/b"], LeaseKeepAliveRequest, LeaseKeepAliveResponse, (_, sink) => {
    sinks.push(sink);
    sink.pause();
    sink.pause();
    return {
      message: ({ ID }) => seen.push(`message ${ID}`),
      ended: () => seen.push("ended"),
      cancelled: () => seen.push("cancelled"),
    };
  });
  const rpc: StreamRpc = { ...inner, open: (call, sink) => openObserved(inner, [call, sink], () => undefined) };
  const resume = (): Promise<void> => {
    sinks[0]?.resume();
    return nextTurn();
  };
  return { rpc, seen, resume };
}

function openGrpc(rpc: StreamRpc): { readonly socket: FakeSocket; readonly handler: GrpcHandler } {
  const methods = new Map([[rpc.path, grpcMethodOf(rpc, () => context)]]);
  const handler = new GrpcHandler({ methods, messageBytesMax: 10, receivingBytesMax: 1000, admit: () => null });
  const socket = new FakeSocket(handler);
  socket.greet();
  const fields = { ":method": "POST", ":scheme": "http", ":path": rpc.path, "content-type": "application/grpc" };
  socket.send("headers", 1, 4, encodeHeaders(Object.entries(fields).map(([name, value]) => ({ name, value }))));
  return { socket, handler };
}

const twoMessages = Uint8Array.of(0, 0, 0, 0, 2, 8, 1, 0, 0, 0, 0, 2, 8, 2);

test("a paused gRPC stream delivers its input after the last resume, and charges it until then", async () => {
  const { rpc, seen, resume } = pausedCall();
  const { socket, handler } = openGrpc(rpc);
  socket.send("data", 1, 1, twoMessages);
  await resume();
  expect([seen, handler.receivingBytesLeft]).toEqual([[], 1000 - twoMessages.length]);
  await resume();
  expect([seen, handler.receivingBytesLeft]).toEqual([["message 1", "message 2", "ended"], 1000]);
});

test("a paused gRPC stream reports a cancellation and drops its input", async () => {
  const { rpc, seen, resume } = pausedCall();
  const { socket, handler } = openGrpc(rpc);
  socket.send("data", 1, 0, twoMessages);
  socket.send("reset", 1, 0, Uint8Array.of(0, 0, 0, 8));
  await resume();
  await resume();
  expect([seen, handler.receivingBytesLeft]).toEqual([["cancelled"], 1000]);
});

test("a paused JSON stream delivers its input after the last resume", async () => {
  const { rpc, seen, resume } = pausedCall();
  const rest = (async function* () {
    yield { ID: 2 };
  })();
  const running = new JsonStream(rpc).run({ context, metadata: () => null }, { ID: 1 }, rest);
  await resume();
  expect(seen).toEqual([]);
  await resume();
  await running;
  expect(seen).toEqual(["message 1", "message 2", "ended"]);
});
