/** Cuts the messages of one gRPC call out of the parts in which they come, within what all calls together may keep. */
import { u32At } from "../../lib/byte_reader.ts";
import { grpcCodes, type GrpcStatus } from "./status.ts";

/** What messages that are not complete may still take, of all calls together. */
export interface Budget {
  bytesLeft: number;
}

/** Before each message: whether it is compressed, and its length. */
const prefixBytes = 5;

export class MessageReader {
  private parts: Uint8Array[] = [];
  private bytes = 0;

  constructor(
    private readonly messageBytesMax: number,
    private readonly budget: Budget,
  ) {}

  /** Takes in a part. Returns why the call cannot go on, if it cannot. */
  push(part: Uint8Array): GrpcStatus | null {
    if (part.length > 0) {
      this.parts.push(part);
      this.bytes += part.length;
      this.budget.bytesLeft -= part.length;
    }
    if (this.bytes < prefixBytes) return null;
    const head = this.head();
    const length = u32At(head, 1);
    if (head[0] !== 0)
      return {
        code: grpcCodes.unimplemented,
        message: "the message is compressed, which this server does not support",
      };
    if (length > this.messageBytesMax) {
      const message = `grpc: received message larger than max (${length} vs. ${this.messageBytesMax})`;
      return { code: grpcCodes.resourceExhausted, message };
    }
    if (this.budget.bytesLeft >= 0 || this.bytes >= prefixBytes + length) return null;
    return { code: grpcCodes.resourceExhausted, message: "too many requests are being received at once" };
  }

  /** The next complete message; null until there is one. */
  next(): Uint8Array | null {
    if (this.bytes < prefixBytes) return null;
    const end = prefixBytes + u32At(this.head(), 1);
    if (this.bytes < end) return null;
    const [first = new Uint8Array(0)] = this.parts;
    const whole = first.length >= end ? first : Buffer.concat(this.parts);
    const others = first.length >= end ? this.parts.slice(1) : [];
    this.parts = whole.length > end ? [whole.subarray(end), ...others] : others;
    this.bytes -= end;
    this.budget.bytesLeft += end;
    return whole.subarray(prefixBytes, end);
  }

  /** Forgets what is not complete. */
  release(): void {
    this.budget.bytesLeft += this.bytes;
    this.bytes = 0;
    this.parts = [];
  }

  /** At least the bytes before the next message, in one piece. */
  private head(): Uint8Array {
    const [first = new Uint8Array(0)] = this.parts;
    if (first.length >= prefixBytes) return first;
    const whole = Buffer.concat(this.parts);
    this.parts = [whole];
    return whole;
  }
}
