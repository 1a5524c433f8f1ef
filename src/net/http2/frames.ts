/** The frames of HTTP/2 (RFC 9113, section 4): their numbers, and how they are cut out of what a connection brings. */
import type { ByteWriter } from "../../lib/byte_writer.ts";

export const frameTypes = {
  data: 0,
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  push: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const frameFlags = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;

export const errorCodes = {
  none: 0,
  protocol: 1,
  internal: 2,
  flowControl: 3,
  streamClosed: 5,
  frameSize: 6,
  refused: 7,
  cancel: 8,
  compression: 9,
  calm: 11,
} as const;

export const settingIds = {
  headerTableBytes: 1,
  enablePush: 2,
  streamsMax: 3,
  windowBytes: 4,
  frameBytes: 5,
  headerListBytes: 6,
} as const;

/** What a client says first. */
export const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

export const frameHeaderBytes = 9;
/** The longest frame that a peer may send unless it was told otherwise, and the longest that we take. Bytes. */
export const frameBytesMax = 16_384;
export const windowBytesMax = 0x7fff_ffff;
/** The windows of a connection, and of a stream, before anything was said about them. Bytes. */
export const windowBytesDefault = 65_535;

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly stream: number;
  /** A view. */
  readonly payload: Uint8Array;
}

/** A rule of the protocol that the peer broke; the connection ends with it. */
export class Http2Error extends Error {
  override readonly name = "Http2Error";
  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message);
  }
}

export function writeFrameHeader(
  writer: ByteWriter,
  { type, flags, stream, length }: Omit<Frame, "payload"> & { readonly length: number },
): void {
  writer.u32(length * 256 + type);
  writer.u8(flags);
  writer.u32(stream);
}

/** Cuts what comes into frames. */
export class FrameReader {
  private rest: Uint8Array = new Uint8Array(0);
  /** Where the next frame begins in `rest`. */
  private at = 0;

  /** Takes in what came, and owns it from then on. */
  push(bytes: Uint8Array): void {
    const left = this.rest.length - this.at;
    this.rest = left === 0 ? bytes : Buffer.concat([this.rest.subarray(this.at), bytes]);
    this.at = 0;
  }

  /** Whether `expected` comes next; null while that is open. Passes over it. */
  expect(expected: string): boolean | null {
    const { rest } = this;
    const length = Math.min(expected.length, rest.length);
    for (let i = 0; i < length; i++) if (rest[i] !== expected.charCodeAt(i)) return false;
    if (length < expected.length) return null;
    this.at = length;
    return true;
  }

  /** The next frame; null until all of it is there. Throws {@link Http2Error} where it is too long. */
  next(): Frame | null {
    const { rest, at } = this;
    if (rest.length - at < frameHeaderBytes) return null;
    const length = ((rest[at] ?? 0) << 16) | ((rest[at + 1] ?? 0) << 8) | (rest[at + 2] ?? 0);
    if (length > frameBytesMax) throw new Http2Error(errorCodes.frameSize, "a frame is too long");
    const start = at + frameHeaderBytes;
    if (rest.length < start + length) return null;
    this.at = start + length;
    return {
      type: rest[at + 3] ?? 0,
      flags: rest[at + 4] ?? 0,
      stream: u31At(rest, at + 5),
      payload: rest.subarray(start, this.at),
    };
  }
}

/** Four bytes without their highest bit, which is reserved. */
export function u31At(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] ?? 0) & 0x7f) << 24;
  return high | ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0);
}
