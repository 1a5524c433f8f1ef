/** One connection of an HTTP server: requests are answered one by one, in their order, however many the client has sent ahead. */
import { ServerResponse } from "./response.ts";
import { RequestBody } from "./body.ts";
import { BadRequest, headText, parseHead, type RequestHead } from "./head.ts";
import type { ByteStream, StreamReceiver } from "./stream.ts";
import type { ServeOptions, ServerRequest } from "./types.ts";
import { stopTheProcess } from "./uncaught.ts";
import { acceptHandshake, WebSocketStream } from "./web_socket.ts";

/** The longest head: a key of 8 KiB takes three times as much in a path. Bytes. */
const headBytesMax = 64 * 1024;
/** What is kept of requests that were sent ahead, before the connection is paused. Bytes. */
const aheadBytesMax = 256 * 1024;
/** What may wait for a client that reads an answer in pieces, before the next piece is made. Bytes. */
const unreadBytesMax = 256 * 1024;
/** How long a client may go on sending after the end of the conversation, so that it still reads the last answer. Milliseconds. */
const lingerMs = 1000;
/** How long a client may take for the head of a request that it has begun. Milliseconds. */
const headMsMax = 60_000;

/** The first byte of a client that speaks TLS to a port without it. */
const tlsRecord = 0x16;
/** What such a client understands at once: a fatal alert, no handshake. */
const tlsRefusal = Uint8Array.of(21, 3, 1, 0, 2, 2, 40);

const nothing: Uint8Array = new Uint8Array(0);

export interface ConnectionEvents {
  /** It waits for the next request. */
  idle(connection: HttpConnection): void;
  closed(connection: HttpConnection): void;
}

export class HttpConnection implements StreamReceiver {
  /** Settles when no answer is being sent. */
  answering: Promise<void> | null = null;
  private input: Uint8Array = nothing;
  private body: RequestBody | null = null;
  private socket: WebSocketStream | null = null;
  private state: "open" | "ending" | "closed" = "open";
  /** Whether the client sends no more. */
  private hasEnded = false;
  private headSince: number | null = null;
  private waitsSince = performance.now();
  private readonly pauses = new Set<"body" | "ahead">();
  private wake: (() => void) | null = null;
  /** Ends the answer that is sent in pieces. */
  private cancelStream: (() => void) | null = null;

  constructor(
    private readonly stream: ByteStream,
    private readonly options: Pick<ServeOptions, "fetch" | "webSocket">,
    private readonly events: ConnectionEvents,
  ) {}

  /** Since when it waits for a request, on the clock of `performance.now()`; null while it has one, and for a WebSocket. */
  get idleSince(): number | null {
    return this.state === "open" && this.answering === null && this.socket === null ? this.waitsSince : null;
  }

  data(bytes: Uint8Array): void {
    if (this.socket !== null) return this.socket.data(bytes);
    if (this.state !== "open") return; // said after the end
    this.input = this.input.length === 0 ? bytes : Buffer.concat([this.input, bytes]);
    this.advance();
  }

  drained(): void {
    this.wake?.();
  }

  ended(): void {
    this.hasEnded = true;
    if (this.socket !== null) {
      this.socket.release();
      this.stream.destroy();
    } else if (this.answering === null) this.end();
    else if (this.body?.complete === false) this.body.fail(new Error("the connection ended"));
  }

  closed(): void {
    if (this.state === "closed") return;
    this.state = "closed";
    this.socket?.release();
    this.body?.fail(new Error("the connection was closed"));
    this.wake?.();
    this.cancelStream?.();
    this.events.closed(this);
  }

  /** Ends the conversation: with `response` where one is given, and a WebSocket with its code. */
  async finish(response: ServerResponse | null): Promise<void> {
    if (this.socket !== null) this.socket.close(1001, "the node stops");
    else if (response !== null) await this.send({ method: "GET", isOld: false }, response, false);
    this.end();
  }

  destroy(): void {
    this.stream.destroy();
  }

  /** Called now and then: closes what is dead. */
  sweep(now: number): void {
    if (this.socket?.probe() === false) this.stream.destroy();
    if (this.headSince !== null && now > this.headSince + headMsMax)
      this.refuse(new BadRequest(408, "the head of the request did not come"));
  }

