/**
 * gRPC over HTTP/2: dispatches a request to its method, splits bodies into messages, and ends each response with a
 * status.
 */
import type { ClientConnection } from "../http/client_connection.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { encodeHeaders } from "./hpack_encoder.ts";
import { type Budget, MessageReader } from "./message_reader.ts";
import { u32At } from "../../lib/byte_reader.ts";
import { AnswerFrames } from "./answer_frames.ts";
import { type MessageSource, sliceBytes, SliceSender } from "./sliced_message.ts";
import type { HeaderField } from "./static_table.ts";
import { grpcCodes, type GrpcStatus } from "./status.ts";
import type { AnswerStream, Http2Handler, RequestReceiver } from "./types.ts";

/** Appends one message to the writer. */
export type WriteMessage = (writer: ByteWriter) => void;

/** The client and metadata of a call. */
export interface CallHead {
  /** The value of a header, by its lowercase name; null if it is absent. */
  metadata(name: string): string | null;
  readonly client: ClientConnection;
}

/** One call, as seen by its handler. */
export interface GrpcCall extends CallHead {
  /** The output that the client has not read yet. Bytes. */
  readonly unreadBytes: number;
  /** Sends one of several messages. */
  send(write: WriteMessage): void;
  /** Sends the only message, and ends the call. */
  respond(write: WriteMessage): void;
  /** Ends the call. The default status is OK. */
  end(status?: GrpcStatus): void;
}

export interface UnaryGrpcCall extends GrpcCall {
  /** Like {@link respond}, but encodes the message only as fast as the client reads it. Closes `source`. */
  respondFrom(source: MessageSource): void;
}

export interface StreamGrpcCall extends GrpcCall {
  /** Holds back messages and the end of the request stream, until each `pause` was followed by one `resume`. */
  pause(): void;
  resume(): void;
}

export interface GrpcReceiver {
  /** A message, which the receiver owns. */
  message(bytes: Uint8Array): void;
  /** The client has ended its request stream. */
  ended(): void;
  /** The client has read enough output for more to be sent. */
  drained?(): void;
  /** The client has cancelled or disconnected. No callback follows, and the call need not be ended. */
  cancelled(): void;
}

export type GrpcMethod =
  /**
   * Receives one message and responds with {@link GrpcCall.respond} or {@link GrpcCall.end}. May return a cancel
   * function, after whose call no response is expected.
   */
  | { readonly kind: "unary"; readonly call: (message: Uint8Array, call: UnaryGrpcCall) => (() => void) | undefined }
  /** Receives and sends any number of messages. */
  | { readonly kind: "stream"; readonly open: (call: StreamGrpcCall) => GrpcReceiver };

export interface GrpcOptions {
  /** By path: `/package.Service/Method`. */
  readonly methods: ReadonlyMap<string, GrpcMethod>;
  /** The largest accepted message. Bytes. */
  readonly messageBytesMax: number;
  /** The memory limit for all incomplete incoming messages. Bytes. */
  readonly receivingBytesMax: number;
  /**
   * Checks the headers first, and returns the status with which to reject the call. On a connection without TLS,
   * headers that were admitted once are not checked again.
   */
  readonly admit: (call: CallHead) => GrpcStatus | null;
  /** Whether a small request to `path` can have a large response, and should wait while the client has a backlog. */
  readonly isPaced?: (path: string) => boolean;
  /** Handles requests that are not gRPC. Without it, they get status 415. */
  readonly other?: Http2Handler["request"];
}

const contentType = { name: "content-type", value: "application/grpc" };
const beginning = encodeHeaders([{ name: ":status", value: "200" }, contentType]);
const goodEnd = encodeHeaders([{ name: "grpc-status", value: "0" }]);
const goodAnswer = new AnswerFrames(beginning, goodEnd);
const notGrpc = encodeHeaders([{ name: ":status", value: "415" }]);
/** Responses of at least this size are not copied again. Bytes. */
const largeBytes = 16 * 1024;
const prefixBytes = 5;

/** The buffer for encoding messages. It is shared, because each message is copied or handed over before the next. */
let scratch = new ByteWriter(16 * 1024);

export class GrpcHandler implements Http2Handler {
  private readonly budget: Budget;
  /** Caches the methods of admitted calls by header list. A connection reuses the list for calls with equal headers. */
  private readonly admitted = new WeakMap<readonly HeaderField[], GrpcMethod>();

  private readonly paced = new Set<GrpcMethod>();

  constructor(private readonly options: GrpcOptions) {
    for (const [path, method] of options.methods) if (options.isPaced?.(path) === true) this.paced.add(method);
    this.budget = { bytesLeft: options.receivingBytesMax };
  }

  /** The remaining budget for incomplete incoming messages. Bytes. */
  get receivingBytesLeft(): number {
    return this.budget.bytesLeft;
  }

