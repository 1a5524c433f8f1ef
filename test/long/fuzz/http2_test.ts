/** Random malformed frames: the server responds or closes the connection, and never leaks or throws. */
import { expect, test } from "bun:test";
import { GrpcHandler } from "../../../src/net/http2/mod.ts";
import { encodeHeaders } from "../../../src/net/http2/hpack_encoder.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { repeatCommand } from "../../helpers/repeat_command.ts";
import { firstSeed } from "../../helpers/seeds.ts";
import { FakeSocket } from "../../net/http2/fake_socket.ts";
import { frameTypes } from "../../../src/net/http2/frames.ts";

const frames = Number(process.env["FUZZ_FRAMES"] ?? 10_000);
const names = Object.keys(frameTypes) as (keyof typeof frameTypes)[];
const requests = ["/a/b", "/a/c", "/a/d"].map((path) =>
  encodeHeaders([
    { name: ":method", value: "POST" },
    { name: ":scheme", value: "http" },
    { name: ":path", value: path },
    { name: "content-type", value: "application/grpc" },
  ]),
);

const repeat = repeatCommand({ FUZZ_SEED: firstSeed, FUZZ_FRAMES: frames });

test(`malformed frames neither crash the server nor leak streams or buffers (${repeat})`, () => {
  const random = seededRandom(firstSeed);
  const upTo = (max: number): number => Math.floor(random.next() * max);
  const receivingBytesMax = 1_000_000;
  let open = 0;
  const handler = new GrpcHandler({
    methods: new Map([
      ["/a/b", { kind: "unary", call: (message, call) => void call.respond((writer) => writer.bytes(message)) }],
      [
        "/a/c",
        {
          kind: "stream",
          open: () => {
            open++;
            return { message: () => undefined, ended: () => undefined, cancelled: () => void open-- };
          },
        },
      ],
    ]),
    messageBytesMax: 100_000,
    receivingBytesMax,
    admit: () => null,
  });
  let connections = 0;
  let socket: FakeSocket | null = null;
  for (let i = 0, stream = 1; i < frames; i++) {
    if (socket === null || socket.hasEnded || socket.isDestroyed) {
      socket?.connection.closed();
      socket = new FakeSocket(handler);
      socket.greet();
      connections++;
      stream = 1;
    }
    const name = names[upTo(names.length)] ?? "data";
    const payload =
      name === "headers" && upTo(4) > 0
        ? new Uint8Array(requests[upTo(3)] ?? [])
        : new Uint8Array(upTo(8) === 0 ? upTo(20_000) : upTo(12));
    if (name !== "headers" || upTo(8) === 0)
      for (let at = 0; at < Math.min(64, payload.length); at++) payload[at] = upTo(256);
    if (name === "headers") stream += 2;
    socket.send(name, upTo(3) === 0 ? upTo(9) : name === "ping" || name === "settings" ? 0 : stream, upTo(64), payload);
  }
  socket?.connection.closed();
  expect(connections).toBeGreaterThan(10);
  expect(open).toBe(0);
  expect(handler.budget.bytesLeft).toBe(receivingBytesMax);
});