  /** Reads on as far as the input goes. */
  private advance(): void {
    try {
      while (this.state === "open" && this.socket === null) {
        if (this.body?.complete === false) this.input = this.body.take(this.input);
        if (this.answering !== null) {
          if (this.hasEnded && this.body?.complete === false) this.body.fail(new Error("the connection ended"));
          const isAhead = this.body?.complete !== false && this.input.length > aheadBytesMax;
          this.setPause("ahead", isAhead);
          return;
        }
        this.setPause("ahead", false);
        const head = this.body?.complete === false ? null : this.readHead(); // the rest of a body that was answered already is dropped
        if (head === null) return this.hasEnded ? this.end() : undefined;
        this.begin(head);
      }
    } catch (error) {
      if (!(error instanceof BadRequest)) throw error;
      if (this.answering === null) this.refuse(error);
      else this.body?.fail(error);
    }
  }

  private readHead(): RequestHead | null {
    while (this.input[0] === 13 || this.input[0] === 10) this.input = this.input.subarray(1); // left over from a body
    if (this.input[0] === tlsRecord) {
      this.stream.write(tlsRefusal);
      this.stream.destroy();
      return null;
    }
    const bytes = Buffer.from(this.input.buffer, this.input.byteOffset, Math.min(this.input.length, headBytesMax));
    const ends = [bytes.indexOf("\n\r\n"), bytes.indexOf("\n\n")].filter((at) => at !== -1);
    const end = Math.min(...ends);
    if (ends.length === 0) {
      if (bytes.length === headBytesMax) throw new BadRequest(431, `the head has more than ${headBytesMax} bytes`);
      this.headSince = bytes.length === 0 ? null : (this.headSince ?? performance.now());
      return null;
    }
    this.headSince = null;
    this.input = this.input.subarray(end + (bytes[end + 1] === 13 ? 3 : 2));
    return parseHead(bytes.toString("latin1", 0, end).replace(/\r$/, ""));
  }

  private begin(head: RequestHead): void {
    const isWaiting = head.headers.get("expect") !== null && !head.isOld;
    this.body =
      head.body === 0
        ? null
        : new RequestBody(head.body, {
            wanted: () => {
              const isMissing = this.body?.complete === false && this.input.length === 0;
              if (isWaiting && isMissing && this.state === "open") this.write("HTTP/1.1 100 Continue\r\n\r\n");
            },
            pause: () => this.setPause("body", true),
            resume: () => this.setPause("body", false),
          });
    this.answering = this.answer(head, this.body).catch((error: unknown) => void stopTheProcess(error));
  }

  private async answer(head: RequestHead, body: RequestBody | null): Promise<void> {
    const expected = head.headers.get("expect")?.toLowerCase() ?? "100-continue";
    const request = { ...head, url: `http://proa${head.target}`, body, client: this.stream.client };
    const response =
      expected === "100-continue"
        ? await this.options.fetch(request, (headers) => {
            const accepted = acceptHandshake(head);
            if (accepted === null) return null;
            if (head.headers.get("sec-websocket-version") !== "13") return wrongVersion(headers);
            return new ServerResponse(null, { status: 101, headers: { ...headers, ...accepted } });
          })
        : new ServerResponse(`there is no expectation ${expected}\n`, { status: 417 });
    if (response.status === 101) return this.openSocket(response, request);
    const isRead = body === null || body.complete || (!head.headers.has("expect") && body.missingBytes < aheadBytesMax);
    const keepsAlive = head.keepsAlive && isRead && !(this.hasEnded && this.input.length === 0);
    await this.send(head, response, keepsAlive);
    this.answering = null;
    body?.abandon();
    if (!keepsAlive) return this.end();
    this.waitsSince = performance.now();
    this.events.idle(this);
    this.advance();
  }

  private openSocket(response: ServerResponse, handshake: ServerRequest): void {
    if (this.state !== "open") return;
    this.write(`${headText(101, response.headers)}\r\n`);
    this.answering = null;
    this.socket = new WebSocketStream(this.stream, this.options.webSocket, handshake);
    const early = this.input;
    this.input = nothing;
    if (early.length > 0) this.socket.data(early);
  }