  request(stream: AnswerStream, headers: readonly HeaderField[]): RequestReceiver {
    const { messageBytesMax } = this.options;
    const known = stream.client.isEncrypted ? undefined : this.admitted.get(headers);
    if (known === undefined && !isGrpc(headers)) {
      if (this.options.other !== undefined) return this.options.other(stream, headers);
      stream.finish(notGrpc);
      return ignored;
    }
    const method = known ?? this.find(stream, headers);
    if (method === null) return ignored;
    if (method.kind === "unary")
      return new UnaryCall(stream, headers, {
        method,
        messageBytesMax,
        budget: this.budget,
        isPaced: this.paced.has(method),
      });
    const call = new StreamCall(stream, headers, new MessageReader(messageBytesMax, this.budget));
    call.receiver = method.open(call);
    return call;
  }

  /** The requested method; null if the call was rejected and has ended. */
  private find(stream: AnswerStream, headers: readonly HeaderField[]): GrpcMethod | null {
    const call = new Call(stream, headers);
    const path = call.metadata(":path") ?? "";
    const method = this.options.methods.get(path);
    const refusal = method === undefined ? unknownMethod(path) : this.options.admit(call);
    if (method === undefined || refusal !== null) {
      call.end(refusal ?? unknownMethod(path));
      return null;
    }
    this.admitted.set(headers, method);
    return method;
  }
}

const ignored: RequestReceiver = { data: () => undefined, drained: () => undefined, cancelled: () => false };

function isGrpc(headers: readonly HeaderField[]): boolean {
  return (
    headers.some(({ name, value }) => name === ":method" && value === "POST") &&
    headers.some(({ name, value }) => name === "content-type" && value.startsWith("application/grpc"))
  );
}

function unknownMethod(path: string): GrpcStatus {
  const [, service = "", method = ""] = path.split("/");
  return { code: grpcCodes.unimplemented, message: `unknown method ${method} for service ${service}` };
}

class Call implements GrpcCall {
  protected isOver = false;
  private hasBegun = false;

  constructor(
    protected readonly stream: AnswerStream,
    private readonly headers: readonly HeaderField[],
  ) {}

  metadata(wanted: string): string | null {
    for (const { name, value } of this.headers) if (name === wanted) return value;
    return null;
  }

  get unreadBytes(): number {
    return this.stream.unreadBytes;
  }

  get client(): ClientConnection {
    return this.stream.client;
  }

  isEnded(): boolean {
    return this.isOver;
  }

  /** The client no longer waits for a response. */
  abandon(): void {
    this.isOver = true;
  }

  send(write: WriteMessage): void {
    if (this.isOver) return;
    this.begin();
    const message = this.encode(write);
    if (message !== null && !this.stream.tryWrite(message)) this.stream.write(takeScratch());
  }

  respond(write: WriteMessage): void {
    if (this.isOver) return;
    const message = this.encode(write);
    if (message === null) return;
    if (message.length < largeBytes && !this.hasBegun) {
      this.isOver = true;
      return this.stream.answer(goodAnswer, message);
    }
    const owned = takeScratch();
    this.begin();
    this.stream.write(owned);
    this.end();
  }

  end(status?: GrpcStatus): void {
    if (this.isOver) return;
    this.isOver = true;
    if (status === undefined) {
      this.begin();
      return this.stream.finish(goodEnd);
    }
    const start = this.hasBegun ? [] : [{ name: ":status", value: "200" }, contentType];
    const { code, message } = status;
    const fields = [
      ...start,
      { name: "grpc-status", value: String(code) },
      { name: "grpc-message", value: escaped(message) },
    ];
    this.stream.finish(encodeHeaders(fields));
  }

  /** Responses are often encoded in a callback of the node's event loop, which an exception must not reach. */
  private encode(write: WriteMessage): Uint8Array | null {
    try {
      return framed(write);
    } catch (error) {
      this.stream.fail(error);
      this.isOver = true;
      return null;
    }
  }

  /** Sends the response headers, because clients may wait for them before the first message. */
  begin(): void {
    if (this.hasBegun) return;
    this.hasBegun = true;
    this.stream.begin(beginning);
  }
}

/** Encodes the message with its length prefix into {@link scratch}. */
function framed(write: WriteMessage): Uint8Array {
  scratch.reset();
  scratch.u8(0); // not compressed
  scratch.u32(0);
  write(scratch);
  scratch.patchU32(1, scratch.length - prefixBytes);
  return scratch.peek();
}

/**
 * Takes the content of {@link scratch} and replaces the buffer with a small one, so that a large response does not pin
 * memory.
 */
function takeScratch(): Uint8Array {
  if (scratch.length < largeBytes) return scratch.copied();
  const taken = scratch.peek();
  scratch = new ByteWriter(16 * 1024);
  return taken;
}

/** Escapes a status message for the trailers. */
function escaped(message: string): string {
  const bytes = Buffer.from(message);
  return Array.from(bytes, (byte) =>
    byte < 0x20 || byte > 0x7e || byte === 0x25
      ? `%${byte.toString(16).toUpperCase().padStart(2, "0")}`
      : String.fromCharCode(byte),
  ).join("");
}

/** A streaming call, which hands its messages to its method one at a time. */
class StreamCall extends Call implements RequestReceiver, StreamGrpcCall {
  receiver: GrpcReceiver | null = null;
  private pauses = 0;
  /** Whether the client has ended its side, and the method has not been told yet. */
  private owesEnd = false;

