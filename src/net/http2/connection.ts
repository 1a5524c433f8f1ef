/** One connection of an HTTP/2 server (RFC 9113): requests in any number at a time, with flow control both ways. */
import type { ByteStream, StreamReceiver } from "../http/stream.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { CorruptError } from "../../lib/errors.ts";
import {
  errorCodes,
  type Frame,
  frameFlags,
  FrameReader,
  frameTypes,
  Http2Error,
  preface,
  settingIds,
  u31At,
  windowBytesDefault,
  windowBytesMax,
  writeFrameHeader,
} from "./frames.ts";
import { HpackDecoder } from "./hpack_decoder.ts";
import { Http2Stream, type StreamPort } from "./stream.ts";
import type { Http2Handler } from "./types.ts";

export interface Http2Limits {
  /** Requests that a connection may have at a time, those included that were cancelled and still run. */
  readonly streamsMax: number;
  /** What a client may send on one stream before it is read. At least a message. Bytes. */
  readonly streamWindowBytes: number;
  /** The same on all streams of a connection together. Bytes. */
  readonly connectionWindowBytes: number;
  /** The headers of a request. Bytes. */
  readonly headerBytesMax: number;
  /** What may wait for the network before no more data is added. Bytes. */
  readonly unsentBytesMax: number;
  /** What may wait of answers to the connection itself, such as those to pings, before the client is cut off. Bytes. */
  readonly controlBytesMax: number;
}

const headerTableBytes = 4096;
/** A header block in more frames than this is no request. */
const continuationsMax = 32;
/** What leaves before the end of the turn, so that it is not gathered without end. Bytes. */
const gatheredBytesMax = 128 * 1024;
/** How long a client that broke the protocol may take to close its side. Milliseconds. */
const lingerMs = 1000;
/** How long the answer to a ping waits for another that it can leave with. Milliseconds. */
const pongDelayMs = 25;

export class Http2Connection implements StreamReceiver, StreamPort {
  windowBytes = windowBytesDefault;
  readonly output = new ByteWriter(512);
  private readonly frames = new FrameReader();
  private readonly headers: HpackDecoder;
  private readonly streams = new Map<number, Http2Stream>();
  /** Streams with data that has no room. The one that waits for longest comes first. */
  private readonly waiting = new Set<Http2Stream>();
  /** Cancelled requests that still run. */
  private abandoned = 0;
  private state: "preface" | "open" | "leaving" | "closed" = "preface";
  /** The header block that is coming in, in parts. */
  private block: {
    readonly stream: number;
    readonly flags: number;
    readonly parts: Uint8Array[];
    bytes: number;
  } | null = null;
  private lastStream = 0;
  private receivedBytes = 0;
  private peerWindowBytes = windowBytesDefault;
  /** Whether what was written leaves at the end of this turn, and whether it does so by a timer. */
  private flushes = false;
  private flushesLater = false;
  private heard = true;

  constructor(
    private readonly socket: ByteStream,
    private readonly handler: Http2Handler,
    private readonly limits: Http2Limits,
    private readonly onClosed: (connection: Http2Connection) => void,
  ) {
    this.headers = new HpackDecoder({
      tableBytes: headerTableBytes,
      listBytesMax: limits.headerBytesMax,
      unread: "grpc-timeout",
    });
  }

  /** Whether no request is running. */
  get isIdle(): boolean {
    return this.streams.size + this.abandoned === 0;
  }

  get client(): ByteStream["client"] {
    return this.socket.client;
  }

  get isFull(): boolean {
    return this.socket.bufferedBytes > this.limits.unsentBytesMax;
  }

  data(bytes: Uint8Array): void {
    if (this.state === "closed") return;
    this.heard = true;
    this.frames.push(bytes);
    try {
      if (this.state === "preface" && !this.greet()) return;
      for (let frame = this.frames.next(); frame !== null && this.isOpen(); frame = this.frames.next())
        this.take(frame);
    } catch (error) {
      if (error instanceof Http2Error) this.fail(error.code);
      else if (error instanceof CorruptError) this.fail(errorCodes.compression);
      else throw error;
    }
  }

  drained(): void {
    this.pumpAll();
  }

