/** Encoders for raw HTTP/1.1, WebSocket, HTTP/2 and protobuf bytes. They share no code with the server. */
import { connect, type Socket } from "node:net";

export type Part = string | Uint8Array | readonly number[];

/** Strings are Latin-1. */
export function concat(...parts: readonly Part[]): Buffer {
  return Buffer.concat(
    parts.map((part) => (typeof part === "string" ? Buffer.from(part, "latin1") : Buffer.from(part))),
  );
}

export function bigEndian(value: number, length: number): Buffer {
  return Buffer.from(value.toString(16).padStart(2 * length, "0"), "hex");
}

export function httpRequest(line: string, body: Part = ""): Buffer {
  return concat(`${line} HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${body.length}\r\n\r\n`, body);
}

export function handshake(headers = ""): string {
  const key = "sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";
  return `GET /rpc HTTP/1.1\r\nupgrade: websocket\r\nconnection: upgrade\r\n${key}${headers}\r\n`;
}

/** `first` holds the FIN bit and the opcode. */
export function webSocketFrame(first: number, payload: Part): Buffer {
  const { length } = payload;
  const size =
    length < 126 ? [0x80 | length] : length < 65_536 ? [254, ...bigEndian(length, 2)] : [255, ...bigEndian(length, 8)];
  return concat(
    [first],
    size,
    [1, 2, 3, 4],
    concat(payload).map((byte, at) => byte ^ ((at % 4) + 1)),
  );
}

export function http2Frame([type, flags, stream]: readonly [number, number, number], payload: Part = ""): Buffer {
  return concat(bigEndian(payload.length, 3), [type, flags], bigEndian(stream, 4), payload);
}

export const http2Preface = concat("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", http2Frame([4, 0, 0]));

/** An HPACK block with indexed, literal and Huffman-coded fields. */
export function postHeaders(path: string, contentType: string): Buffer {
  const localhost = [0x41, 0x86, 0xa0, 0xe4, 0x1d, 0x13, 0x9d, 0x09];
  return concat([0x83, 0x86], localhost, [0x44, path.length], path, [0x5f, contentType.length], contentType);
}

export function grpcMessage(message: Part): Buffer {
  return concat([0], bigEndian(message.length, 4), message);
}

/** A whole connection with one call. */
export function grpcCall(method: string, message: Part): Buffer {
  const body = grpcMessage(message);
  const frames = [http2Frame([1, 4, 1], postHeaders(`/etcdserverpb.${method}`, "application/grpc"))];
  for (let at = 0; at < body.length; at += 16_384) frames.push(http2Frame([0, 0, 1], body.subarray(at, at + 16_384)));
  return concat(http2Preface, ...frames, http2Frame([0, 1, 1]));
}

/** A protobuf message, given by field number. */
export function protobuf(fields: Readonly<Record<number, Part | number>>): Buffer {
  const parts = Object.entries(fields).flatMap(([name, value]) => {
    const tag = Number(name) * 8;
    return typeof value === "number" ? [varint(tag), varint(value)] : [varint(tag + 2), varint(value.length), value];
  });
  return concat(...parts);
}

function varint(value: number): readonly number[] {
  return value < 128 ? [value] : [(value % 128) | 128, ...varint(Math.floor(value / 128))];
}

/** A loopback connection that records what it receives, as Latin-1. */
export class RawClient {
  readonly socket: Socket;
  received = "";
  isClosed = false;
  private wake: () => void = () => undefined;

  constructor(port: number) {
    this.socket = connect({ host: "127.0.0.1", port, noDelay: true });
    this.socket.on("error", () => undefined); // "close" follows
    this.socket.on("data", (data) => {
      this.received += data.toString("latin1");
      this.wake();
    });
    this.socket.on("close", () => {
      this.isClosed = true;
      this.wake();
    });
  }

  send(bytes: Part): Promise<this> {
    return new Promise((resolve) => {
      this.socket.once("close", () => resolve(this));
      this.socket.write(concat(bytes), () => resolve(this));
    });
  }

  /** Everything received, once it contains `text` or the connection has closed. */
  async read(text?: string): Promise<string> {
    while (!this.isClosed && (text === undefined || !this.received.includes(text)))
      await new Promise<void>((resolve) => (this.wake = resolve));
    return this.received;
  }
}
