/** A gRPC client on one connection, for imports from other servers and for tests. */
import { connect as connectPlain, isIP, type Socket } from "node:net";
import { connect as connectTls, type ConnectionOptions } from "node:tls";
import { ByteWriter } from "../../lib/byte_writer.ts";
import {
  errorCodes,
  type Frame,
  frameBytesMax,
  frameFlags,
  FrameReader,
  frameTypes,
  preface,
  settingIds,
  u31At,
  windowBytesDefault,
  writeFrameHeader,
} from "./frames.ts";
import { HpackDecoder } from "./hpack_decoder.ts";
import { encodeHeaders } from "./hpack_encoder.ts";
import { MessageReader } from "./message_reader.ts";
import type { HeaderField } from "./static_table.ts";
import { grpcCodes } from "./status.ts";

export interface GrpcClientOptions {
  readonly host: string;
  readonly port: number;
  /** The options for a server that uses TLS. */
  readonly tls?: ConnectionOptions;
  /** Headers of every call. */
  readonly metadata?: Readonly<Record<string, string>>;
}

/** The status of a failed call. If the connection has failed, `cause` is the error of the socket. */
export class GrpcError extends Error {
  override readonly name = "GrpcError";
  constructor(
    readonly code: number,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** Receives the messages and the status of a call. */
export interface CallListener {
  /** The listener owns the message. */
  message(bytes: Uint8Array): void;
  /** Called once, with null if the call succeeded. */
  ended(error: GrpcError | null): void;
}

export interface OpenCall {
  send(message: Uint8Array): void;
  /** Ends the request stream. Responses can still arrive. */
  end(): void;
  cancel(): void;
}

/** The receive window. Bytes. */
const windowBytes = 8 * 1024 * 1024;
/** How long a connection may be idle before TCP keep-alive probes start. Milliseconds. */
const keepAliveMs = 10_000;
const headerListBytes = 1024 * 1024;
const messageBytesMax = 0x7fff_ffff;

interface Call {
  readonly listener: CallListener;
  readonly reader: MessageReader;
  /** The send window of this call. Bytes. */
  windowBytes: number;
  receivedBytes: number;
  /** Data that waits for the send window. Null marks the end of the stream. */
  readonly queue: (Uint8Array | null)[];
}

export class GrpcClient {
  private readonly frames = new FrameReader();
  private readonly headers = new HpackDecoder({ tableBytes: 4096, listBytesMax: headerListBytes });
  private readonly output = new ByteWriter();
  private readonly calls = new Map<number, Call>();
  private block: { readonly flags: number; readonly parts: Uint8Array[] } | null = null;
  private nextStream = 1;
  private windowBytes = windowBytesDefault;
  private serverWindowBytes = windowBytesDefault;
  private receivedBytes = 0;
  private failure: GrpcError | null = null;

  /** `socket` must be connected. */
  constructor(
    private readonly socket: Socket,
    private readonly options: GrpcClientOptions,
  ) {
    socket.setKeepAlive(true, keepAliveMs); // a call that only receives would not notice a dead server
    socket.on("data", (bytes: Uint8Array) => this.take(bytes));
    socket.on("error", (error) => this.fail(error.message, error));
    socket.on("close", () => this.fail("the connection was closed"));
    this.output.latin1(preface);
    const settings = new ByteWriter(12);
    settings.u16(settingIds.enablePush);
    settings.u32(0);
    settings.u16(settingIds.windowBytes);
    settings.u32(windowBytes);
    this.write(frameTypes.settings, 0, 0, settings.peek());
    this.sendWindowUpdate(0, windowBytes - windowBytesDefault);
  }

  /** Rejects with a {@link GrpcError} if the connection fails. */
  static connect(options: GrpcClientOptions): Promise<GrpcClient> {
    const { host, port, tls } = options;
    return new Promise((resolve, reject) => {
      const ready = (): void => {
        socket.off("error", failed);
        resolve(new GrpcClient(socket, options));
      };
      const failed = (cause: Error): void => reject(new GrpcError(grpcCodes.unavailable, cause.message, { cause }));
      const socket: Socket =
        tls === undefined
          ? connectPlain({ host, port, noDelay: true }, ready)
          : connectTls(
              { ...(isIP(host) === 0 && { servername: host }), ...tls, host, port, ALPNProtocols: ["h2"] },
              ready,
            );
      socket.once("error", failed);
    });
  }

  /** Sends one message and returns the single response. Rejects with a {@link GrpcError}. */
  call(path: string, message: Uint8Array): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      let response: Uint8Array | null = null;
      const call = this.open(path, {
        message: (bytes) => (response = bytes),
        ended: (error) => {
          if (error === null && response !== null) resolve(response);
          else reject(error ?? new GrpcError(grpcCodes.internal, "the server sent no response"));
        },
      });
      call.send(message);
      call.end();
    });
  }

  open(path: string, listener: CallListener): OpenCall {
    const id = this.nextStream;
    this.nextStream += 2;
    const reader = new MessageReader(messageBytesMax);
    const call: Call = { listener, reader, windowBytes: this.serverWindowBytes, receivedBytes: 0, queue: [] };
    if (this.failure !== null) queueMicrotask(() => listener.ended(this.failure));
    else {
      this.calls.set(id, call);
      this.write(frameTypes.headers, frameFlags.endHeaders, id, encodeHeaders(this.headersFor(path)));
    }
    return {
      send: (message) => {
        const framed = new ByteWriter(message.length + 5);
        framed.u8(0);
        framed.u32(message.length);
        framed.bytes(message);
        call.queue.push(framed.take());
        this.pump(id, call);
      },
      end: () => {
        call.queue.push(null);
        this.pump(id, call);
      },
      cancel: () => {
        if (!this.calls.delete(id)) return;
        this.write(frameTypes.reset, 0, id, Uint8Array.of(0, 0, 0, errorCodes.cancel));
      },
    };
  }

  close(): void {
    this.socket.destroy();
  }

  private headersFor(path: string): readonly HeaderField[] {
    const { host, port, tls, metadata = {} } = this.options;
    return Object.entries({
      ":method": "POST",
      ":scheme": tls === undefined ? "http" : "https",
      ":path": path,
      ":authority": `${host}:${port}`,
      "content-type": "application/grpc",
      te: "trailers",
      ...metadata,
    }).map(([name, value]) => ({ name, value }));
  }

  /** Sends as much queued data as flow control allows. */
  private pump(id: number, call: Call): void {
    const { queue } = call;
    for (let first = queue[0]; first !== undefined && this.calls.has(id); first = queue[0]) {
      if (first === null) {
        queue.shift();
        this.write(frameTypes.data, frameFlags.endStream, id, new Uint8Array(0));
        continue;
      }
      const length = Math.min(first.length, frameBytesMax, call.windowBytes, this.windowBytes);
      if (length <= 0) return;
      this.write(frameTypes.data, 0, id, first.subarray(0, length));
      call.windowBytes -= length;
      this.windowBytes -= length;
      if (length === first.length) queue.shift();
      else queue[0] = first.subarray(length);
    }
  }

  private take(bytes: Uint8Array): void {
    this.frames.push(bytes);
    for (let frame = this.frames.next(); frame !== null; frame = this.frames.next()) this.onFrame(frame);
  }

  private onFrame(frame: Frame): void {
    const { type, flags, stream, payload } = frame;
    switch (type) {
      case frameTypes.data:
        return this.onData(frame);
      case frameTypes.headers:
      case frameTypes.continuation:
        if (type === frameTypes.headers) this.block = { flags, parts: [] };
        this.block?.parts.push(payload);
        if ((flags & frameFlags.endHeaders) !== 0) this.onHeaders(stream);
        return;
      case frameTypes.reset:
        return this.end(
          stream,
          new GrpcError(grpcCodes.unavailable, `the server reset the call (${u31At(payload, 0)})`),
        );
      case frameTypes.settings:
        if ((flags & frameFlags.ack) !== 0) return;
        this.onSettings(payload);
        return this.write(frameTypes.settings, frameFlags.ack, 0, new Uint8Array(0));
      case frameTypes.ping:
        if ((flags & frameFlags.ack) === 0) this.write(frameTypes.ping, frameFlags.ack, 0, payload);
        return;
      case frameTypes.windowUpdate: {
        const call = this.calls.get(stream);
        if (stream === 0) this.windowBytes += u31At(payload, 0);
        else if (call !== undefined) call.windowBytes += u31At(payload, 0);
        for (const [id, open] of this.calls) this.pump(id, open);
        return;
      }
      default: // what else a server says changes nothing for calls that are open
    }
  }

  private onData({ stream, flags, payload }: Frame): void {
    this.receivedBytes += payload.length;
    if (this.receivedBytes * 2 > windowBytes) {
      this.sendWindowUpdate(0, this.receivedBytes);
      this.receivedBytes = 0;
    }
    const call = this.calls.get(stream);
    if (call === undefined) return;
    call.receivedBytes += payload.length;
    if (call.receivedBytes * 2 > windowBytes) {
      this.sendWindowUpdate(stream, call.receivedBytes);
      call.receivedBytes = 0;
    }
    const { reader, listener } = call;
    reader.push(payload);
    while (reader.error === null && reader.hasMessage) listener.message(reader.take());
    const { error } = reader;
    if (error !== null) return this.end(stream, new GrpcError(error.code, error.message));
    if ((flags & frameFlags.endStream) !== 0)
      this.end(stream, new GrpcError(grpcCodes.internal, "the call ended without a status"));
  }

  private onHeaders(stream: number): void {
    const { flags, parts } = this.block ?? { flags: 0, parts: [] };
    this.block = null;
    const fields = this.headers.decode(Buffer.concat(parts));
    const status = fields.find(({ name }) => name === "grpc-status")?.value;
    if ((flags & frameFlags.endStream) === 0) return;
    const http = fields.find(({ name }) => name === ":status")?.value ?? "";
    const message = fields.find(({ name }) => name === "grpc-message")?.value ?? "";
    if (status === "0") this.end(stream, null);
    else if (status === undefined)
      this.end(stream, new GrpcError(grpcCodes.unknown, `the server returned HTTP ${http}`));
    else this.end(stream, new GrpcError(Number(status), decodeURIComponent(message)));
  }

  private onSettings(payload: Uint8Array): void {
    for (let at = 0; at + 6 <= payload.length; at += 6) {
      if (((payload[at] ?? 0) << 8) + (payload[at + 1] ?? 0) !== settingIds.windowBytes) continue;
      const bytes = u31At(payload, at + 2);
      for (const call of this.calls.values()) call.windowBytes += bytes - this.serverWindowBytes;
      this.serverWindowBytes = bytes;
    }
  }

  private end(stream: number, error: GrpcError | null): void {
    const call = this.calls.get(stream);
    this.calls.delete(stream);
    call?.listener.ended(error);
  }

  private fail(reason: string, cause?: Error): void {
    this.failure ??= new GrpcError(grpcCodes.unavailable, reason, { cause });
    for (const id of [...this.calls.keys()]) this.end(id, this.failure);
  }

  private sendWindowUpdate(stream: number, bytes: number): void {
    const payload = new ByteWriter(4);
    payload.u32(bytes);
    this.write(frameTypes.windowUpdate, 0, stream, payload.peek());
  }

  private write(type: number, flags: number, stream: number, payload: Uint8Array): void {
    writeFrameHeader(this.output, { type, flags, stream, length: payload.length });
    this.output.bytes(payload);
    this.socket.write(this.output.copied());
    this.output.reset();
  }
}