  /** A client of HTTP/2 that closes its side has gone: none reads on after that. */
  ended(): void {
    this.socket.end();
    this.closed();
  }

  closed(): void {
    if (this.state === "closed") return;
    this.state = "closed";
    for (const stream of [...this.streams.values()]) stream.abandon();
    this.streams.clear();
    this.waiting.clear();
    this.onClosed(this);
  }

  /** Takes no more requests, and ends once all are answered. */
  leave(): void {
    if (this.state !== "open") return;
    this.state = "leaving";
    this.goAway(errorCodes.none);
    this.maybeEnd();
  }

  destroy(): void {
    this.socket.destroy();
  }

  /** Called now and then: asks a silent client for a sign; false when it gave none since the last time. */
  probe(): boolean {
    if (!this.heard) return false;
    this.heard = false;
    if (this.state !== "preface")
      this.control({ type: frameTypes.ping, flags: 0, stream: 0, payload: new Uint8Array(8) });
    return true;
  }

  written(): void {
    if (this.output.length > gatheredBytesMax) return this.flush();
    if (this.flushes || this.output.length === 0) return;
    this.flushes = true;
    queueMicrotask(this.flush);
  }

  blocked(stream: Http2Stream): void {
    this.waiting.add(stream);
  }

  finished(stream: Http2Stream): void {
    this.waiting.delete(stream);
    if (stream.isAbandoned && !this.streams.has(stream.id)) this.abandoned = Math.max(0, this.abandoned - 1);
    else if (!stream.hasRequest && !stream.isAbandoned) this.sendReset(stream.id, errorCodes.none); // nobody reads the rest
    this.streams.delete(stream.id);
    this.maybeEnd();
  }

  private isOpen(): boolean {
    return this.state === "open" || this.state === "leaving";
  }

  private readonly flush = (): void => {
    this.flushes = false;
    if (this.output.length === 0) return;
    this.socket.write(this.output.peek());
    this.output.reset();
  };

  private maybeEnd(): void {
    if (this.state !== "leaving" || !this.isIdle) return;
    this.flush();
    this.socket.end();
  }

  /** Answers the preface of the client with our settings. Returns whether it was all there. */
  private greet(): boolean {
    const isPreface = this.frames.expect(preface);
    if (isPreface === null) return false;
    if (!isPreface) throw new Http2Error(errorCodes.protocol, "no HTTP/2");
    this.state = "open";
    const { streamsMax, streamWindowBytes, connectionWindowBytes, headerBytesMax } = this.limits;
    const settings = new ByteWriter(24);
    for (const [id, value] of [
      [settingIds.streamsMax, streamsMax],
      [settingIds.windowBytes, streamWindowBytes],
      [settingIds.headerListBytes, headerBytesMax],
    ] as const) {
      settings.u16(id);
      settings.u32(value);
    }
    this.control({ type: frameTypes.settings, flags: 0, stream: 0, payload: settings.peek() });
    this.grant(0, connectionWindowBytes - windowBytesDefault);
    return true;
  }

  private take(frame: Frame): void {
    const { type, stream, payload } = frame;
    if (this.block !== null && (type !== frameTypes.continuation || stream !== this.block.stream))
      throw new Http2Error(errorCodes.protocol, "a header block that another frame interrupts");
    switch (type) {
      case frameTypes.data:
        return this.onData(frame);
      case frameTypes.headers:
        return this.onHeaders(frame);
      case frameTypes.continuation:
        return this.onContinuation(frame);
      case frameTypes.reset:
        if (payload.length !== 4) throw new Http2Error(errorCodes.frameSize, "a reset of another length");
        return this.onReset(stream);
      case frameTypes.settings:
        return this.onSettings(frame);
      case frameTypes.ping:
        if (payload.length !== 8) throw new Http2Error(errorCodes.frameSize, "a ping of another length");
        if (stream !== 0) throw new Http2Error(errorCodes.protocol, "a ping on a stream");
        if ((frame.flags & frameFlags.ack) === 0) this.pong(payload);
        return;
      case frameTypes.windowUpdate:
        return this.onWindow(frame);
      case frameTypes.push:
        throw new Http2Error(errorCodes.protocol, "a client that pushes");
      default: // a priority, a farewell, or something newer: nothing follows from it
    }
  }

