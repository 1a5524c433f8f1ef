/** HTTP and WebSocket over TLS: the client identity that a handler receives, and certificate rotation. */
import { expect, test } from "bun:test";
import { request } from "node:https";
import { connect, type ConnectionOptions, type TLSSocket } from "node:tls";
import type { ClientConnection } from "../../../../src/net/http/client_connection.ts";
import { ServerResponse } from "../../../../src/net/http/response.ts";
import type { HttpServer } from "../../../../src/net/http/types.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { currentRuntime } from "../../../../src/runtime/current.ts";
import { listenWithTls } from "../../../../src/net/tls/terminator.ts";
import { exchangeable, localNode, TestAuthority } from "../../../net/tls/certificates.ts";
import { sendRaw } from "../../../service/raw_client.ts";

const authority = await TestAuthority.make();
const stranger = await TestAuthority.make("a stranger");
const node = await authority.issue("node", localNode);
const ada = await authority.issue("client", {
  commonName: "ada",
  organizations: ["readers"],
  hosts: ["ada.example.org"],
});

interface Served {
  readonly server: HttpServer;
  readonly credentials: ReturnType<typeof exchangeable>;
  /** The clients of all requests, in their order. */
  readonly clients: ClientConnection[];
}

async function withServer(body: (served: Served) => Promise<void>): Promise<void> {
  const credentials = exchangeable(node);
  const clients: ClientConnection[] = [];
  const server = (await currentRuntime()).serve({
    hostname: "127.0.0.1",
    port: 0,
    listen: listenWithTls({ credentials, logger: silentLogger }),
    fetch: async ({ client, body: sent }) => {
      clients.push(client);
      const parts: Uint8Array[] = [];
      for await (const part of sent ?? []) parts.push(part);
      return new ServerResponse(Buffer.concat(parts));
    },
    webSocket: { messageBytesMax: 1, open: () => ({ message: () => undefined, close: () => undefined }) },
  });
  await server.bound;
  try {
    await body({ server, credentials, clients });
  } finally {
    await server.stop();
  }
}

/** The answer to what was posted; rejects where there is none. */
function post({ port }: HttpServer, options: ConnectionOptions, body = "hello"): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const sending = request(
      { host: "127.0.0.1", port, method: "POST", agent: false, ca: node.ca, ...options },
      (answer) => {
        const parts: Buffer[] = [];
        answer.on("data", (part: Buffer) => parts.push(part));
        answer.on("end", () => resolve(Buffer.concat(parts)));
      },
    );
    sending.on("error", reject);
    sending.end(body);
  });
}

test("a handler receives the client's address and certificate", async () => {
  await withServer(async ({ server, clients }) => {
    expect(String(await post(server, { cert: ada.cert, key: ada.key }))).toBe("hello");
    const [client] = clients;
    expect([client?.address, client?.isEncrypted, client?.certificateError]).toEqual(["127.0.0.1", true, null]);
    const { commonName, organizations, alternativeNames } = client?.certificate ?? {};
    expect([commonName, organizations, alternativeNames]).toEqual(["ada", ["readers"], ["DNS:ada.example.org"]]);
  });
});

test("a client with an untrusted certificate, or without a certificate, is anonymous", async () => {
  const mallory = await stranger.issue("client", { commonName: "ada" });
  await withServer(async ({ server, clients }) => {
    await post(server, { cert: mallory.cert, key: mallory.key });
    await post(server, {});
    expect(clients.map(({ certificate }) => certificate)).toEqual([null, null]);
    expect(clients.map(({ certificateError }) => certificateError === null)).toEqual([false, true]);
  });
});

test("large requests and responses are transferred intact", async () => {
  const body = Buffer.alloc(6_000_000, "0123456789abcdefghijklmnopqrstuvwxyz").toString();
  await withServer(async ({ server }) => {
    expect(String(await post(server, {}, body)) === body).toBe(true);
  });
});

function serialOf(socket: TLSSocket): string {
  return socket.getPeerCertificate().serialNumber;
}

function connected(options: ConnectionOptions): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: "127.0.0.1", ca: node.ca, ...options }, () => resolve(socket));
    socket.on("error", reject);
  });
}

test("a renewed certificate applies to new connections, and existing connections stay open", async () => {
  const renewed = await authority.issue("node", localNode);
  await withServer(async ({ server: { port }, credentials, clients }) => {
    const before = await connected({ port });
    credentials.material = renewed;
    const after = await connected({ port });
    expect(serialOf(before) === serialOf(after)).toBe(false);
    const answered = new Promise((resolve) => before.once("data", resolve));
    before.write("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
    await answered;
    expect(clients.length).toBe(1);
    before.destroy();
    after.destroy();
  });
});

test("plaintext clients share the TLS port", async () => {
  await withServer(async ({ server, clients }) => {
    expect(await sendRaw(server.port, Buffer.from("GET / HTTP/1.0\r\n\r\n"))).toStartWith("HTTP/1.1 200");
    await post(server, {});
    expect(clients.map(({ isEncrypted }) => isEncrypted)).toEqual([false, true]);
  });
});

test("a TLS handshake with a plaintext port fails immediately", async () => {
  const server = (await currentRuntime()).serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => Promise.resolve(new ServerResponse("ok")),
    webSocket: { messageBytesMax: 1, open: () => ({ message: () => undefined, close: () => undefined }) },
  });
  await server.bound;
  const failure = await connected({ port: server.port }).catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(Error);
  await server.stop();
});
