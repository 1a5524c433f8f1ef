/**
 * Bun's TCP layer for the HTTP server. `Bun.serve` closes connections with pipelined requests and cannot limit them.
 */
import { PlainClient } from "../net/http/client_connection.ts";
import { serveHttp } from "../net/http/server.ts";
import type { ByteStream, Listen, StreamReceiver } from "../net/http/stream.ts";
import type { HttpServer, ServeOptions } from "../net/http/types.ts";
import { reportInternalError } from "../net/http/failure_boundary.ts";

type BunSocket = Bun.Socket<BunStream>;

export function serveBun(options: ServeOptions): HttpServer {
  return serveHttp(options, listenBun);
}

export const listenBun: Listen = ({ hostname, port }, accept) => {
  const listener = Bun.listen<BunStream>({
    hostname,
    port,
    allowHalfOpen: true,
    socket: {
      open(socket) {
        socket.setNoDelay(true);
        socket.data = new BunStream(socket);
        socket.data.receiver = accept(socket.data);
      },
      data: ({ data }, bytes) => data.receiver?.data(bytes),
      drain: ({ data }) => data.flush(),
      end: ({ data }) => data.onEnd(),
      close: ({ data }) => data.receiver?.closed(),
      error(socket, error) {
        reportInternalError("connection", error); // thrown by a handler above
        socket.terminate();
      },
    },
  });
  return { port: listener.port, close: () => listener.stop(false) };
};

class BunStream implements ByteStream {
  readonly client: PlainClient;
  receiver: StreamReceiver | null = null;
  /** Data that the kernel has not yet accepted, in order. */
  private waiting: Uint8Array[] = [];
  private waitingBytes = 0;
  private ending = false;
  private peerEnded = false;

  constructor(private readonly socket: BunSocket) {
    this.client = new PlainClient(() => socket.remoteAddress);
  }

  write(bytes: Uint8Array): void {
    if (this.ending) return;
    const written = this.waitingBytes > 0 ? 0 : this.socket.write(bytes);
    if (written < 0 || written === bytes.length) return;
    this.waiting.push(new Uint8Array(bytes.subarray(written)));
    this.waitingBytes += bytes.length - written;
  }

  get bufferedBytes(): number {
    return this.waitingBytes;
  }

  /** Called when the socket is writable again. */
  flush(): void {
    while (this.waiting.length > 0) {
      const [first = new Uint8Array(0)] = this.waiting;
      const written = Math.max(0, this.socket.write(first));
      this.waitingBytes -= written;
      if (written < first.length) {
        this.waiting[0] = first.subarray(written);
        return;
      }
      this.waiting.shift();
    }
    if (this.ending) this.shutdown();
    this.receiver?.drained();
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  end(): void {
    if (this.ending) return;
    this.ending = true;
    if (this.waitingBytes === 0) this.shutdown();
  }

  destroy(): void {
    // `terminate` resets the connection, which discards the output that the kernel still holds.
    if (this.ending && this.waitingBytes === 0) this.socket.close();
    else this.socket.terminate();
  }

  onEnd(): void {
    this.peerEnded = true;
    if (this.ending && this.waitingBytes === 0) this.socket.end();
    else this.receiver?.ended();
  }

  /** Half-closes the connection, or closes it fully if the peer has closed its side. */
  private shutdown(): void {
    if (this.peerEnded) this.socket.end();
    else this.socket.shutdown();
  }
}
