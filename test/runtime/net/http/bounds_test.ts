/** Slow readers, closing and the connection budget, over HTTP/1.1 and WebSocket. */
import { expect, test } from "bun:test";
import { defaultTimeouts } from "../../../../src/net/http/limits.ts";
import { OutputBudget } from "../../../../src/net/http/output_budget.ts";
import { ServerResponse } from "../../../../src/net/http/response.ts";
import type { ConnectionLimit, HttpServer, ServeOptions } from "../../../../src/net/http/types.ts";
import { serveHttp2 } from "../../../../src/net/http2/mod.ts";
import { limits } from "../../../net/http2/fake_socket.ts";
import {
  concat,
  handshake,
  http2Frame,
  http2Preface,
  httpRequest,
  postHeaders,
  RawClient,
  webSocketFrame,
} from "../../../net/http/wire_bytes.ts";
import { serve } from "../../../helpers/runtime.ts";
import { until } from "../../../helpers/until.ts";

const mebibyte = new Uint8Array(1024 * 1024);
const ignore = (): void => undefined;
const get = httpRequest("GET /");

/** Runs `use` with a server that answers every request and message with a mebibyte, and counts them. */
async function withServer(
  more: Partial<ServeOptions>,
  use: (server: HttpServer, served: () => number) => Promise<void>,
): Promise<void> {
  let served = 0;
  const next = (): typeof mebibyte => (served++, mebibyte);
  const server = serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: (_, upgrade) => Promise.resolve(upgrade({}) ?? new ServerResponse(next())),
    webSocket: { messageBytesMax: 10, open: (socket) => ({ message: () => socket.send(next()), close: ignore }) },
    ...more,
  });
  await server.bound;
  await use(server, () => served).finally(() => server.stop());
}

const floods = {
  "HTTP/1.1": concat(...Array<Buffer>(59).fill(get), "GET / HTTP/1.0\r\n\r\n"),
  WebSocket: concat(handshake(), ...Array<Buffer>(60).fill(webSocketFrame(0x82, "a")), webSocketFrame(0x88, "")),
};

for (const [protocol, flood] of Object.entries(floods)) {
  test(`${protocol}: a client that does not read is paused, then dropped`, () =>
    withServer({ timeouts: { ...defaultTimeouts, sweepMs: 10, stallMs: 50 } }, async (server, served) => {
      const client = new RawClient(server.port);
      client.socket.pause();
      await client.send(flood);
      await until(() => served() > 0 && server.connections === 0);
      expect(served()).toBeLessThan(30);
      client.socket.destroy();
    }));

  test(`${protocol}: a paused client that reads again gets every response before the close`, () =>
    withServer({}, async (server, served) => {
      const client = new RawClient(server.port);
      client.socket.pause();
      await client.send(flood);
      await until(() => served() > 0);
      client.socket.resume();
      expect((await client.read()).length).toBeGreaterThan(60 * mebibyte.length);
    }));
}

test("closing after the linger timeout does not discard what the kernel still holds", () =>
  withServer({ timeouts: { ...defaultTimeouts, sweepMs: 10, lingerMs: 10 } }, async (server, served) => {
    const client = new RawClient(server.port);
    client.socket.pause();
    await client.send("GET / HTTP/1.0\r\n\r\n");
    await until(() => served() === 1 && server.connections === 0);
    client.socket.resume();
    expect((await client.read()).length).toBeGreaterThan(mebibyte.length);
  }));

test("an idle stream is cancelled after its client has closed the connection", async () => {
  let isCancelled = false;
  const body = new ReadableStream<Uint8Array>({ cancel: () => void (isCancelled = true) });
  const fetch = () => Promise.resolve(new ServerResponse(body, { headers: { "transfer-encoding": "chunked" } }));
  await withServer({ fetch, timeouts: { ...defaultTimeouts, sweepMs: 10, stallMs: 10 } }, async (server) => {
    const client = await new RawClient(server.port).send(get);
    await client.read("\r\n\r\n");
    client.socket.end();
    await until(() => isCancelled);
    expect(server.connections).toBe(0);
  });
});

test("ports share one budget, and only peers may use its reserve", async () => {
  const connectionLimit: ConnectionLimit = {
    connectionsMax: () => 1,
    idleMsMin: 0,
    rejectionResponse: () => new ServerResponse(null, { status: 503 }),
    onIdleClosed: ignore,
    reserve: { size: () => 1, isPeer: ({ headers }) => headers.has("peer") },
  };
  await withServer({ connectionLimit }, (first) =>
    withServer({ connectionLimit }, async (second) => {
      const silent = new RawClient(second.port);
      await until(() => second.connections === 1);
      const status = async ({ port }: HttpServer, headers = ""): Promise<string> =>
        (await (await new RawClient(port).send(handshake(headers))).read("\r\n")).slice(9, 12);
      expect(await status(first)).toBe("101");
      expect(await silent.read()).toBe("");
      expect(await status(second)).toBe("503");
      expect(await status(first, "peer: 1\r\n")).toBe("101");
      expect(await status(first, "peer: 2\r\n")).toBe("503");
    }),
  );
});

const large = new Uint8Array(24 * mebibyte.length);
const outputLimits = {
  "all clients": { totalBytesMax: large.length, stalledBytesMax: Infinity, stalledMs: 80 },
  "stalled clients": { totalBytesMax: Infinity, stalledBytesMax: large.length, stalledMs: 80 },
};

for (const [clients, outputLimit] of Object.entries(outputLimits)) {
  test(`the unsent output of ${clients} is limited across protocols`, async () => {
    let closed = 0;
    const output = new OutputBudget(() => closed++, outputLimit);
    const fetch = () => Promise.resolve(new ServerResponse(large));
    const refuse = () => new ServerResponse(null, { status: 503 });
    const options: Partial<ServeOptions> = {
      fetch: async (_, upgrade) => upgrade({}) ?? fetch(),
      webSocket: { messageBytesMax: 10, open: (socket) => ({ message: () => socket.send(large), close: ignore }) },
      http2: serveHttp2({
        methods: new Map(),
        messageBytesMax: 1,
        receivingBytesMax: 1,
        admit: () => null,
        fetch,
        limits,
      }),
      connectionLimit: {
        connectionsMax: () => 10,
        idleMsMin: 0,
        rejectionResponse: refuse,
        onIdleClosed: ignore,
        output,
      },
    };
    await withServer(options, async (server) => {
      const idle = new RawClient(server.port);
      const requests = [
        get,
        concat(handshake(), webSocketFrame(0x82, "a")),
        concat(http2Preface, http2Frame([1, 5, 1], postHeaders("/", "text/plain"))),
      ];
      const sockets = requests.map((request) => {
        const { socket } = new RawClient(server.port);
        socket.pause().write(request);
        return socket;
      });
      await until(() => closed === 2);
      expect(server.connections).toBe(2);
      for (const socket of sockets) socket.destroy();
      await until(() => server.connections === 1);
      expect((await (await idle.send("GET / HTTP/1.0\r\n\r\n")).read()).length).toBeGreaterThan(large.length);
      expect(closed).toBe(2);
    });
  });
}

test("an invalid WebSocket close frame is a protocol error", () =>
  withServer({}, async ({ port }) => {
    const cases = { "\x0f\xa0": 4000, "\x03": 1002, "\x03\xed": 1002, "\x03\xe8\xff": 1007 };
    for (const [payload, code] of Object.entries(cases)) {
      const client = await new RawClient(port).send(concat(handshake(), webSocketFrame(0x88, payload)));
      expect(concat((await client.read()).slice(-2)).readUInt16BE()).toBe(code);
    }
  }));
