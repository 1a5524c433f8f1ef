/** The HTTP/2 connections of a server that may speak HTTP/1.1 on the same port: the first bytes of a client tell which it wants. */
import type { ByteStream, Listen, StreamReceiver } from "../http/stream.ts";
import { sleep } from "../../lib/sleep.ts";
import { Http2Connection, type Http2Limits } from "./connection.ts";
import { preface } from "./frames.ts";
import type { Http2Handler } from "./types.ts";

/** How often connections are checked: a client that is silent for two such times counts as dead. Milliseconds. */
const sweepMs = 60_000;
/** How long {@link Http2Server.stop} waits for answers, in milliseconds. */
const stopGraceMs = 250;
/** So many bytes tell HTTP/2 from every method of HTTP/1.1: it begins like `PROPFIND`. */
const tellingBytes = 3;

export interface Http2ServerOptions {
  readonly handler: Http2Handler;
  readonly limits: Http2Limits;
  /** Whether there is room for one more connection. */
  readonly hasRoom: () => boolean;
}

export class Http2Server {
  private readonly connections = new Set<Http2Connection>();
  private readonly sweeper: ReturnType<typeof setInterval>;

  constructor(private readonly options: Http2ServerOptions) {
    this.sweeper = setInterval(() => {
      for (const connection of this.connections) if (!connection.probe()) connection.destroy();
    }, sweepMs);
    this.sweeper.unref();
  }

  get count(): number {
    return this.connections.size;
  }

  /** Makes `listen` take clients of HTTP/2 as well: whoever listens with what is returned sees the others only. */
  beside(listen: Listen): Listen {
    return (address, acceptOther) =>
      listen(address, (stream) => new Opening(stream, (own) => this.accept(own), acceptOther));
  }

  /** Lets running requests end, for a moment, and closes every connection. */
  async stop(): Promise<void> {
    clearInterval(this.sweeper);
    for (const connection of this.connections) connection.leave();
    const until = performance.now() + stopGraceMs;
    while (performance.now() < until && [...this.connections].some(({ isIdle }) => !isIdle)) await sleep(10);
    await sleep(0); // lets the last answer leave
    for (const connection of [...this.connections]) connection.destroy();
  }

  private accept(stream: ByteStream): StreamReceiver {
    const { handler, limits, hasRoom } = this.options;
    const connection = new Http2Connection(stream, handler, limits, (gone) => this.connections.delete(gone));
    if (hasRoom()) this.connections.add(connection);
    else setTimeout(() => stream.destroy(), 0);
    return connection;
  }
}

/** A connection that has not said yet what it speaks. */
class Opening implements StreamReceiver {
  private receiver: StreamReceiver | null = null;
  private start: Uint8Array = new Uint8Array(0);

  constructor(
    private readonly stream: ByteStream,
    private readonly acceptHttp2: (stream: ByteStream) => StreamReceiver,
    private readonly acceptOther: (stream: ByteStream) => StreamReceiver,
  ) {}

  data(bytes: Uint8Array): void {
    if (this.receiver !== null) return this.receiver.data(bytes);
    this.start = this.start.length === 0 ? bytes : Buffer.concat([this.start, bytes]);
    if (this.start.length < tellingBytes) return;
    const isHttp2 =
      Buffer.from(this.start.subarray(0, tellingBytes)).toString("latin1") === preface.slice(0, tellingBytes);
    this.receiver = isHttp2 ? this.acceptHttp2(this.stream) : this.acceptOther(this.stream);
    this.receiver.data(this.start);
  }

  drained(): void {
    this.receiver?.drained();
  }

  ended(): void {
    if (this.receiver === null) this.stream.destroy();
    else this.receiver.ended();
  }

  closed(): void {
    this.receiver?.closed();
  }
}
