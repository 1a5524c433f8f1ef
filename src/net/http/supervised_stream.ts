/** The protocol-independent part of a connection: the failure boundary, the slow-reader timeout and the final drain. */
import type { ClientConnection } from "./client_connection.ts";
import { reportInternalError } from "./failure_boundary.ts";
import type { InputBudget } from "./input_budget.ts";
import type { ConnectionTimeouts } from "./limits.ts";
import type { OutputBudget } from "./output_budget.ts";
import type { ByteStream, StreamReceiver } from "./stream.ts";

/** Sits between a socket and its protocol: a {@link ByteStream} for the protocol, and the receiver of the socket. */
export class SupervisedStream implements ByteStream, StreamReceiver {
  receiver: StreamReceiver | null = null;
  isEnding = false;
  private hasPeerEnded = false;
  private isClosed = false;
  private writtenBytes = 0;
  private queuedBytes = 0;
  private chargedBytes = 0;
  /** The bytes sent as of the last sweep, and the time at which a sweep last saw progress. */
  private sweptBytes = 0;
  private progressAt = performance.now();

  constructor(
    private readonly socket: ByteStream,
    private readonly budget: OutputBudget,
    readonly inputBudget: InputBudget,
  ) {}

  get client(): ClientConnection {
    return this.socket.client;
  }

  get bufferedBytes(): number {
    return this.socket.bufferedBytes;
  }

  get sentBytes(): number {
    return this.writtenBytes - this.bufferedBytes;
  }

  setQueuedBytes(bytes: number): void {
    if (bytes === this.queuedBytes) return;
    this.queuedBytes = bytes;
    this.charge();
  }

  write(bytes: Uint8Array): void {
    if (this.isEnding || this.isClosed) return;
    this.writtenBytes += bytes.length;
    this.socket.write(bytes);
    this.charge();
  }

  pause(): void {
    if (!this.isEnding) this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  /** Sends the remaining output and discards further input: closing with unread input would reset the connection. */
  end(): void {
    if (this.isEnding || this.isClosed) return;
    this.isEnding = true;
    this.progressAt = performance.now();
    this.socket.resume();
    this.socket.end();
    this.maybeClose();
  }

  destroy(): void {
    if (this.isClosed) return;
    this.socket.destroy();
    this.closed(); // some runtimes report the close later, but the descriptor is free now
  }

  /** Closes the connection if the client has stopped reading, or has not closed its side in time. */
  sweep(now: number, { stallMs, lingerMs }: ConnectionTimeouts): void {
    const { bufferedBytes, sentBytes } = this;
    this.charge();
    if (sentBytes !== this.sweptBytes || (bufferedBytes === 0 && !this.isEnding)) this.progressAt = now;
    this.sweptBytes = sentBytes;
    if (now - this.progressAt > (bufferedBytes > 0 ? stallMs : lingerMs)) this.destroy();
  }

  data(bytes: Uint8Array): void {
    if (!this.isEnding && !this.isClosed) this.guard(() => this.receiver?.data(bytes));
  }

  drained(): void {
    this.charge();
    if (!this.isClosed) this.guard(() => this.receiver?.drained());
    this.maybeClose();
  }

  ended(): void {
    this.hasPeerEnded = true;
    if (!this.isEnding && !this.isClosed) this.guard(() => this.receiver?.ended());
    this.maybeClose();
  }

  closed(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.charge();
    this.guard(() => this.receiver?.closed());
  }

  /** Runs protocol code. An exception closes this connection, because its parser state is unknown afterwards. */
  guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.fail(error);
    }
  }

  fail(error: unknown): void {
    reportInternalError("connection", error);
    this.destroy();
  }

  private charge(): void {
    const bytes = this.isClosed ? 0 : this.bufferedBytes + this.queuedBytes;
    if (bytes === this.chargedBytes) return;
    this.chargedBytes = bytes;
    this.budget.update(this, bytes);
  }

  private maybeClose(): void {
    if (this.isEnding && this.hasPeerEnded && this.bufferedBytes === 0) this.destroy();
  }
}
