/** Frame handling on one connection: flow control, cancelled requests and protocol violations. */
import { expect, test } from "bun:test";
import type { ResponseStream, Http2Handler } from "../../../src/net/http2/types.ts";
import { ResponseFrames } from "../../../src/net/http2/response_frames.ts";
import { defaultTimeouts } from "../../../src/net/http/limits.ts";
import { encodeHeaders } from "../../../src/net/http2/hpack_encoder.ts";
import { until } from "../../helpers/until.ts";
import { FakeSocket } from "./fake_socket.ts";

const none = new Uint8Array(0);
const empty = new ResponseFrames(none, none);
const u32 = (value: number): Uint8Array => new Uint8Array(Buffer.from(value.toString(16).padStart(8, "0"), "hex"));

/** Keeps what it is given, for the test to answer. */
class Recorder implements Http2Handler {
  readonly streams: ResponseStream[] = [];
  readonly seen: string[] = [];
  works = false;

  request(stream: ResponseStream): ReturnType<Http2Handler["request"]> {
    const number = this.streams.push(stream);
    return {
      data: (bytes, isLast) => void this.seen.push(`${number}: ${bytes.length}${isLast ? "!" : ""}`),
      drained: () => void this.seen.push(`${number}: drained`),
      cancelled: () => {
        this.seen.push(`${number}: cancelled`);
        return this.works;
      },
    };
  }
}

async function connected(more = {}): Promise<{ readonly socket: FakeSocket; readonly handler: Recorder }> {
  const handler = new Recorder();
  const socket = new FakeSocket(handler, more);
  socket.greet();
  await socket.sent();
  return { socket, handler };
}

test("a response is limited by both the stream window and the connection window", async () => {
  const { socket, handler } = await connected();
  socket.send("settings", 0, 0, new Uint8Array([0, 4, ...u32(20_000)]));
  socket.request(1);
  handler.streams[0]?.respond(empty, new Uint8Array(90_000));
  expect(await socket.sent()).toEqual(["settings 0 0", "headers 1 0", "data 1 16384", "data 1 3616"]);
  socket.send("windowUpdate", 1, 0, u32(100_000));
  expect(await socket.sent()).toEqual(["data 1 16384", "data 1 16384", "data 1 12767"]); // 65,535 in all
  socket.send("windowUpdate", 0, 0, u32(100_000));
  expect((await socket.sent()).slice(-2)).toEqual(["data 1 8081", "headers 1 0!"]);
  expect(handler.seen).toEqual(["1: 0!"]);
});

test("consecutive small writes of a stream share a frame, within the frame size and the window", async () => {
  const { socket, handler } = await connected();
  socket.send("settings", 0, 0, new Uint8Array([0, 4, ...u32(20_000)]));
  socket.request(1);
  socket.request(3);
  await socket.sent();
  const write = (index: number, bytes: number) => handler.streams[index]?.tryWrite(new Uint8Array(bytes));
  expect([write(0, 100), write(0, 200), write(1, 5), write(0, 300)]).toEqual([true, true, true, true]);
  expect(await socket.sent()).toEqual(["data 1 300", "data 3 5", "data 1 300"]);
  expect([write(0, 9000), write(0, 9000), write(0, 9000)]).toEqual([true, true, false]);
  expect(await socket.sent()).toEqual(["data 1 9000", "data 1 9000"]);
  handler.streams[0]?.write(new Uint8Array(9000));
  socket.send("settings", 0, 0, new Uint8Array([0, 4, ...u32(20_001)]));
  expect(write(0, 1)).toBe(false); // it must not overtake the queued data
  expect(await socket.sent()).toEqual(["data 1 1400", "settings 0 0", "data 1 1"]);
});

test("a client whose request exceeds the window receives window updates as the data is read", async () => {
  const { socket, handler } = await connected();
  socket.request(1, false);
  for (let i = 0; i < 30; i++) socket.send("data", 1, i === 29 ? 1 : 0, new Uint8Array(16_000));
  expect(handler.seen).toHaveLength(30);
  expect((await socket.sent()).every((frame) => frame.startsWith("windowUpdate"))).toBe(true);
});

test("a cancelled request counts toward the stream limit until its handler finishes", async () => {
  const { socket, handler } = await connected({ streamsMax: 1 });
  handler.works = true;
  socket.request(1);
  socket.send("reset", 1, 0, u32(8));
  socket.request(3);
  expect(await socket.sent()).toEqual(["reset 3 7"]);
  handler.streams[0]?.respond(empty, none);
  socket.request(5);
  handler.streams[1]?.respond(empty, none);
  expect(await socket.sent()).toEqual(["headers 5 0", "data 5 0", "headers 5 0!"]);
});

test("a PING is acknowledged immediately, and a PRIORITY frame is ignored", async () => {
  const { socket } = await connected();
  socket.send("ping", 0, 0, new Uint8Array(8));
  socket.send("priority", 1, 0, new Uint8Array(5));
  expect(await socket.sent()).toEqual(["ping 0 8"]);
});

test("during a request, a PING ack is sent with the next frame or after a short delay", async () => {
  const { socket, handler } = await connected();
  socket.request(1);
  socket.send("ping", 0, 0, new Uint8Array(8));
  expect(await socket.sent()).toEqual([]);
  handler.streams[0]?.respond(empty, none);
  expect(await socket.sent()).toEqual(["ping 0 8", "headers 1 0", "data 1 0", "headers 1 0!"]);
  socket.request(3);
  socket.send("ping", 0, 0, new Uint8Array(8));
  const seen: string[] = [];
  await until("the ping is answered", async () => seen.push(...(await socket.sent())) > 0);
  expect(seen).toEqual(["ping 0 8"]);
});

