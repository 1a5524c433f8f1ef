/** The TCP layer of Node.js for the HTTP server. `node:http` cannot limit pipelined requests. */
import type { Socket } from "node:net";
import { PlainClient } from "../net/http/client_connection.ts";
import { listenForSockets } from "../net/http/node_listener.ts";
import { serveHttp } from "../net/http/server.ts";
import type { ByteStream, Listen, StreamReceiver } from "../net/http/stream.ts";
import type { HttpServer, ServeOptions } from "../net/http/types.ts";

export function serveNode(options: ServeOptions): HttpServer {
  return serveHttp(options, listenNode);
}

export const listenNode: Listen = (address, accept) =>
  listenForSockets(address, (socket) => {
    const stream = new NodeStream(socket);
    stream.receive(accept(stream));
  });

class NodeStream implements ByteStream {
  readonly client: PlainClient;
  private receiver: StreamReceiver | null = null;

  constructor(private readonly socket: Socket) {
    this.client = new PlainClient(() => socket.remoteAddress);
  }

  receive(receiver: StreamReceiver): void {
    this.receiver = receiver;
    const { socket } = this;
    socket.on("data", (chunk: Buffer) => {
      receiver.data(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)); // a Buffer's slice() does not copy
    });
    socket.on("end", () => receiver.ended());
    socket.on("close", () => receiver.closed());
    socket.on("error", () => undefined); // the peer is gone, and "close" follows
  }

  write(bytes: Uint8Array): void {
    // Copy, because the socket retains unsent data.
    if (this.socket.writable) this.socket.write(new Uint8Array(bytes), this.onWritten);
  }

  get bufferedBytes(): number {
    return this.socket.writableLength;
  }

  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  end(): void {
    if (this.socket.writable) this.socket.end();
  }

  destroy(): void {
    this.socket.destroy();
  }

  private readonly onWritten = (): void => {
    if (this.socket.writableLength === 0 && !this.socket.destroyed) this.receiver?.drained();
  };
}
