/** Unary calls, however the client splits the message into frames. */
import { expect, test } from "bun:test";
import { defaultTimeouts } from "../../../src/net/http/limits.ts";
import { encodeHeaders } from "../../../src/net/http2/hpack_encoder.ts";
import { grpcCodes, GrpcHandler } from "../../../src/net/http2/mod.ts";
import { passDeadline } from "../http/slow_input.ts";
import { FakeSocket } from "./fake_socket.ts";

const headers = encodeHeaders([
  { name: ":method", value: "POST" },
  { name: ":scheme", value: "http" },
  { name: ":path", value: "/a/echo" },
  { name: "content-type", value: "application/grpc" },
]);
const message = (text: string): Uint8Array => Uint8Array.of(0, 0, 0, 0, text.length, ...Buffer.from(text));

/** What the server has taken of a call whose body comes in these parts, and how it answered. */
async function taken(...parts: readonly Uint8Array[]): Promise<readonly string[]> {
  const seen: string[] = [];
  const handler = new GrpcHandler({
    methods: new Map([
      [
        "/a/echo",
        {
          kind: "unary",
          call: (bytes, call) => {
            seen.push(Buffer.from(bytes).toString());
            call.respond((writer) => writer.bytes(bytes));
            return undefined;
          },
        },
      ],
    ]),
    messageBytesMax: 10,
    receivingBytesMax: 1000,
    admit: () => null,
  });
  const socket = new FakeSocket(handler);
  socket.greet();
  await socket.sent();
  socket.send("headers", 1, 4, headers);
  for (const [place, part] of parts.entries()) socket.send("data", 1, place === parts.length - 1 ? 1 : 0, part);
  expect(handler.budget.bytesLeft).toBe(1000);
  return [...seen, ...(await socket.sent())];
}

test("a message is accepted in one frame, in several, or followed by an empty final frame", async () => {
  const whole = message("hello");
  const answered = ["hello", "headers 1 14", "data 1 10", "headers 1 14!"];
  const shown = (await taken(whole)).map((line) => line.replace(/^(headers 1) \d+/, "$1 14"));
  expect(shown).toEqual(answered);
  for (const parts of [
    [whole, new Uint8Array(0)],
    [whole.subarray(0, 3), whole.subarray(3)],
  ])
    expect((await taken(...parts))[0]).toBe("hello");
});

test("a unary call with no message, two messages or an oversized message is rejected", async () => {
  for (const parts of [[new Uint8Array(0)], [Buffer.concat([message("a"), message("b")])], [message("12345678901")]]) {
    const [first, ...more] = await taken(...parts);
    expect(first).toMatch(/^headers 1 \d+!$/);
    expect(more).toEqual([]);
  }
});

test("a call times out if its message never starts", async () => {
  const methods = new Map([["/a/echo", { kind: "unary", call: () => undefined } as const]]);
  const handler = new GrpcHandler({ methods, messageBytesMax: 10, receivingBytesMax: 1000, admit: () => null });
  const socket = new FakeSocket(handler);
  socket.greet();
  socket.send("headers", 1, 4, headers);
  socket.connection.sweep(0, defaultTimeouts);
  passDeadline(handler.budget);
  expect(await socket.sent()).toContain("reset 1 0");
});

test.each([
  [false, 2],
  [true, 1],
])("with TLS %p, %d of two calls with equal headers run if admission ends after the first", (isEncrypted, expected) => {
  let calls = 0;
  const methods = new Map([["/a/echo", { kind: "unary", call: () => void calls++ } as const]]);
  const admit = () => (calls === 0 ? null : { code: grpcCodes.permissionDenied, message: "revoked" });
  const socket = new FakeSocket(new GrpcHandler({ methods, messageBytesMax: 10, receivingBytesMax: 1000, admit }));
  Object.assign(socket.client, { isEncrypted });
  socket.greet();
  // The first block adds the path and the content type to the dynamic table, and the second refers to them.
  const blocks = ["\x83\x86\x44\x07/a/echo\x5f\x10application/grpc", "\x83\x86\xbf\xbe"];
  for (const [place, block] of blocks.entries()) {
    socket.send("headers", 1 + 2 * place, 4, Buffer.from(block, "latin1"));
    socket.send("data", 1 + 2 * place, 1, message("a"));
  }
  expect(calls).toBe(expected);
});