  private async send(
    head: Pick<RequestHead, "method" | "isOld">,
    { status, headers, body }: ServerResponse,
    keepsAlive: boolean,
  ): Promise<void> {
    const stream = body instanceof ReadableStream ? body : null;
    if (this.state !== "open") return void stream?.cancel().catch(() => undefined);
    const isStream = "transfer-encoding" in headers;
    const isBodiless = status === 204 || status === 304;
    const content = typeof body === "string" ? Buffer.from(body) : body instanceof Uint8Array ? body : nothing;
    const isClosing = !keepsAlive || (isStream && head.isOld);
    let text = headText(status, isStream && head.isOld ? withoutCoding(headers) : headers);
    if (!isStream && !isBodiless) text += `content-length: ${content.length}\r\n`;
    if (isClosing) text += "connection: close\r\n";
    else if (head.isOld) text += "connection: keep-alive\r\n";
    text += "\r\n";
    if (head.method === "HEAD" || isBodiless) this.write(text);
    else if (stream === null) this.write(text, content);
    else {
      this.write(text);
      return this.sendStream(stream, head.isOld);
    }
    await stream?.cancel();
  }

  /** Piece by piece, as fast as the client takes them. A stream that fails breaks the connection off, so that it is not taken for whole. */
  private async sendStream(body: ReadableStream<Uint8Array>, isOld: boolean): Promise<void> {
    const reader = body.getReader();
    this.cancelStream = () => void reader.cancel().catch(() => undefined);
    reader.closed.catch(() => this.stream.destroy()); // also while the client takes nothing
    try {
      for (let next = await reader.read(); !next.done; next = await reader.read()) {
        const piece = next.value;
        if (isOld) this.stream.write(piece);
        else if (piece.length > 0) this.write(`${piece.length.toString(16)}\r\n`, piece, "\r\n");
        while (this.state === "open" && this.stream.bufferedBytes > unreadBytesMax) await this.drain();
        if (this.state !== "open") break;
      }
      if (this.state === "open" && !isOld) this.write("0\r\n\r\n");
      if (this.state === "open" && isOld) this.end();
    } catch {
      this.stream.destroy();
    }
    this.cancelStream = null;
  }

  private drain(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  /** Text in Latin-1, and bytes behind it, in one piece. */
  private write(text: string, bytes = nothing, end = ""): void {
    const whole = Buffer.allocUnsafe(text.length + bytes.length + end.length);
    whole.write(text, 0, "latin1");
    whole.set(bytes, text.length);
    whole.write(end, text.length + bytes.length, "latin1");
    this.stream.write(whole);
  }

  /** A request that breaks the rules of HTTP; what follows it cannot be told apart. */
  private refuse({ status, message }: BadRequest): void {
    this.headSince = null;
    const response = new ServerResponse(`Cannot read the request: ${message}\n`, {
      status,
      headers: { "content-type": "text/plain" },
    });
    void this.finish(response);
  }

  /** Lets the client read to the end, which a connection that is closed with unread input would not. */
  private end(): void {
    if (this.state !== "open") return;
    this.state = "ending";
    this.input = nothing;
    this.pauses.clear();
    this.stream.resume();
    this.stream.end();
    if (this.hasEnded && this.stream.bufferedBytes === 0) this.stream.destroy();
    else setTimeout(() => this.stream.destroy(), lingerMs).unref();
  }

  private setPause(why: "body" | "ahead", isPaused: boolean): void {
    const before = this.pauses.size;
    if (isPaused) this.pauses.add(why);
    else this.pauses.delete(why);
    if (before === 0 && this.pauses.size > 0) this.stream.pause();
    else if (before > 0 && this.pauses.size === 0) this.stream.resume();
  }
}

/** For a client that knows no chunks. */
function withoutCoding(headers: ServerResponse["headers"]): ServerResponse["headers"] {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name !== "transfer-encoding"));
}

function wrongVersion(headers: Readonly<Record<string, string>>): ServerResponse {
  return new ServerResponse(null, {
    status: 426,
    headers: { ...headers, "sec-websocket-version": "13", upgrade: "websocket" },
  });
}
