/** Assembles the header blocks of one connection from HEADERS and CONTINUATION frames, and decodes them. */
import { CorruptError } from "../../lib/errors.ts";
import { InputBuffer } from "../http/input_buffer.ts";
import { unpadded } from "./frame_checks.ts";
import { errorCodes, type Frame, frameFlags, frameTypes, Http2Error, u31At } from "./frames.ts";
import { HpackDecoder } from "./hpack_decoder.ts";
import type { HeaderField } from "./static_table.ts";

const blockFramesMax = 32;

export class HeaderBlocks {
  /** Whether the current block ends its stream. */
  endsStream = false;
  private readonly decoder: HpackDecoder;
  private readonly block = new InputBuffer();
  /** The stream of an incomplete block, or 0. */
  private stream = 0;
  private frames = 0;

  constructor(private readonly bytesMax: number) {
    this.decoder = new HpackDecoder({ tableBytes: 4096, listBytesMax: bytesMax, ignoredField: "grpc-timeout" });
  }

  /** The memory that an incomplete block keeps alive. */
  get partialBytes(): number {
    return this.block.length === 0 ? 0 : this.block.bytes.buffer.byteLength;
  }

  /** Throws {@link Http2Error} if `frame` interrupts a block or continues none (RFC 9113 §4.3). */
  checkOrder({ type, stream }: Frame): void {
    if (this.stream !== (type === frameTypes.continuation ? stream : 0))
      throw new Http2Error(errorCodes.protocol, "a header block is not contiguous");
  }

  /** Returns the fields once the block is complete. Throws {@link Http2Error}. */
  push(frame: Frame): readonly HeaderField[] | null {
    this.block.push(frame.type === frameTypes.headers ? this.begin(frame) : frame.payload);
    if (this.block.length > this.bytesMax || ++this.frames > blockFramesMax)
      throw new Http2Error(errorCodes.calm, "a header block is too large");
    if ((frame.flags & frameFlags.endHeaders) === 0) return null;
    this.stream = this.frames = 0;
    try {
      return this.decoder.decode(this.block.take());
    } catch (error) {
      throw error instanceof CorruptError ? new Http2Error(errorCodes.compression, error.message) : error;
    }
  }

  private begin(frame: Frame): Uint8Array {
    this.stream = frame.stream;
    this.endsStream = (frame.flags & frameFlags.endStream) !== 0;
    const fragment = unpadded(frame);
    if ((frame.flags & frameFlags.priority) === 0) return fragment;
    if (fragment.length < 5) throw new Http2Error(errorCodes.frameSize, "a HEADERS frame is truncated");
    checkPriority(frame.stream, fragment);
    return fragment.subarray(5);
  }
}

/** Priorities are otherwise ignored. */
export function checkPriority(stream: number, priority: Uint8Array): void {
  if (u31At(priority, 0) === stream) throw new Http2Error(errorCodes.protocol, "a stream depends on itself");
}
