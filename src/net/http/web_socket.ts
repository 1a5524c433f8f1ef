/** The server's side of a WebSocket (RFC 6455) on a connection whose handshake is done: binary messages, both ways. */
import process from "node:process";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { type RequestHead, tokens } from "./head.ts";
import type { ByteStream } from "./stream.ts";
import type { ServerRequest, ServerWebSocket, WebSocketHandler, WebSocketReceiver } from "./types.ts";

/** What is larger leaves by itself, without a copy. Bytes. */
const gatheredBytesMax = 16 * 1024;

const opcodes = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

/** The headers that accept a handshake; null where the request is none. A version other than 13 is for the caller to refuse. */
export function acceptHandshake({ method, headers }: RequestHead): Readonly<Record<string, string>> | null {
  const key = headers.get("sec-websocket-key") ?? "";
  const isHandshake =
    method === "GET" &&
    tokens(headers.get("upgrade")).includes("websocket") &&
    tokens(headers.get("connection")).includes("upgrade") &&
    /^[A-Za-z0-9+/]{22}==$/.test(key);
  if (!isHandshake) return null;
  const { createHash } = process.getBuiltinModule("node:crypto"); // commands load this file, and take no connections
  const accept = createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
  return { upgrade: "websocket", connection: "Upgrade", "sec-websocket-accept": accept };
}

/** What is known of the frame whose content comes in. */
interface Frame {
  readonly opcode: number;
  readonly isLast: boolean;
  readonly mask: Uint8Array;
  readonly length: number;
}

export class WebSocketStream implements ServerWebSocket {
  private readonly receiver: WebSocketReceiver;
  /** Frames that leave at the end of the turn: one call of the system for each of many small answers costs three times as much. */
  private readonly gathered = new ByteWriter(256);
  /** What came and is not read, in order. */
  private readonly input: Uint8Array[] = [];
  private inputBytes = 0;
  private frame: Frame | null = null;
  /** The parts of a message that comes in several frames. */
  private readonly parts: Uint8Array[] = [];
  private partsBytes = 0;
  private closed = false;
  private released = false;
  /** Whether anything came since the last {@link probe}. */
  private heard = true;

  constructor(
    private readonly stream: ByteStream,
    private readonly handler: WebSocketHandler,
    handshake: ServerRequest,
  ) {
    this.receiver = handler.open(this, handshake);
  }

  data(bytes: Uint8Array): void {
    this.heard = true;
    if (this.closed) return;
    this.input.push(bytes);
    this.inputBytes += bytes.length;
    for (;;) {
      this.frame ??= this.readHeader();
      if (this.frame === null || this.inputBytes < this.frame.length) return;
      const { frame } = this;
      this.frame = null;
      const payload = this.take(frame.length);
      unmask(payload, frame.mask);
      this.onFrame(frame, payload);
    }
  }

  send(data: Uint8Array<ArrayBuffer>): void {
    if (this.closed) return;
    if (data.length > gatheredBytesMax) {
      writeFrameHeader(this.gathered, opcodes.binary, data.length);
      this.flush();
      this.stream.write(data);
      return;
    }
    this.post(opcodes.binary, data);
  }

  get bufferedBytes(): number {
    return this.stream.bufferedBytes + this.gathered.length;
  }

  close(code: number, reason: string): void {
    if (this.closed) return;
    const text = new TextEncoder().encode(reason).subarray(0, 123);
    this.post(opcodes.close, Uint8Array.of(code >> 8, code & 0xff, ...text));
    this.flush();
    this.closed = true;
    this.stream.end();
    this.release();
  }

  /** The connection has ended, or its messages are no longer wanted. */
  release(): void {
    this.closed = true;
    if (this.released) return;
    this.released = true;
    this.receiver.close();
  }

  /** Called now and then: asks a silent peer for a sign; false when it gave none since the last time. */
  probe(): boolean {
    if (!this.heard) return false;
    this.heard = false;
    if (!this.closed) this.post(opcodes.ping, new Uint8Array(0));
    return true;
  }

  private post(opcode: number, payload: Uint8Array): void {
    if (this.gathered.length === 0) queueMicrotask(this.flush);
    writeFrameHeader(this.gathered, opcode, payload.length);
    this.gathered.bytes(payload);
  }

  private readonly flush = (): void => {
    if (this.gathered.length === 0) return;
    this.stream.write(this.gathered.peek());
    this.gathered.reset();
  };

  private onFrame({ opcode, isLast }: Frame, payload: Uint8Array): void {
    switch (opcode) {
      case opcodes.ping:
        this.post(opcodes.pong, payload);
        return;
      case opcodes.pong:
        return;
      case opcodes.close:
        this.close(payload.length >= 2 ? ((payload[0] ?? 0) << 8) | (payload[1] ?? 0) : 1000, "");
        return;
      default:
        if (isLast && this.parts.length === 0) return this.receiver.message(payload);
        this.parts.push(payload);
        this.partsBytes += payload.length;
        if (!isLast) return;
        const message = joined(this.parts, this.partsBytes);
        this.parts.length = this.partsBytes = 0;
        this.receiver.message(message);
    }
  }

