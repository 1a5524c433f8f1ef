/** The calls of the API as JSON over HTTP/1.1, as etcd serves them beside gRPC: `POST /v3/kv/range`, and streams as a line for each message. */
import type { Caller } from "../../service/access/caller.ts";
import { ServerResponse } from "../../net/http/response.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import { grpcCodes, type GrpcStatus } from "../../net/http2/mod.ts";
import type { ProaError } from "../../lib/errors.ts";
import type { Clock } from "../../node/mod.ts";
import { statusOfError } from "./errors.ts";
import { lateAnswer } from "./late_answer.ts";
import { JsonMessageError, jsonOfMessage, messageOfJson } from "./proto/json.ts";
import type { ContextOf, Rpc, RpcCall, StreamRpc, UnaryRpc } from "./rpc.ts";

/** What waits for a client of a stream before nothing more is made for it. Bytes. */
const unreadBytesMax = 1024 * 1024;

const json = { "content-type": "application/json" };

/** Clients may put this before the name of a header that is meant for the call. */
const metadataPrefix = "grpc-metadata-";

/** The HTTP statuses of the codes of gRPC, as the gateway of etcd has them. */
const httpStatuses: Readonly<Record<number, number>> = {
  [grpcCodes.cancelled]: 408,
  [grpcCodes.invalidArgument]: 400,
  [grpcCodes.deadlineExceeded]: 504,
  [grpcCodes.notFound]: 404,
  [grpcCodes.permissionDenied]: 403,
  [grpcCodes.resourceExhausted]: 429,
  [grpcCodes.failedPrecondition]: 412,
  [grpcCodes.outOfRange]: 400,
  [grpcCodes.unimplemented]: 501,
  [grpcCodes.unavailable]: 503,
  [grpcCodes.unauthenticated]: 401,
};

type StreamCall = Omit<RpcCall, "onGone">;

/** Takes in the body of a request, within limits. */
export type ReceiveBody = (request: ServerRequest) => Promise<Uint8Array>;

export class JsonGateway {
  private readonly rpcs = new Map<string, Rpc>();

  constructor(
    rpcs: readonly Rpc[],
    private readonly receive: ReceiveBody,
    private readonly contextOf: ContextOf,
    private readonly clock: Clock,
  ) {
    for (const rpc of rpcs) for (const path of rpc.http) this.rpcs.set(path, rpc);
  }