test("the window probe of gRPC for Go is acknowledged after 16 KiB of output, or after a delay", async () => {
  const { socket, handler } = await connected();
  const probe = Uint8Array.of(2, 4, 16, 16, 9, 14, 7, 7);
  const acksAfter = async (bytes: number): Promise<number> => {
    socket.request(2 * handler.streams.length + 1);
    handler.streams.at(-1)?.respond(empty, new Uint8Array(bytes));
    return (await socket.sent()).filter((frame) => frame.startsWith("ping")).length;
  };
  socket.send("ping", 0, 0, probe);
  expect([await acksAfter(9000), await acksAfter(9000), await acksAfter(20_000)]).toEqual([0, 1, 0]);
  socket.send("ping", 0, 0, probe);
  socket.send("ping", 0, 0, new Uint8Array(8));
  expect(await socket.sent()).toEqual(["ping 0 8"]);
  await until("the probe is acknowledged", async () => (await socket.sent()).includes("ping 0 8"));
});

test("a protocol violation gets a GOAWAY with its error code and ends the connection", async () => {
  const broken: readonly [string, (socket: FakeSocket) => void][] = [
    ["goAway 0 1", (socket) => socket.send("data", 1, 0, none)],
    ["goAway 0 1", (socket) => socket.request(2)],
    ["goAway 0 1", (socket) => socket.send("continuation", 1, 4, none)],
    ["goAway 0 3", (socket) => socket.send("windowUpdate", 0, 0, u32(0x7fff_ffff))],
    ["goAway 0 6", (socket) => socket.send("ping", 0, 0, none)],
    ["goAway 0 1", (socket) => socket.send("windowUpdate", 0, 0, u32(0))],
    ["goAway 0 1", (socket) => socket.send("priority", 0, 0, new Uint8Array(5))],
    ["goAway 0 1", (socket) => socket.send("goAway", 1, 0, new Uint8Array(8))],
    ["goAway 0 1", (socket) => socket.send("settings", 0, 0, Uint8Array.of(0, 2, ...u32(2)))],
    ["goAway 0 1", (socket) => socket.send("settings", 0, 0, Uint8Array.of(0, 5, ...u32(100)))],
    ["goAway 0 6", (socket) => socket.send("settings", 0, 1, new Uint8Array(6))],
    ["goAway 0 9", (socket) => socket.send("headers", 1, 5, Uint8Array.of(0x80))],
  ];
  for (const [answer, send] of broken) {
    const { socket, handler } = await connected();
    send(socket);
    expect(await socket.sent()).toEqual([answer]);
    socket.request(7);
    expect([handler.streams.length, socket.hasEnded]).toEqual([0, true]);
  }
});

test("a malformed request resets only its own stream", async () => {
  const { socket, handler } = await connected();
  const changes = [
    { Upper: "a" },
    { ":status": "200" },
    { ":path": "" },
    { a: "b", ":authority": "late" },
    { a: "\n" },
    { te: "gzip" },
    { connection: "close" },
    { "content-length": "1" },
  ];
  for (const [index, change] of changes.entries()) {
    const fields = Object.entries({ ":method": "GET", ":scheme": "http", ":path": "/", ...change });
    socket.send(
      "headers",
      2 * index + 1,
      5,
      encodeHeaders(fields.map(([name, value]) => ({ name, value: String(value) }))),
    );
    expect(await socket.sent()).toEqual([`reset ${2 * index + 1} 1`]);
  }
  expect(handler.seen).toEqual(["1: cancelled"]); // only the wrong length is found after the request has started
  socket.request(99);
  socket.send("data", 99, 1, none);
  expect(await socket.sent()).toEqual(["reset 99 5"]);
});

test("only the first header block after a new table size starts with a size update", async () => {
  const { socket, handler } = await connected();
  socket.send("settings", 0, 0, Uint8Array.of(0, 1, ...u32(0)));
  socket.request(1);
  handler.streams[0]?.respond(empty, none);
  expect(await socket.sent()).toEqual(["settings 0 0", "headers 1 1", "headers 1 0!"]);
});

test("unread responses delay further reads until their streams time out", async () => {
  const { socket, handler } = await connected({ streamsMax: 100 });
  const value = new Uint8Array(1024 * 1024);
  let started = 0;
  for (let i = 0; i < 100; i++) socket.request(2 * i + 1);
  for (const stream of handler.streams) stream.pace(() => (started++, stream.write(value)));
  socket.connection.sweep(0, defaultTimeouts);
  await socket.sent();
  expect(started).toBe(16);
  socket.connection.sweep(defaultTimeouts.stallMs + 1, defaultTimeouts);
  expect((await socket.sent()).filter((frame) => /^reset \d+ 11$/.test(frame))).toHaveLength(16);
  await until("the next reads start", () => Promise.resolve(started === 32));
  socket.connection.closed();
  expect(socket.connection.heldBytes).toBe(0);
});

test("a stream with unread responses gets no window updates", async () => {
  const { socket, handler } = await connected();
  socket.request(1, false);
  handler.streams[0]?.write(new Uint8Array(2 * 1024 * 1024));
  await socket.sent();
  for (let i = 0; i < 6; i++) socket.send("data", 1, 0, new Uint8Array(16_000));
  expect(await socket.sent()).toEqual([]);
  for (const stream of [0, 1]) socket.send("windowUpdate", stream, 0, u32(10_000_000));
  expect((await socket.sent()).at(-1)).toBe("windowUpdate 1 4");
});
