/** The runtime's HTTP server below the routes: ports, broken HTTP, slow and stopped clients. */
import { expect, test } from "bun:test";
import { createServer } from "node:net";
import { assert } from "../../../../src/lib/assert.ts";
import { seededRandom } from "../../../../src/lib/random.ts";
import { ServerResponse } from "../../../../src/net/http/response.ts";
import type { HttpServer, ServeOptions } from "../../../../src/net/http/types.ts";
import { sendRaw } from "../../../service/raw_client.ts";
import { handshake, httpRequest, RawClient } from "../../../net/http/wire_bytes.ts";
import { withSingleNode } from "../../../cluster/single_node.ts";
import { serve } from "../../../helpers/runtime.ts";
import { until } from "../../../helpers/until.ts";
import { rejection } from "../../../helpers/errors.ts";

const utf8 = new TextEncoder();

async function listen(
  port: number,
  hostname = "127.0.0.1",
  fetch: ServeOptions["fetch"] = () => Promise.resolve(new ServerResponse("ok")),
): Promise<HttpServer> {
  const server = serve({
    hostname,
    port,
    fetch,
    webSocket: { messageBytesMax: 1, open: () => ({ message: () => undefined, close: () => undefined }) },
  });
  await server.bound;
  return server;
}

test("a busy port causes an error that names the port", async () => {
  const owner = createServer();
  await new Promise<void>((resolve) => {
    owner.listen(0, "127.0.0.1", resolve);
  });
  const address = owner.address();
  assert(typeof address === "object" && address !== null, "a TCP server has an address");
  const error = await rejection(listen(address.port));
  expect([error.code, error.exit]).toEqual(["PORT_BUSY", 9]);
  expect(error.message).toBe(`Cannot listen on 127.0.0.1:${address.port}: the port is in use`);
  await new Promise((resolve) => owner.close(resolve));
  const server = await listen(address.port);
  expect(server.port).toBe(address.port);
  expect((await rejection(listen(address.port))).code).toBe("PORT_BUSY"); // two servers never share a port
  await server.stop();
  await (await listen(address.port)).stop();
});

test("a non-local address causes an error that names the address", async () => {
  const error = await rejection(listen(0, "192.0.2.1"));
  expect(error.code).toBe("LOCAL_RESOURCE");
  expect(error.message).toBe("Cannot listen on 192.0.2.1:0: this machine has no such address");
});

test("stopping completes in-flight responses and accepts no new requests", async () => {
  const [asked, released] = [Promise.withResolvers(), Promise.withResolvers()];
  const server = await listen(0, "127.0.0.1", async () => {
    asked.resolve();
    await released.promise;
    return new ServerResponse("late");
  });
  const url = `http://127.0.0.1:${server.port}/`;
  const waiting = fetch(url).then((response) => response.text());
  await asked.promise;
  const stopped = server.stop();
  released.resolve();
  expect(await waiting).toBe("late");
  await stopped;
  await server.stop(); // again
  await rejection(fetch(url));
});

test("stopping closes open WebSockets with code 1001", async () => {
  const server = await listen(0, "127.0.0.1", (_request, upgrade) =>
    Promise.resolve(upgrade({}) ?? new ServerResponse("ok")),
  );
  const socket = new WebSocket(`ws://127.0.0.1:${server.port}/`);
  await new Promise((resolve) => (socket.onopen = resolve));
  const closed = new Promise((resolve) => (socket.onclose = ({ code, reason }) => resolve([code, reason])));
  await server.stop();
  expect(await closed).toEqual([1001, "the node stops"]);
});