  /** Answers a call; null where `path` is none. */
  async answer(request: ServerRequest, path: string): Promise<ServerResponse | null> {
    const rpc = this.rpcs.get(path.replace(/^\/v3(?:alpha|beta)\//, "/v3/"));
    if (rpc === undefined) return null;
    if (request.method !== "POST") return wrongMethod("POST");
    const { headers, client } = request;
    const metadata = (name: string): string | null => headers.get(name) ?? headers.get(metadataPrefix + name);
    let user: Caller | undefined;
    try {
      const context = this.contextOf({ client, metadata });
      ({ user } = context);
      if (rpc.kind === "unary") return await this.call(rpc, request, { context, metadata });
      const messages = messagesOf(rpc, request);
      const first = await messages.next(); // what is wrong with it is the answer, which begins only after that
      return openStream(rpc, { first, messages }, { context: context.ofStream(), metadata });
    } catch (error) {
      return errorAnswer(statusOf(error, user));
    }
  }

  private async call(rpc: UnaryRpc, request: ServerRequest, call: StreamCall): Promise<ServerResponse> {
    const text = Buffer.from(await this.receive(request)).toString();
    const message = messageOfJson(rpc.request, text.trim() === "" ? {} : (parse(text) ?? {}));
    const gone: { listener?: () => void } = {};
    const answer = rpc
      .handle(message, { ...call, onGone: (listener) => (gone.listener = listener) })
      .then((found) => JSON.stringify(jsonOfMessage(rpc.response, found)));
    if (gone.listener !== undefined) return lateAnswer(answer, this.clock, gone.listener);
    return new ServerResponse(await answer, { headers: json });
  }
}

type Messages = AsyncGenerator<Record<string, unknown>, undefined>;

interface BegunMessages {
  readonly first: Awaited<ReturnType<Messages["next"]>>;
  /** Those after it. */
  readonly messages: Messages;
}

function openStream(rpc: StreamRpc, begun: BegunMessages, call: StreamCall): ServerResponse {
  const utf8 = new TextEncoder();
  let close: () => void = () => undefined;
  let drained: () => void = () => undefined;
  const body = new ReadableStream<Uint8Array>(
    {
      start(controller) {
        let isOpen = true;
        const write = (value: unknown): void => {
          if (isOpen) controller.enqueue(utf8.encode(`${JSON.stringify(value)}\n`));
        };
        const end = (status?: GrpcStatus): void => {
          if (status !== undefined) write({ error: streamError(status) });
          if (isOpen) controller.close();
          isOpen = false;
        };
        const receiver = rpc.open(call, {
          send: (answer) => write({ result: jsonOfMessage(rpc.response, answer) }),
          end,
          get unreadBytes() {
            return isOpen ? Math.max(0, unreadBytesMax - (controller.desiredSize ?? 0)) : 0;
          },
        });
        drained = () => receiver.drained?.();
        close = () => {
          isOpen = false;
          receiver.cancelled();
        };
        feed(begun, receiver).catch((error: unknown) => {
          receiver.cancelled();
          end(statusOf(error, call.context.user));
        });
      },
      pull: () => drained(),
      cancel: () => close(),
    },
    { highWaterMark: unreadBytesMax, size: (chunk) => chunk?.length ?? 0 },
  );
  return new ServerResponse(body, { headers: { ...json, "transfer-encoding": "chunked" } });
}

async function feed({ first, messages }: BegunMessages, receiver: ReturnType<StreamRpc["open"]>): Promise<void> {
  if (first.done !== true) receiver.message(first.value);
  for await (const message of messages) receiver.message(message);
  receiver.ended();
}

/** The messages of a body as they come: JSON values, one after the other. */
async function* messagesOf(rpc: StreamRpc, request: ServerRequest): Messages {
  const decoder = new TextDecoder();
  let text = "";
  for await (const chunk of request.body ?? nothing()) {
    text += decoder.decode(chunk, { stream: true });
    if (text.length > unreadBytesMax) throw new JsonMessageError("a message of the stream is too long");
    for (let end = endOfObject(text); end !== null; end = endOfObject(text)) {
      yield messageOfJson(rpc.request, parse(text.slice(0, end)));
      text = text.slice(end);
    }
  }
  if (text.trim() !== "") throw new JsonMessageError("unexpected EOF");
  return undefined;
}

/** A call without a body asks nothing. */
async function* nothing(): AsyncGenerator<Uint8Array> {
  yield* [];
}

/** Where the first object of `text` ends; null where it is not complete. */
function endOfObject(text: string): number | null {
  let depth = 0;
  for (let at = 0, isText = false; at < text.length; at++) {
    const character = text[at];
    if (isText && character === "\\") at++;
    else if (character === '"') isText = !isText;
    else if (!isText && character === "{") depth++;
    else if (!isText && character === "}" && --depth === 0) return at + 1;
  }
  return null;
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new JsonMessageError(`invalid JSON: ${error.message}`);
  }
}

/** Rethrows a bug. */
function statusOf(error: unknown, user?: Caller): GrpcStatus {
  if (error instanceof JsonMessageError) return { code: grpcCodes.invalidArgument, message: error.message };
  const status = statusOfError(error, user);
  if (status === null) throw error;
  return status;
}

export function errorAnswer({ code, message }: GrpcStatus): ServerResponse {
  const status = httpStatuses[code] ?? 500;
  return new ServerResponse(JSON.stringify({ error: message, message, code }), { status, headers: json });
}

/** `allow`: what there is instead. */
export function wrongMethod(allow: string): ServerResponse {
  const headers = { "content-type": "text/plain; charset=utf-8", allow };
  return new ServerResponse("Method Not Allowed\n", { status: 405, headers });
}

function streamError({ code, message }: GrpcStatus): Readonly<Record<string, unknown>> {
  return { grpc_code: code, http_code: httpStatuses[code] ?? 500, message };
}

export function forbidden(error: ProaError): ServerResponse {
  return errorAnswer({ code: grpcCodes.permissionDenied, message: `etcdserver: ${error.message}` });
}