  /**
   * Answers a ping. Clients in Go send one with the first data of every moment, to measure how much the way holds. While requests run, its answer
   * leaves with theirs, which saves both sides a packet.
   */
  private pong(payload: Uint8Array): void {
    const { ping: type } = frameTypes;
    if (this.streams.size === 0) return this.control({ type, flags: frameFlags.ack, stream: 0, payload });
    writeFrameHeader(this.output, { type, flags: frameFlags.ack, stream: 0, length: payload.length });
    this.output.bytes(payload);
    if (this.output.length > gatheredBytesMax) return this.written();
    if (this.flushesLater) return;
    this.flushesLater = true;
    setTimeout(() => {
      this.flushesLater = false;
      this.flush();
    }, pongDelayMs).unref();
  }

  private onHeaders({ stream, flags, payload }: Frame): void {
    let block = unpadded(payload, flags);
    if ((flags & frameFlags.priority) !== 0) {
      if (block.length < 5) throw new Http2Error(errorCodes.frameSize, "headers that are cut off");
      block = block.subarray(5);
    }
    if (stream % 2 === 0) throw new Http2Error(errorCodes.protocol, "a request on a stream of the server");
    if ((flags & frameFlags.endHeaders) !== 0) return this.onBlock(stream, flags, block);
    this.block = { stream, flags, parts: [block], bytes: block.length };
  }

  private onContinuation({ stream, flags, payload }: Frame): void {
    const { block } = this;
    if (block === null) throw new Http2Error(errorCodes.protocol, "a header block that never began");
    block.parts.push(payload);
    block.bytes += payload.length;
    if (block.bytes > this.limits.headerBytesMax || block.parts.length > continuationsMax)
      throw new Http2Error(errorCodes.calm, "a header block that is too long");
    if ((flags & frameFlags.endHeaders) === 0) return;
    this.block = null;
    this.onBlock(stream, block.flags, Buffer.concat(block.parts));
  }

  private onBlock(id: number, flags: number, block: Uint8Array): void {
    const fields = this.headers.decode(block);
    const isLast = (flags & frameFlags.endStream) !== 0;
    if (id <= this.lastStream) {
      // Trailers, or the headers of a request that we have refused or answered already.
      const stream = this.streams.get(id);
      if (stream === undefined || stream.hasRequest) return;
      if (!isLast) throw new Http2Error(errorCodes.protocol, "headers in the middle of a request");
      stream.hasRequest = true;
      stream.receiver?.data(new Uint8Array(0), true);
      return;
    }
    this.lastStream = id;
    if (this.state !== "open" || this.streams.size + this.abandoned >= this.limits.streamsMax)
      return this.sendReset(id, errorCodes.refused);
    const stream = new Http2Stream(id, this, this.peerWindowBytes);
    this.streams.set(id, stream);
    stream.hasRequest = isLast;
    stream.receiver = this.handler.request(stream, fields);
    if (isLast && !stream.isFinished) stream.receiver.data(new Uint8Array(0), true);
  }

  private onData({ stream: id, flags, payload }: Frame): void {
    if (id === 0 || id > this.lastStream) throw new Http2Error(errorCodes.protocol, "data without a request");
    this.receivedBytes += payload.length;
    if (this.receivedBytes > this.limits.connectionWindowBytes)
      throw new Http2Error(errorCodes.flowControl, "more data than was allowed");
    if (this.receivedBytes * 2 > this.limits.connectionWindowBytes) {
      this.grant(0, this.receivedBytes);
      this.receivedBytes = 0;
    }
    const data = unpadded(payload, flags);
    const stream = this.streams.get(id);
    if (stream === undefined || stream.hasRequest) return; // we have ended it, and the client does not know yet
    const isLast = (flags & frameFlags.endStream) !== 0;
    stream.hasRequest = isLast;
    stream.receivedBytes += payload.length;
    if (stream.receivedBytes > this.limits.streamWindowBytes)
      throw new Http2Error(errorCodes.flowControl, "more data than was allowed");
    if (!isLast && stream.receivedBytes * 2 > this.limits.streamWindowBytes) {
      this.grant(id, stream.receivedBytes);
      stream.receivedBytes = 0;
    }
    stream.receiver?.data(data, isLast);
  }

