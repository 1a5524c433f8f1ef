/** A streaming call of the JSON gateway: concatenated JSON objects in, one line for each message out. */
import { reasons } from "../../net/http/head.ts";
import { InputBuffer } from "../../net/http/input_buffer.ts";
import { backlogBytesMax } from "../../net/http/limits.ts";
import type { GrpcStatus } from "../../net/http2/mod.ts";
import { etcdError } from "./errors.ts";
import { httpStatusOf } from "./http_status.ts";
import { JsonMessageError, jsonOfMessage } from "./proto/json.ts";
import type { Sink, StreamReceiver, StreamRpc } from "./rpc.ts";

const messageBytesMax = 1024 * 1024;
const [quote, backslash, openBrace, closeBrace] = Buffer.from('"\\{}');

type Message = Record<string, unknown>;

export class JsonStream implements Sink<Message> {
  readonly body: ReadableStream<Uint8Array>;
  private readonly first = Promise.withResolvers<number>();
  /** The HTTP status. As in etcd, it is that of the error if the call fails before its first message. */
  readonly status = this.first.promise;
  private controller: ReadableStreamDefaultController<Uint8Array> | null = null;
  private receiver: StreamReceiver<Message> | null = null;
  private wake: (() => void) | null = null;
  private pauses = 0;

  constructor(private readonly rpc: StreamRpc) {
    this.body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => void (this.controller = controller),
        pull: () => {
          this.wake?.();
          this.receiver?.drained?.();
        },
        cancel: () => {
          this.controller = null;
          this.cancel();
        },
      },
      { highWaterMark: backlogBytesMax, size: (chunk) => chunk?.length ?? 0 },
    );
  }

  get unreadBytes(): number {
    return backlogBytesMax - (this.controller?.desiredSize ?? backlogBytesMax);
  }

  /** Opens the call and passes it the requests, waiting while it is paused or the client has a backlog. */
  async run(
    call: Parameters<StreamRpc["open"]>[0],
    first: Message | null,
    rest: AsyncGenerator<Message, void>,
  ): Promise<void> {
    try {
      const receiver = (this.receiver = this.rpc.open(call, this));
      for (let message = first; message !== null; message = (await rest.next()).value ?? null) {
        while (this.isBlocked) await this.change();
        if (this.controller === null) return;
        receiver.message(message);
      }
      while (this.isBlocked) await this.change();
      if (this.controller !== null) receiver.ended();
    } finally {
      await rest.return(); // releases its share of the budget
    }
  }

  pause(): void {
    this.pauses++;
  }

  resume(): void {
    if (--this.pauses === 0) this.wake?.();
  }

  /** Starts the response with status 200, unless it has started. */
  begin(): void {
    this.first.resolve(200);
  }

  send(message: Message): void {
    this.begin();
    this.write({ result: jsonOfMessage(this.rpc.response, message) });
  }

  end(status?: GrpcStatus): void {
    const code = status === undefined ? 200 : httpStatusOf(status.code);
    this.first.resolve(code);
    if (status !== undefined)
      this.write({
        // etcd 3.6 sends `code`. Clients of earlier versions read the other fields.
        error: {
          code: status.code,
          grpc_code: status.code,
          http_code: code,
          message: status.message,
          http_status: reasons[code],
        },
      });
    this.controller?.close();
    this.controller = null;
    this.wake?.();
  }

  /** Stops the call's handler. */
  cancel(): void {
    const { receiver } = this;
    this.receiver = null;
    receiver?.cancelled();
    this.wake?.();
  }

  private get isBlocked(): boolean {
    return this.controller !== null && (this.pauses > 0 || this.unreadBytes > backlogBytesMax);
  }

  private change(): Promise<void> {
    return new Promise((resolve) => (this.wake = resolve));
  }

  private write(line: unknown): void {
    this.controller?.enqueue(Buffer.from(`${JSON.stringify(line)}\n`));
  }
}

/** Splits a body into top-level JSON objects, scanning each byte once. Incomplete objects are charged to `budget`. */
export async function* splitObjects(
  body: AsyncIterable<Uint8Array> | null,
  budget: { bytesLeft: number },
): AsyncGenerator<Uint8Array> {
  const input = new InputBuffer();
  let [at, depth, isInString] = [0, 0, false];
  try {
    for await (const chunk of body ?? []) {
      input.push(chunk);
      budget.bytesLeft -= chunk.length;
      while (at < input.length) {
        const byte = input.bytes[at++];
        if (at > messageBytesMax) throw new JsonMessageError("a message of the stream is too long");
        if (byte === quote) isInString = !isInString;
        else if (isInString) at += byte === backslash ? 1 : 0;
        else if (byte === openBrace) depth++;
        else if (byte === closeBrace && --depth <= 0) {
          budget.bytesLeft += at;
          yield input.take(at);
          at = 0;
        }
      }
      if (budget.bytesLeft < 0 && input.length > "\r\n".length) throw etcdError("tooManyRequests");
    }
    if (input.bytes.some((byte) => byte > 0x20)) throw new JsonMessageError("unexpected EOF");
  } finally {
    budget.bytesLeft += input.length;
  }
}
