/** A TLS listener that replaces a plain listener, for the HTTP server or any other protocol. */
import type { Socket } from "node:net";
import type { ClientConnection } from "../http/client_connection.ts";
import { listenForSockets } from "../http/node_listener.ts";
import type { ByteStream, Listen, StreamReceiver } from "../http/stream.ts";
import { TlsTerminator, type TlsServerOptions } from "./terminator.ts";

/** Listens like {@link Runtime.listen}, but binds the port asynchronously; see `bound` in the result. */
export function listenWithTls(options: TlsServerOptions): Listen {
  const terminator = new TlsTerminator(options);
  return (address, accept) =>
    listenForSockets(address, (raw) => {
      const stream = new SocketStream(raw);
      stream.receiver = accept(stream);
      terminator.unwrap(raw, (socket, client) => stream.open(socket, client));
    });
}

/** An accepted connection. Writes are buffered until the handshake is complete. */
class SocketStream implements ByteStream {
  client: ClientConnection;
  receiver: StreamReceiver | null = null;
  /** Null until the client's protocol is known. */
  private socket: Socket | null = null;
  private readonly pendingWrites: Uint8Array[] = [];
  private isPaused = false;
  private isEnding = false;
  private isClosed = false;

  constructor(private readonly raw: Socket) {
    const address = raw.remoteAddress ?? "";
    this.client = { address, isEncrypted: false, certificate: null, certificateError: null };
    this.listenForEnd(raw);
  }

  open(socket: Socket, client: ClientConnection): void {
    this.client = client;
    this.socket = socket;
    if (socket !== this.raw) this.listenForEnd(socket);
    socket.on("data", (chunk: Buffer) => {
      this.receiver?.data(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)); // a Buffer is sliced without a copy
    });
    socket.on("drain", () => this.receiver?.drained());
    socket.on("end", () => this.receiver?.ended());
    for (const bytes of this.pendingWrites.splice(0)) socket.write(bytes);
    if (this.isEnding) socket.end();
    if (!socket.writableNeedDrain) this.receiver?.drained();
    if (!this.isPaused) socket.resume();
  }

  get bufferedBytes(): number {
    return this.socket?.writableLength ?? this.pendingWrites.reduce((sum, { length }) => sum + length, 0);
  }

  write(bytes: Uint8Array): void {
    if (this.isEnding || this.isClosed) return;
    const copy = new Uint8Array(bytes); // a socket retains the bytes that it cannot send at once
    if (this.socket === null) this.pendingWrites.push(copy);
    else this.socket.write(copy);
  }

  pause(): void {
    this.isPaused = true;
    this.socket?.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.socket?.resume();
  }

  end(): void {
    this.isEnding = true;
    this.socket?.end();
  }

  destroy(): void {
    this.socket?.destroy();
    this.raw.destroy();
  }

  private listenForEnd(socket: Socket): void {
    socket.on("error", () => undefined); // "close" follows
    socket.on("close", () => {
      if (this.isClosed) return;
      this.isClosed = true;
      this.receiver?.closed();
    });
  }
}