test("malformed HTTP and random bytes never harm the node", () =>
  withSingleNode(async ({ service, url, node }) => {
    const { port } = service;
    const requests = [
      "GET / HTTP/9.9\r\n\r\n",
      "GET /livez HTTP/1.1\r\n\r\n",
      "BREW /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n",
      "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: -5\r\n\r\n",
      "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999999999999999999\r\n\r\n",
      "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nzzz\r\n",
      "GET /rpc HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n",
      "GET http://other:1/livez HTTP/1.1\r\nHost: h:::bad\r\n\r\n",
      "GET //v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n",
      "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    ];
    const random = seededRandom(7);
    const noise = Array.from({ length: 20 }, () =>
      Uint8Array.from({ length: random.integer(1, 400) }, () => random.integer(0, 255)),
    );
    const sent = [...requests.map((text) => utf8.encode(text)), ...noise];
    await Promise.all(sent.map((bytes) => sendRaw(port, bytes, { ends: true })));
    expect((await fetch(`${url}/livez`)).status).toBe(200);
    expect(node.view(0).revision).toBe(1);
  }));

test("a path with dot segments is rejected or normalized, and never becomes a different request", () =>
  withSingleNode(async ({ service }) => {
    const { port } = service;
    for (const path of ["/v1/kv/..", "/v1/kv/.", "/v1/kv/%2e%2E", "/v1/kv/a/%2e%2e"]) {
      const answer = await sendRaw(
        port,
        utf8.encode(`DELETE ${path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`),
      );
      expect(answer).toMatch(/^HTTP\/1\.1 40[045]/);
      expect(answer).toContain('"applied":"no"');
    }
  }));

test("a stalled body is rejected at its deadline, or when another body needs its memory", () =>
  withSingleNode({ limits: { receivingBytesMax: 1000 } }, async ({ url, service }) => {
    const { budget } = service.context.bodies;
    const sendSlowly = (timeoutMs: number): Promise<string> => {
      const head = `PUT /v1/kv/k HTTP/1.1\r\nConnection: close\r\nX-Proa-Timeout-Ms: ${timeoutMs}\r\nContent-Length: 600`;
      return sendRaw(service.port, utf8.encode(`${head}\r\n\r\n${"a".repeat(599)}`));
    };
    expect(await sendSlowly(50)).toContain("Cannot put: the value did not arrive in time");
    const stalled = sendSlowly(60_000);
    await until(() => budget.bytesLeft === 401);
    const writer = await new RawClient(service.port).send(httpRequest("PUT /v1/kv/k", "b".repeat(600)).subarray(0, -1));
    expect(await stalled).toMatch(/^HTTP\/1.1 503 .*"OVERLOADED"/s);
    expect(await (await writer.send("b")).read("\r\n")).toMatch(/^HTTP\/1.1 200 /);
    expect([await (await fetch(`${url}/v1/kv/k`)).text(), budget.bytesLeft]).toEqual(["b".repeat(600), 1000]);
  }));

test("a body that is declared but not sent reserves no memory from other bodies", () =>
  withSingleNode({ limits: { receivingBytesMax: 1000 } }, async ({ url, service }) => {
    const head = "PUT /v1/kv/k HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 600\r\n\r\n";
    const silent = await new RawClient(service.port).send(head);
    await silent.read("100 Continue");
    const response = await fetch(`${url}/v1/kv/other`, { method: "PUT", body: new Uint8Array(600) });
    silent.socket.destroy();
    expect(response.status).toBe(200);
  }));

test("a client that disconnects mid-request does not affect other clients", () =>
  withSingleNode(async (one) => {
    const write = one.node.write.bind(one.node);
    const arrived = new Promise<Parameters<typeof write>>((resolve) => (one.node.write = (...args) => resolve(args)));
    const gone = new AbortController();
    const held = fetch(`${one.url}/v1/kv/k`, { method: "PUT", body: "v", signal: gone.signal }).catch(() => "aborted");
    const head = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n";
    const halves = [
      `${head}Content-Length: 600\r\n\r\nabc`,
      `${head}Transfer-Encoding: chunked\r\n\r\n5\r\nab`,
      `${head}Content-Le`,
    ];
    await Promise.all(halves.map((half) => sendRaw(one.service.port, utf8.encode(half), { ends: true })));
    const heldWrite = await arrived;
    gone.abort();
    expect(await held).toBe("aborted");
    one.node.write = write;
    write(...heldWrite);
    expect((await fetch(`${one.url}/v1/kv/after`, { method: "PUT", body: "v" })).status).toBe(200);
  }));

test("the WebSocket handshake response reports the current leader", () =>
  withSingleNode(async ({ service }) => {
    const request = handshake("Host: localhost\r\nSec-WebSocket-Extensions: permessage-deflate\r\n");
    const answer = await sendRaw(service.port, utf8.encode(request), { until: "\r\n\r\n" });
    expect(answer).toMatch(/^HTTP\/1\.1 101 /);
    expect(answer).toMatch(/x-proa-leader: 1\r\n/i);
    expect(answer.toLowerCase().includes("permessage-deflate")).toBe(false); // batches gain nothing by compression
  }));

test("messages sent in one turn arrive separately, in order and before the close, at any size", async () => {
  const sizes = Array.from({ length: 300 }, (_, i) => [20, 1, 0, 15_000, 17_000, 300_000][i % 6] ?? 0);
  const server = serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: (_request, upgrade) => Promise.resolve(upgrade({}) ?? new ServerResponse("no")),
    webSocket: {
      messageBytesMax: 1,
      open: (socket) => ({
        message: () => {
          const scratch = new Uint8Array(300_000);
          sizes.forEach((size, number) => {
            socket.send(scratch.fill(number).subarray(0, size)); // the next one overwrites it
          });
          socket.close(1000, "all said");
        },
        close: () => undefined,
      }),
    },
  });
  await server.bound;
  const client = new WebSocket(`ws://127.0.0.1:${server.port}/`);
  client.binaryType = "arraybuffer";
  const heard: string[] = [];
  client.onopen = () => {
    client.send(Uint8Array.of(1));
  };
  client.onmessage = ({ data }) => {
    const bytes = new Uint8Array(data as ArrayBuffer);
    heard.push(`${bytes.length} of ${bytes.length === 0 ? "nothing" : bytes[0]}`);
  };
  const reason = await new Promise((resolve) => (client.onclose = (event) => resolve(event.reason)));
  expect(reason).toBe("all said");
  expect(heard).toEqual(sizes.map((size, number) => `${size} of ${size === 0 ? "nothing" : number % 256}`));
  await server.stop();
});

test("the address of a client is a string after its connection has closed", async () => {
  const clients: Parameters<ServeOptions["fetch"]>[0]["client"][] = [];
  const server = await listen(0, "127.0.0.1", ({ client }) => {
    clients.push(client);
    return Promise.resolve(new ServerResponse("ok"));
  });
  await sendRaw(server.port, utf8.encode("GET / HTTP/1.0\r\n\r\n"), { ends: true });
  await server.stop();
  expect(clients.map(({ address }) => typeof address)).toEqual(["string"]);
});
