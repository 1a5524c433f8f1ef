/** Extracts the messages of one gRPC call from its DATA frames, within a memory budget that all calls share. */
import { u32At } from "../../lib/byte_reader.ts";
import { RingQueue } from "../../lib/ring_queue.ts";
import { InputBuffer } from "../http/input_buffer.ts";
import { grpcCodes, type GrpcStatus } from "./status.ts";

/** The memory that is left for received messages that have not been handled yet. */
export interface Budget {
  bytesLeft: number;
}

/** A compression flag and a length precede each message. */
const prefixBytes = 5;

export class MessageReader {
  /** The incomplete message, with its prefix. */
  private readonly partial = new InputBuffer();
  private readonly complete = new RingQueue<Uint8Array>();
  private heldBytes = 0;

  constructor(
    private readonly messageBytesMax: number,
    private readonly budget: Budget,
  ) {}

  /** The number of complete messages. */
  get count(): number {
    return this.complete.length;
  }

  /** Adds the payload of a frame. Returns the status that must end the call, if any. */
  push(part: Uint8Array): GrpcStatus | null {
    const { partial } = this;
    this.hold(part.length);
    for (let rest = part; rest.length > 0;) {
      const start = partial.length === 0 ? rest : partial.bytes;
      const wanted = start.length < prefixBytes ? prefixBytes : prefixBytes + u32At(start, 1);
      if (partial.length === 0 && wanted <= Math.min(rest.length, this.messageBytesMax) && rest[0] === 0) {
        // Most messages of a stream arrive whole and need no buffering. The copy lets the receiver own the bytes.
        this.complete.push(new Uint8Array(rest.subarray(prefixBytes, wanted)));
        rest = rest.subarray(wanted);
        continue;
      }
      const piece = rest.subarray(0, wanted - partial.length);
      rest = rest.subarray(piece.length);
      partial.push(piece, wanted);
      if (partial.length < prefixBytes) break;
      const length = u32At(partial.bytes, 1);
      if (partial.bytes[0] !== 0)
        return {
          code: grpcCodes.unimplemented,
          message: "the message is compressed, which this server does not support",
        };
      if (length > this.messageBytesMax) {
        const message = `grpc: received message larger than max (${length} vs. ${this.messageBytesMax})`;
        return { code: grpcCodes.resourceExhausted, message };
      }
      if (partial.length === prefixBytes + length) this.complete.push(partial.take().subarray(prefixBytes));
    }
    if (this.budget.bytesLeft >= 0 || partial.length === 0) return null;
    return { code: grpcCodes.resourceExhausted, message: "too many requests are being received at once" };
  }

  /** The next complete message, or null. */
  next(): Uint8Array | null {
    const message = this.complete.shift() ?? null;
    if (message !== null) this.hold(-prefixBytes - message.length);
    return message;
  }

  /** Discards everything and returns its memory to the budget. */
  release(): void {
    this.hold(-this.heldBytes);
    this.partial.skip();
    if (this.complete.length > 0) this.complete.clear();
  }

  private hold(bytes: number): void {
    this.heldBytes += bytes;
    this.budget.bytesLeft -= bytes;
  }
}