  constructor(
    stream: AnswerStream,
    headers: readonly HeaderField[],
    private readonly reader: MessageReader,
  ) {
    super(stream, headers);
  }

  pause(): void {
    this.pauses++;
    this.stream.pause();
  }

  resume(): void {
    if (--this.pauses === 0) queueMicrotask(this.deliverLater); // the caller may be handling a message
  }

  data(bytes: Uint8Array, isLast: boolean): void {
    this.reader.push(bytes);
    this.owesEnd = isLast;
    this.deliver();
    const { overload } = this.reader;
    if (overload !== null) this.abort(overload);
  }

  drained(): void {
    this.receiver?.drained?.();
  }

  closed(): void {
    this.reader.release();
  }

  cancelled(): boolean {
    this.receiver?.cancelled();
    this.abandon();
    return false;
  }

  private readonly deliverLater = (): void => {
    try {
      this.deliver();
    } catch (error) {
      this.stream.fail(error);
    }
  };

  private deliver(): void {
    const { reader } = this;
    while (!this.isEnded() && this.pauses === 0) {
      const { problem } = reader;
      if (problem !== null) return this.abort(problem);
      if (!reader.hasMessage) return this.awaitInput();
      this.receiver?.message(reader.take());
    }
    if (this.isEnded()) reader.release();
  }

  private awaitInput(): void {
    this.stream.resume();
    if (!this.owesEnd) return;
    this.owesEnd = false;
    this.reader.release();
    this.receiver?.ended();
  }

  private abort(status: GrpcStatus): void {
    this.end(status);
    this.reader.release();
    this.receiver?.cancelled();
  }
}

interface UnaryOptions {
  readonly method: GrpcMethod & { readonly kind: "unary" };
  readonly messageBytesMax: number;
  readonly budget: Budget;
  readonly isPaced: boolean;
}

/** A unary call. Its request usually arrives in one chunk. */
class UnaryCall extends Call implements RequestReceiver, UnaryGrpcCall {
  private sender: SliceSender | null = null;
  private isCancelled = false;
  /** Null before any data arrives, and if the message arrived in one chunk. */
  private reader: MessageReader | null = null;
  private hasStarted = false;
  /** The bytes charged to the budget while the call waits for the pacer. */
  private waitingBytes = 0;
  private giveUp: (() => void) | undefined = undefined;

  constructor(
    stream: AnswerStream,
    headers: readonly HeaderField[],
    private readonly options: UnaryOptions,
  ) {
    super(stream, headers);
  }

  data(bytes: Uint8Array, isLast: boolean): void {
    if (isLast && this.reader === null && this.isWhole(bytes)) this.start(bytes.subarray(prefixBytes));
    else this.gather(bytes, isLast);
  }

  respondFrom(source: MessageSource): void {
    if (this.isCancelled) this.end();
    if (this.isOver || source.bytes <= sliceBytes) {
      this.respond((writer) => {
        writer.reserve(source.bytes);
        source.writeNext(writer, Infinity);
      });
      return source.close();
    }
    this.sender = new SliceSender(this.stream, source, () => this.end());
    this.begin();
    this.sender.resume();
  }

  drained(): void {
    this.sender?.resume();
  }

  closed(): void {
    this.sender?.close();
    this.reader?.release();
    this.options.budget.bytesLeft += this.waitingBytes;
    this.waitingBytes = 0;
  }

  /** A call that cannot be cancelled runs to completion. */
  cancelled(): boolean {
    this.isCancelled = true;
    this.giveUp?.();
    if (!this.hasStarted || this.sender !== null || this.giveUp !== undefined) this.abandon();
    return !this.isOver;
  }

  private isWhole(bytes: Uint8Array): boolean {
    const length = bytes.length - prefixBytes;
    return length >= 0 && length <= this.options.messageBytesMax && bytes[0] === 0 && u32At(bytes, 1) === length;
  }

  private start(message: Uint8Array): void {
    if (!this.options.isPaced) return this.run(message);
    this.waitingBytes = message.length;
    this.options.budget.bytesLeft -= message.length;
    this.stream.pace(() => this.run(message));
  }

  private run(message: Uint8Array): void {
    this.closed();
    this.hasStarted = true;
    this.giveUp = this.options.method.call(message, this);
  }

  private gather(bytes: Uint8Array, isLast: boolean): void {
    const { messageBytesMax, budget } = this.options;
    const reader = (this.reader ??= new MessageReader(messageBytesMax, budget));
    reader.push(bytes);
    const problem = reader.problem ?? (reader.hasMessage ? null : reader.overload);
    if (problem !== null) this.end(problem);
    else if (reader.hasMore)
      this.end({ code: grpcCodes.internal, message: "a unary call has more than one request message" });
    else if (isLast && !reader.hasMessage)
      this.end({ code: grpcCodes.internal, message: "a unary call has no request message" });
    if (this.isOver) reader.release();
    else if (isLast) this.start(reader.take());
  }
}
