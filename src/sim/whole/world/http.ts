/** HTTP requests and WebSockets over simulated connections, from the interfaces of a client to those of a server. */
import type { ServerRequest, WebSocketReceiver, ServeOptions, ServerWebSocket } from "../../../net/http/types.ts";
import { Connection, type ConnectionEnd, type SimProcess, type Sockets, type Listener } from "./sockets.ts";
import type { SingleRequest } from "../../../runtime/fetch_once.ts";
import type { FetchResponse, ClientSocket } from "../../../runtime/platform.ts";
import { bodyBytesOf, reportBodyError, ServerResponse } from "../../../net/http/response.ts";
import { detach } from "../../../net/http/failure_boundary.ts";
import type { ClientConnection } from "../../../net/http/client_connection.ts";
import type { WebSocketOptions } from "../../../runtime/web_socket.ts";

/** The approximate size of the headers of a request or response. */
const headBytes = 150;
const notUpgraded = (): null => null;

export function simFetch(
  sockets: Sockets,
  process: SimProcess,
  url: string,
  request: SingleRequest,
): Promise<FetchResponse> {
  const [, endpoint = "", path = ""] = /^http:\/\/([^/]+)(.*)$/.exec(url) ?? [];
  const { method, signal } = request;
  const body = request.body === undefined ? null : Buffer.from(request.body);
  const headers = { ...request.headers, ...(body !== null && { "content-length": String(body.length) }) };
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    let fail: (error: unknown) => void = reject;
    const respond = async (server: ConnectionEnd, { options }: Listener, identity: ClientConnection): Promise<void> => {
      const response = await options.fetch(serverRequest(identity, { method, path, headers, body }), notUpgraded);
      if (response.status < 400) sockets.onServed(method, path);
      if (response.body instanceof ReadableStream) {
        let output: ReadableStreamDefaultController<Uint8Array> | undefined;
        const stream = new ReadableStream<Uint8Array>({
          start: (given) => void (output = given),
          cancel: () => client.close(),
        });
        server.send(headBytes, () => {
          fail = (error) => output?.error(error);
          resolve(clientResponse(response, stream));
        });
        const isComplete = await forwardBody(response.body, server, (chunk) => output?.enqueue(chunk));
        if (!isComplete) return server.close();
        return server.send(0, () => {
          client.close();
          output?.close();
        });
      }
      const bytes = bodyBytesOf(response).slice();
      server.send(headBytes + bytes.length, () => {
        client.close();
        resolve(clientResponse(response, bytes));
      });
    };
    const { client } = new Connection(
      sockets,
      process,
      endpoint,
      (server, listener, identity) =>
        client.send(headBytes + (body?.length ?? 0), () => detach(respond(server, listener, identity))),
      request.tls,
    );
    client.onClose = (code) => fail(Object.assign(new Error(code), { code }));
    const abort = (): void => {
      if (!client.isClosed) fail(signal.reason);
      client.close();
    };
    signal.addEventListener("abort", abort);
    sockets.disposals.add(() => signal.removeEventListener("abort", abort));
  });
}

/** Returns false if the server has aborted the body. */
async function forwardBody(
  body: ReadableStream<Uint8Array>,
  server: ConnectionEnd,
  onChunk: (chunk: Uint8Array) => void,
): Promise<boolean> {
  const reader = body.getReader();
  server.onClose = () => void reader.cancel().catch(() => undefined);
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) {
      const chunk = next.value.slice();
      server.send(chunk.length, () => onChunk(chunk));
    }
    return true;
  } catch (error) {
    reportBodyError(error);
    return false;
  }
}

function clientResponse(
  { status, headers }: ServerResponse,
  body: Uint8Array | ReadableStream<Uint8Array>,
): FetchResponse {
  const isWhole = body instanceof Uint8Array;
  return {
    status,
    ok: status >= 200 && status < 300,
    headers: new Headers(isWhole ? { ...headers, "content-length": String(body.length) } : headers),
    body: isWhole ? null : (body as ReadableStream<Uint8Array<ArrayBuffer>>),
    async arrayBuffer() {
      const chunks = isWhole ? [body] : [];
      if (!isWhole) for await (const chunk of body) chunks.push(chunk);
      return new Uint8Array(Buffer.concat(chunks)).buffer;
    },
  };
}

function serverRequest(
  client: ClientConnection,
  {
    method,
    path,
    headers,
    body,
  }: { method: string; path: string; headers: Readonly<Record<string, string>>; body: Uint8Array | null },
): ServerRequest {
  const fields = new Map(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]));
  return {
    method,
    url: `http://proa${path}`,
    headers: { get: (name) => fields.get(name) ?? null, has: (name) => fields.has(name) },
    body: body === null || body.length === 0 ? null : chunksOf(body),
    client,
  };
}

async function* chunksOf(body: Uint8Array): AsyncIterable<Uint8Array> {
  yield new Uint8Array(body);
}

const readyStates = { connecting: 0, open: 1, closed: 3 };

export class SimWebSocket implements ClientSocket {
  readyState = readyStates.connecting;
  binaryType = "arraybuffer";
  onopen: ClientSocket["onopen"] = null;
  onmessage: ClientSocket["onmessage"] = null;
  onclose: ClientSocket["onclose"] = null;
  private readonly client: ConnectionEnd;
  private closeReason = "";
  /** The state of the server's end. */
  private receiver: WebSocketReceiver | null = null;
  private readonly pauses = new Set<object>();
  private readonly inbox: Uint8Array[] = [];

  constructor(
    sockets: Sockets,
    process: SimProcess,
    endpoint: string,
    path: string,
    { headers = {}, tls }: WebSocketOptions,
  ) {
    sockets.onServed("GET", path);
    const onOpen = (server: ConnectionEnd, { options }: Listener, identity: ClientConnection): void => {
      const handshake = serverRequest(identity, { method: "GET", path, headers, body: null });
      this.client.send(headBytes, () => detach(this.accept(server, options, handshake)));
    };
    this.client = new Connection(sockets, process, endpoint, onOpen, tls).client;
    this.client.onClose = () => {
      this.readyState = readyStates.closed;
      this.onclose?.({ reason: this.closeReason });
    };
  }

  send(data: Uint8Array): void {
    const message = new Uint8Array(data);
    this.client.send(message.length, () => {
      this.inbox.push(message);
      this.drainInbox();
    });
  }

  close(): void {
    this.readyState = readyStates.closed;
    this.client.close();
  }

  private async accept(server: ConnectionEnd, options: ServeOptions, handshake: ServerRequest): Promise<void> {
    const { status } = await options.fetch(handshake, (headers) => new ServerResponse(null, { status: 101, headers }));
    if (status !== 101 || server.isClosed) return server.close();
    server.isWebSocket = true;
    const socket: ServerWebSocket = {
      bufferedBytes: 0,
      send: (bytes) => {
        const data = new Uint8Array(bytes).buffer;
        server.send(bytes.length, () => this.onmessage?.({ data }));
      },
      pause: (owner) => void this.pauses.add(owner),
      resume: (owner) => {
        if (this.pauses.delete(owner)) queueMicrotask(() => this.drainInbox());
      },
      close: (_code, reason) => {
        this.closeReason = reason;
        server.close();
      },
    };
    const receiver = (this.receiver = options.webSocket.open(socket, handshake));
    server.onClose = () => receiver.close();
    server.send(headBytes, () => {
      this.readyState = readyStates.open;
      this.onopen?.();
    });
  }

  private drainInbox(): void {
    while (this.pauses.size === 0) {
      const message = this.inbox.shift();
      if (message === undefined) return;
      this.receiver?.message(message);
    }
  }
}