  /** Null until all of the header is here, and where it breaks a rule: then the connection is closed. */
  private readHeader(): Frame | null {
    if (this.closed || this.inputBytes < 2) return null;
    const first = this.peek(0);
    const second = this.peek(1);
    const short = second & 0x7f;
    const lengthBytes = short === 126 ? 2 : short === 127 ? 8 : 0;
    const problem = this.headerProblem(first, second, short);
    if (problem !== null) {
      this.close(...problem);
      return null;
    }
    if (this.inputBytes < 2 + lengthBytes + 4) return null;
    const header = this.take(2 + lengthBytes + 4);
    let length = lengthBytes === 0 ? short : 0;
    for (const byte of header.subarray(2, 2 + lengthBytes)) length = length * 256 + byte;
    if (this.partsBytes + length > this.handler.messageBytesMax) {
      this.close(1009, "the message is too big");
      return null;
    }
    return { opcode: first & 0x0f, isLast: (first & 0x80) !== 0, mask: header.slice(-4), length };
  }

  private headerProblem(first: number, second: number, short: number): [number, string] | null {
    const opcode = first & 0x0f;
    const isControl = opcode >= opcodes.close;
    if (opcode === opcodes.text) return [1003, "only binary messages"];
    const isWhole = !isControl || (short < 126 && (first & 0x80) !== 0);
    const isInOrder = isControl || (opcode === opcodes.continuation) === this.parts.length > 0;
    const isKnown = opcode <= opcodes.binary || (isControl && opcode <= opcodes.pong);
    const isRight = (first & 0x70) === 0 && (second & 0x80) !== 0 && isKnown && isWhole && isInOrder;
    return isRight ? null : [1002, "a frame that breaks the protocol"];
  }

  private peek(at: number): number {
    const [head = new Uint8Array(0), next] = this.input;
    return head[at] ?? next?.[at - head.length] ?? 0; // no part is empty
  }

  /** The next `length` bytes, which must be here. The caller owns them; a small message keeps no large buffer alive. */
  private take(length: number): Uint8Array {
    this.inputBytes -= length;
    const [head] = this.input;
    if (length === 0 || head === undefined) return new Uint8Array(0);
    if (head.length > length) {
      this.input[0] = head.subarray(length);
      const view = head.subarray(0, length);
      return length * 2 < head.buffer.byteLength ? new Uint8Array(view) : view;
    }
    if (head.length === length) {
      this.input.shift();
      return length * 2 < head.buffer.byteLength ? new Uint8Array(head) : head;
    }
    const bytes = new Uint8Array(length);
    let filled = 0;
    let used = 0;
    for (const part of this.input) {
      const needed = part.subarray(0, length - filled);
      bytes.set(needed, filled);
      filled += needed.length;
      if (needed.length < part.length) {
        this.input[used] = part.subarray(needed.length);
        break;
      }
      used++;
      if (filled === length) break;
    }
    this.input.splice(0, used);
    return bytes;
  }
}

function joined(parts: readonly Uint8Array[], length: number): Uint8Array {
  const whole = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** The header of a whole frame, which a server does not mask. */
function writeFrameHeader(writer: ByteWriter, opcode: number, length: number): void {
  writer.u8(0x80 | opcode);
  if (length < 126) writer.u8(length);
  else if (length < 65_536) {
    writer.u8(126);
    writer.u16(length);
  } else {
    writer.u8(127);
    writer.u32(Math.floor(length / 2 ** 32));
    writer.u32(length >>> 0);
  }
}

const maskBytes = new Uint8Array(4);
const maskWord = new Uint32Array(maskBytes.buffer);

/** Takes the mask off in place, four bytes at a time. */
export function unmask(bytes: Uint8Array, mask: Uint8Array): void {
  const { length, byteOffset } = bytes;
  let at = 0;
  for (; at < length && ((byteOffset + at) & 3) !== 0; at++) bytes[at] = (bytes[at] ?? 0) ^ (mask[at & 3] ?? 0);
  for (let i = 0; i < 4; i++) maskBytes[i] = mask[(at + i) & 3] ?? 0;
  const [word = 0] = maskWord;
  const words = new Uint32Array(bytes.buffer, byteOffset + at, (length - at) >> 2);
  for (let i = 0; i < words.length; i++) words[i] = (words[i] ?? 0) ^ word;
  for (at += words.length * 4; at < length; at++) bytes[at] = (bytes[at] ?? 0) ^ (mask[at & 3] ?? 0);
}