  private onReset(id: number): void {
    if (id === 0 || id > this.lastStream) throw new Http2Error(errorCodes.protocol, "a reset of no request");
    const stream = this.streams.get(id);
    if (stream === undefined) return;
    this.streams.delete(id);
    this.waiting.delete(stream);
    this.abandoned++; // until its work ends, which may be at once
    stream.abandon();
    this.maybeEnd();
  }

  private onSettings({ stream, flags, payload }: Frame): void {
    if (stream !== 0) throw new Http2Error(errorCodes.protocol, "settings of a stream");
    if ((flags & frameFlags.ack) !== 0) return;
    if (payload.length % 6 !== 0) throw new Http2Error(errorCodes.frameSize, "settings of another length");
    for (let at = 0; at < payload.length; at += 6) {
      const id = ((payload[at] ?? 0) << 8) | (payload[at + 1] ?? 0);
      const isHuge = (payload[at + 2] ?? 0) >= 0x80;
      if (id !== settingIds.windowBytes) continue; // we use no table, push nothing, and send the shortest frames
      if (isHuge) throw new Http2Error(errorCodes.flowControl, "a window that is too large");
      const windowBytes = u31At(payload, at + 2);
      for (const open of this.streams.values()) open.windowBytes += windowBytes - this.peerWindowBytes;
      this.peerWindowBytes = windowBytes;
    }
    this.control({ type: frameTypes.settings, flags: frameFlags.ack, stream: 0, payload: new Uint8Array(0) });
    this.pumpAll();
  }

  private onWindow({ stream: id, payload }: Frame): void {
    if (payload.length !== 4) throw new Http2Error(errorCodes.frameSize, "a window of another length");
    const bytes = u31At(payload, 0);
    if (id > this.lastStream) throw new Http2Error(errorCodes.protocol, "a window of no request");
    const target = id === 0 ? this : this.streams.get(id);
    if (target === undefined) return;
    target.windowBytes += bytes;
    if (bytes === 0 || target.windowBytes > windowBytesMax)
      throw new Http2Error(errorCodes.flowControl, "a window of no possible size");
    if (target instanceof Http2Stream) {
      if (this.waiting.delete(target)) target.pump();
    } else this.pumpAll();
  }

  /** Goes on with the streams that had no room. One that still has none comes after the others then. */
  private pumpAll(): void {
    for (const stream of [...this.waiting]) {
      if (this.windowBytes <= 0 || this.isFull) return;
      this.waiting.delete(stream);
      stream.pump();
    }
  }

  /** Lets the client send more. */
  private grant(stream: number, bytes: number): void {
    const payload = new Uint8Array(4);
    new DataView(payload.buffer).setUint32(0, bytes);
    this.control({ type: frameTypes.windowUpdate, flags: 0, stream, payload });
  }

  private sendReset(stream: number, code: number): void {
    this.control({ type: frameTypes.reset, flags: 0, stream, payload: Uint8Array.of(0, 0, 0, code) });
  }

  private goAway(code: number): void {
    const payload = new Uint8Array(8);
    const view = new DataView(payload.buffer);
    view.setUint32(0, this.lastStream);
    view.setUint32(4, code);
    this.control({ type: frameTypes.goAway, flags: 0, stream: 0, payload });
  }

  private control({ type, flags, stream, payload }: Frame): void {
    writeFrameHeader(this.output, { type, flags, stream, length: payload.length });
    this.output.bytes(payload);
    this.written();
    if (this.socket.bufferedBytes > this.limits.controlBytesMax) this.socket.destroy(); // it asks, and never reads
  }

  /** Says why, and listens no more; the client has a moment to read that. */
  private fail(code: number): void {
    this.goAway(code);
    this.flush();
    this.socket.end();
    this.closed();
    setTimeout(() => {
      this.socket.destroy();
    }, lingerMs).unref();
  }
}

function unpadded(payload: Uint8Array, flags: number): Uint8Array {
  if ((flags & frameFlags.padded) === 0) return payload;
  const padding = payload[0] ?? 0;
  if (padding >= payload.length) throw new Http2Error(errorCodes.protocol, "padding that is longer than its frame");
  return payload.subarray(1, payload.length - padding);
}
