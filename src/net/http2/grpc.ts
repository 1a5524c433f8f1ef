/** gRPC on HTTP/2: finds the method of a request, cuts messages out of bodies, and ends each answer with a status. */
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

/** Appends one message to what it is given. */
export type WriteMessage = (writer: ByteWriter) => void;

/** What a call says before its messages. */
export interface CallHead {
  /** The value of a header, by its name in small letters; null without it. */
  metadata(name: string): string | null;
  readonly client: ClientConnection;
}

/** One call, as its method answers it. */
export interface GrpcCall extends CallHead {
  /** What was sent and not taken by the client. Bytes. */
  readonly unreadBytes: number;
  /** Sends one of several messages. */
  send(write: WriteMessage): void;
  /** Sends the only message, and ends the call. */
  respond(write: WriteMessage): void;
  /** Ends the call; without a status: well. */
  end(status?: GrpcStatus): void;
}

export interface UnaryGrpcCall extends GrpcCall {
  /** Like {@link respond}, but encodes the message only as fast as the client reads it. Closes `source`. */
  respondFrom(source: MessageSource): void;
}

export interface GrpcReceiver {
  /** A message, which the receiver owns. */
  message(bytes: Uint8Array): void;
  /** The client sends no more of them. */
  ended(): void;
  /** The client has taken enough of what was sent that more can follow. */
  drained?(): void;
  /** The client has given up, or is gone: nothing follows, and no end is expected. */
  cancelled(): void;
}

export type GrpcMethod =
  /** Takes one message and answers with {@link GrpcCall.respond} or {@link GrpcCall.end}. May return how to give up, after which no answer is expected. */
  | { readonly kind: "unary"; readonly call: (message: Uint8Array, call: UnaryGrpcCall) => (() => void) | undefined }
  /** Takes and sends any number of messages. */
  | { readonly kind: "stream"; readonly open: (call: GrpcCall) => GrpcReceiver };

export interface GrpcOptions {
  /** By path: `/package.Service/Method`. */
  readonly methods: ReadonlyMap<string, GrpcMethod>;
  /** The longest message that is taken. Bytes. */
  readonly messageBytesMax: number;
  /** What messages that are coming in may take together. Bytes. */
  readonly receivingBytesMax: number;
  /**
   * Looks at the headers before anything else; returns why the call is refused. On a connection without TLS what was admitted once is
   * not looked at again.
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
/** Answers from here on are not copied once more. Bytes. */
const largeBytes = 16 * 1024;
const prefixBytes = 5;

/** Where messages are written; one for all, since each is copied or handed over before the next one begins. */
let scratch = new ByteWriter(16 * 1024);

export class GrpcHandler implements Http2Handler {
  private readonly budget: Budget;
  /** The methods of calls that were admitted, by their headers: a connection gives the same list to calls that say the same. */
  private readonly admitted = new WeakMap<readonly HeaderField[], GrpcMethod>();

  private readonly paced = new Set<GrpcMethod>();

  constructor(private readonly options: GrpcOptions) {
    for (const [path, method] of options.methods) if (options.isPaced?.(path) === true) this.paced.add(method);
    this.budget = { bytesLeft: options.receivingBytesMax };
  }

  /** What messages that are coming in may still take. Bytes. */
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
    const call = new Call(stream, headers);
    return new CallReceiver(call, method.open(call), new MessageReader(messageBytesMax, this.budget));
  }

  /** The method that a call asks for; null where it has ended already. */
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

  /** Nobody waits for an answer any more. */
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

  /** Sends the headers of the answer: clients may wait for them before the first message. */
  begin(): void {
    if (this.hasBegun) return;
    this.hasBegun = true;
    this.stream.begin(beginning);
  }
}

/** The message with its length before it, in {@link scratch}. */
function framed(write: WriteMessage): Uint8Array {
  scratch.reset();
  scratch.u8(0); // not compressed
  scratch.u32(0);
  write(scratch);
  scratch.patchU32(1, scratch.length - prefixBytes);
  return scratch.peek();
}

/** What is in {@link scratch}, which is exchanged for a small one: a large answer must not keep its room. */
function takeScratch(): Uint8Array {
  if (scratch.length < largeBytes) return scratch.copied();
  const taken = scratch.peek();
  scratch = new ByteWriter(16 * 1024);
  return taken;
}

/** A text as trailers carry it. */
function escaped(message: string): string {
  const bytes = Buffer.from(message);
  return Array.from(bytes, (byte) =>
    byte < 0x20 || byte > 0x7e || byte === 0x25
      ? `%${byte.toString(16).toUpperCase().padStart(2, "0")}`
      : String.fromCharCode(byte),
  ).join("");
}

/** Hands the messages of one call to its method. */
class CallReceiver implements RequestReceiver {
  constructor(
    private readonly call: Call,
    private readonly receiver: GrpcReceiver,
    private readonly reader: MessageReader,
  ) {}

  data(bytes: Uint8Array, isLast: boolean): void {
    const { call, reader, receiver } = this;
    if (call.isEnded()) return reader.release();
    const problem = reader.push(bytes);
    if (problem !== null) {
      call.end(problem);
      reader.release();
      return receiver.cancelled();
    }
    for (let message = reader.next(); message !== null && !call.isEnded(); message = reader.next())
      receiver.message(message);
    if (isLast && !call.isEnded()) receiver.ended();
    if (isLast) reader.release();
  }

  drained(): void {
    this.receiver.drained?.();
  }

  closed(): void {
    this.reader.release();
  }

  cancelled(): boolean {
    this.receiver.cancelled();
    this.call.abandon();
    return false;
  }
}

interface UnaryOptions {
  readonly method: GrpcMethod & { readonly kind: "unary" };
  readonly messageBytesMax: number;
  readonly budget: Budget;
  readonly isPaced: boolean;
}

/** A call with one message each way, which mostly comes in one piece. */
class UnaryCall extends Call implements RequestReceiver, UnaryGrpcCall {
  private sender: SliceSender | null = null;
  private isCancelled = false;
  /** Null while nothing has come, and where it came in one piece. */
  private reader: MessageReader | null = null;
  private hasStarted = false;
  /** What the message takes from the budget while the call waits for the pacer. */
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

  /** A call that cannot be given up ends by itself. */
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
    const problem = this.isOver ? null : reader.push(bytes);
    if (problem !== null) this.end(problem);
    if (this.isOver) return reader.release();
    if (!isLast && reader.count <= 1) return;
    const message = reader.next();
    const isMore = message !== null && reader.next() !== null;
    reader.release();
    if (message === null) this.end({ code: grpcCodes.internal, message: "a unary call has no request message" });
    else if (isMore) this.end({ code: grpcCodes.internal, message: "a unary call has more than one request message" });
    else this.start(message);
  }
}
