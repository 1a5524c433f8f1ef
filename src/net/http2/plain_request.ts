/** An HTTP/2 request that is not gRPC, served by the same handler as HTTP/1.1. */
import { RequestBody } from "../http/body.ts";
import type { ClientConnection } from "../http/client_connection.ts";
import { reportInternalError } from "../http/failure_boundary.ts";
import { BadRequest, RequestHeaders } from "../http/head.ts";
import type { InputBudget, InputHolder } from "../http/input_budget.ts";
import { bodyBytesOf, internalErrorResponse, reportBodyError, ServerResponse } from "../http/response.ts";
import type { ServerRequest } from "../http/types.ts";
import { errorCodes } from "./frames.ts";
import { encodeHeaders } from "./hpack_encoder.ts";
import { connectionHeaders } from "./request_fields.ts";
import type { HeaderField } from "./static_table.ts";
import type { ResponseStream, RequestReceiver } from "./types.ts";

export type Fetch = (request: ServerRequest) => Promise<ServerResponse>;

interface PlainOptions {
  readonly fetch: Fetch;
  readonly isPaced?: (path: string) => boolean;
  /** For the part of the body that the handler has not read. */
  readonly budget: InputBudget;
}

export class PlainRequest implements RequestReceiver, InputHolder {
  private readonly budget: InputBudget;
  private readonly body: RequestBody;
  private isHandlerRunning = false;
  private isCancelled = false;
  private wake: (() => void) | null = null;
  private cancelBody: (() => void) | null = null;

  constructor(
    private readonly stream: ResponseStream,
    private readonly fields: readonly HeaderField[],
    { fetch, isPaced, budget }: PlainOptions,
  ) {
    this.budget = budget;
    stream.drainsRequest = true;
    this.body = new RequestBody(Infinity, {
      onFirstRead: () => {
        if (this.field("expect").toLowerCase() === "100-continue") stream.begin(headerBlock(100, {}));
      },
      onRead: () => budget.release(this),
      pause: () => stream.pause(),
      resume: () => stream.resume(),
    });
    const start = (): void => {
      stream.resume();
      this.respond(fetch).catch((error: unknown) => {
        reportInternalError("request", error);
        stream.reset(errorCodes.internal);
      });
    };
    stream.pause();
    if (isPaced?.(this.field(":path")) === true) stream.pace(start);
    else start();
  }

  get client(): ClientConnection {
    return this.stream.client;
  }

  data(bytes: Uint8Array, isLast: boolean): void {
    this.body.push(new Uint8Array(bytes), isLast); // a view would keep the whole chunk of input alive
    if (this.body.bufferedBytes > 0) this.budget.hold(this, this.body.bufferedBytes, "queued");
  }

  drop(): void {
    this.body.abandon();
    this.stream.reset(errorCodes.calm);
  }

  drained(): void {
    this.wake?.();
  }

  cancelled(): boolean {
    this.isCancelled = true;
    this.body.fail(new BadRequest(400, "the request was cancelled"));
    this.cancelBody?.();
    this.wake?.();
    return this.isHandlerRunning;
  }

  closed(): void {
    this.body.abandon();
  }

  private field(wanted: string): string {
    return this.fields.find(({ name }) => name === wanted)?.value ?? "";
  }

  private async respond(fetch: Fetch): Promise<void> {
    const { stream } = this;
    this.isHandlerRunning = true;
    const response = await this.handle(fetch);
    this.isHandlerRunning = false;
    const { status, headers, body } = response;
    const source = body instanceof ReadableStream ? body : null;
    const content = bodyBytesOf(response);
    const isBodiless = status === 204 || status === 304;
    const hasLength = !isBodiless && !("transfer-encoding" in headers);
    stream.begin(headerBlock(status, hasLength ? { ...headers, "content-length": String(content.length) } : headers));
    if (this.isCancelled || isBodiless || this.field(":method") === "HEAD")
      await source?.cancel().catch(reportBodyError);
    else if (source === null) stream.write(content);
    else await this.sendStream(source);
    stream.finish(null);
  }

  private async handle(fetch: Fetch): Promise<ServerResponse> {
    try {
      const headers = new RequestHeaders();
      for (const { name, value } of this.fields) headers.add(name, value);
      if (headers.has(":authority")) headers.set("host", this.field(":authority"));
      const method = this.field(":method");
      if (method === "CONNECT") throw new BadRequest(501, "CONNECT is not supported");
      const url = `http://proa${this.field(":path").replace(/^\*$/, "/")}`;
      const onEnd = (listener: () => void): void => (this.isCancelled ? listener() : void (this.cancelBody = listener));
      const allow = (bytes: number): void => this.stream.allow(bytes);
      return await fetch({ method, url, headers, body: this.body, client: this.stream.client, allow, onEnd });
    } catch (error) {
      if (!(error instanceof BadRequest)) return internalErrorResponse(error);
      return new ServerResponse(`Cannot read the request: ${error.message}\n`, { status: error.status });
    }
  }

  private async sendStream(source: ReadableStream<Uint8Array>): Promise<void> {
    const reader = source.getReader();
    this.cancelBody = () => void reader.cancel().catch(reportBodyError);
    try {
      for (let next = await reader.read(); !next.done; next = await reader.read()) {
        this.stream.write(next.value);
        while (this.stream.unreadBytes > 0) await new Promise<void>((resolve) => (this.wake = resolve));
      }
    } catch (error) {
      this.cancelBody = null;
      reportBodyError(error);
      this.stream.reset(errorCodes.internal); // the client must not mistake a part for the whole
    }
  }
}

function headerBlock(status: number, headers: ServerResponse["headers"]): Uint8Array {
  const fields = Object.entries({ ":status": String(status), date: new Date().toUTCString(), ...headers })
    .filter(([name]) => !connectionHeaders.has(name))
    .map(([name, value]) => ({ name, value: value.replaceAll(/[\r\n\0]/g, " ").trim() }));
  return encodeHeaders(fields);
}
