/** Extracts the messages of one gRPC call from its DATA frames, within a memory budget that all calls share. */
import { u32At } from "../../lib/byte_reader.ts";
import { InputBuffer } from "../http/input_buffer.ts";
import { grpcCodes, type GrpcStatus } from "./status.ts";

/** The memory that is left for received messages that have not been handled yet. */
export interface Budget {
  bytesLeft: number;
}

/** A compression flag and a length precede each message. */
const prefixBytes = 5;

/** Messages stay in one buffer until they are taken, so a waiting message takes no more memory than its bytes. */
export class MessageReader {
  private readonly input = new InputBuffer();

  constructor(
    private readonly messageBytesMax: number,
    private readonly budget: Budget,
  ) {}

  /** The received bytes that were not taken yet. */
  get length(): number {
    return this.input.length;
  }

  /** Whether the first message is complete. */
  get hasMessage(): boolean {
    return this.input.length >= this.firstBytes;
  }

  /** Whether bytes follow the first message. */
  get hasMore(): boolean {
    return this.input.length > this.firstBytes;
  }

  /** The status that must end the call because of its first message, if any. */
  get problem(): GrpcStatus | null {
    if (this.input.length < prefixBytes) return null;
    if (this.input.bytes[0] !== 0)
      return {
        code: grpcCodes.unimplemented,
        message: "the message is compressed, which this server does not support",
      };
    const length = this.firstBytes - prefixBytes;
    if (length <= this.messageBytesMax) return null;
    const message = `grpc: received message larger than max (${length} vs. ${this.messageBytesMax})`;
    return { code: grpcCodes.resourceExhausted, message };
  }

  /** The status that must end the call because its waiting bytes exceed the budget, if any. */
  get overload(): GrpcStatus | null {
    if (this.budget.bytesLeft >= 0 || this.input.length === 0) return null;
    return { code: grpcCodes.resourceExhausted, message: "too many requests are being received at once" };
  }

  /** Adds the payload of a frame. */
  push(part: Uint8Array): void {
    const { input, firstBytes } = this;
    this.budget.bytesLeft -= part.length;
    input.push(part, input.length + part.length <= firstBytes ? firstBytes : undefined);
  }

  /** Removes the first message, which must be complete. The caller owns it. */
  take(): Uint8Array {
    const { firstBytes } = this;
    this.budget.bytesLeft += firstBytes;
    const view = this.input.take(firstBytes).subarray(prefixBytes);
    // A small message must not keep a large buffer alive.
    return view.length * 2 < view.buffer.byteLength ? new Uint8Array(view) : view;
  }

  /** Discards everything and returns its memory to the budget. */
  release(): void {
    this.budget.bytesLeft += this.input.length;
    this.input.skip();
  }

  /** The size of the first message with its prefix, or of the prefix while that is incomplete. */
  private get firstBytes(): number {
    return this.input.length < prefixBytes ? prefixBytes : prefixBytes + u32At(this.input.bytes, 1);
  }
}
