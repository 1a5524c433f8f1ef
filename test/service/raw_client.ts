/** Clients that break rules: raw bytes on the port, and a WebSocket that sends and never reads. */
import { connect } from "node:net";
import { handshake, webSocketFrame } from "../net/http/wire_bytes.ts";

export interface RawRequest {
  /** The client sends no more after the bytes, as one does that ends in the middle. */
  readonly ends?: boolean;
  /** What is waited for on a connection that the server keeps open. */
  readonly until?: string;
}

/** Sends `bytes` and returns what came back when the server closed the connection, or had sent all of `until`. */
export function sendRaw(port: number, bytes: Uint8Array, { ends = false, until }: RawRequest = {}): Promise<string> {
  return new Promise((resolve) => {
    let received = "";
    const socket = connect(port, "127.0.0.1", () => {
      if (ends) socket.end(bytes);
      else socket.write(bytes);
    });
    socket.on("data", (data) => {
      received += data.toString("latin1");
      if (until !== undefined && received.includes(until)) socket.destroy();
    });
    socket.on("error", () => undefined); // a reset is an answer too
    socket.on("close", () => {
      resolve(received);
    });
  });
}

/** A WebSocket to /rpc that reads its handshake and then nothing more. */
export async function deafSocket(
  port: number,
): Promise<{ send(message: Uint8Array): void; read(bytes: number): Promise<void>; destroy(): void }> {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined); // being dropped is what it is for
  socket.write(handshake());
  await new Promise((resolve) => socket.once("data", resolve));
  socket.pause();
  return {
    send: (message) => void socket.write(webSocketFrame(0x82, message)),
    read: (bytes) =>
      new Promise((resolve) => {
        let left = bytes;
        socket.on("data", (chunk: Uint8Array) => (left -= chunk.length) <= 0 && resolve()).resume();
      }),
    destroy: () => void socket.destroy(),
  };
}
