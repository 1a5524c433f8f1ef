/** A large gRPC response is encoded only as fast as the client reads it. */
import { expect, test } from "bun:test";
import { encodeHeaders } from "../../../src/net/http2/hpack_encoder.ts";
import { GrpcHandler, type GrpcMethod, type UnaryGrpcCall } from "../../../src/net/http2/mod.ts";
import { sliceBytes } from "../../../src/net/http2/sliced_message.ts";
import { until } from "../../helpers/until.ts";
import { FakeSocket } from "./fake_socket.ts";

const bytes = 4 * 1024 * 1024;
const cancel = Uint8Array.of(0, 0, 0, 8);

function startCall() {
  const calls: UnaryGrpcCall[] = [];
  const methods = new Map<string, GrpcMethod>([["/a/b", { kind: "unary", call: (_, call) => void calls.push(call) }]]);
  const socket = new FakeSocket(
    new GrpcHandler({ methods, messageBytesMax: 9, receivingBytesMax: 9, admit: () => null }),
  );
  const headers = { ":method": "POST", ":scheme": "http", ":path": "/a/b", "content-type": "application/grpc" };
  socket.greet();
  socket.send("headers", 1, 4, encodeHeaders(Object.entries(headers).map(([name, value]) => ({ name, value }))));
  socket.send("data", 1, 1, new Uint8Array(5));
  const source = { encoded: 0, isClosed: false };
  const respond = (): void =>
    calls[0]?.respondFrom({
      bytes,
      writeNext(writer, bytesMin) {
        for (; writer.length < bytesMin && source.encoded < bytes; source.encoded += 1024)
          writer.bytes(new Uint8Array(1024));
      },
      close: () => void (source.isClosed = true),
    });
  return { socket, source, respond };
}

test("encoding stops at a closed window and continues when the window opens", async () => {
  const { socket, source, respond } = startCall();
  respond();
  const frames: string[] = [];
  for (let turn = 0; turn < 5; turn++) frames.push(...(await socket.sent()));
  expect(source.encoded).toBeLessThanOrEqual(sliceBytes);
  for (const stream of [0, 1]) socket.send("windowUpdate", stream, 0, Uint8Array.of(1, 0, 0, 0));
  await until("the response has ended", () => Promise.resolve(source.isClosed));
  frames.push(...(await socket.sent()));
  const lengths = frames.filter((frame) => frame.startsWith("data")).map((frame) => Number(frame.split(" ")[2]));
  expect(lengths.reduce((sum, length) => sum + length)).toBe(5 + bytes);
  expect(frames.at(-1)).toMatch(/^headers 1 \d+!$/);
});

for (const when of ["before", "during"]) {
  test(`a call that is cancelled ${when} its response closes the source`, async () => {
    const { socket, source, respond } = startCall();
    if (when === "during") respond();
    await socket.sent();
    socket.send("reset", 1, 0, cancel);
    if (when === "before") respond();
    expect([source.isClosed, socket.connection.isIdle]).toEqual([true, true]);
    expect(source.encoded).toBeLessThanOrEqual(sliceBytes);
  });
}
