/** Writes the HTTP/1.1 responses of one connection, no faster than the client reads them. */
import { headText, type RequestHead } from "./head.ts";
import { unsentBytesMax } from "./limits.ts";
import { bodyBytesOf, ChunkPart, reportBodyError, type ServerResponse } from "./response.ts";
import type { ByteStream } from "./stream.ts";

const emptyBytes: Uint8Array = new Uint8Array(0);

export class ResponseWriter {
  /** Since when a streaming response has had nothing to send. Null otherwise. */
  idleSince: number | null = null;
  private isClosed = false;
  /** Whether the length of a chunk was sent, but not all of its parts. */
  private isInChunk = false;
  private wake: (() => void) | null = null;
  private cancelBody: (() => void) | null = null;

  constructor(private readonly stream: ByteStream) {}

  /** Resolves when the connection has room for the next response. A small response is written synchronously. */
  async send(
    head: Pick<RequestHead, "method" | "isOld">,
    response: ServerResponse,
    keepsAlive: boolean,
  ): Promise<void> {
    const { status, headers, body } = response;
    const source = body instanceof ReadableStream ? body : null;
    const isStream = "transfer-encoding" in headers;
    const isBodiless = status === 204 || status === 304;
    const content = bodyBytesOf(response);
    let text = headText(status, isStream && head.isOld ? withoutTransferEncoding(headers) : headers);
    if (!isStream && !isBodiless) text += `content-length: ${content.length}\r\n`;
    if (!keepsAlive) text += "connection: close\r\n";
    else if (head.isOld) text += "connection: keep-alive\r\n";
    text += "\r\n";
    if (this.isClosed || head.method === "HEAD" || isBodiless) {
      this.write(text);
      await source?.cancel().catch(reportBodyError);
    } else if (source !== null) {
      this.write(text);
      await this.sendStream(source, !head.isOld);
    } else if (content.length <= unsentBytesMax) this.write(text, content);
    else await this.writeSlices(text, content, "");
    if (this.isFull()) await this.waitForDrain();
  }

  /** Writes Latin-1 text, bytes and more text with one system call. */
  write(text: string, bytes = emptyBytes, end = ""): void {
    const buffer = Buffer.allocUnsafe(text.length + bytes.length + end.length);
    buffer.write(text, 0, "latin1");
    buffer.set(bytes, text.length);
    buffer.write(end, text.length + bytes.length, "latin1");
    this.stream.write(buffer);
  }

  drained(): void {
    this.wake?.();
  }

  close(): void {
    this.isClosed = true;
    this.wake?.();
    this.cancelBody?.();
  }

  /** A failing body aborts the connection, so that the client cannot mistake a part for the whole. */
  private async sendStream(body: ReadableStream<Uint8Array>, isChunked: boolean): Promise<void> {
    const reader = body.getReader();
    this.cancelBody = () => void reader.cancel().catch(reportBodyError);
    reader.closed.catch((error: unknown) => {
      this.cancelBody = null;
      reportBodyError(error);
      this.stream.destroy();
    });
    if (this.isClosed) this.cancelBody();
    let step = "sent";
    while (!this.isClosed && step === "sent") step = await this.sendChunk(reader, isChunked);
    if (step === "failed") return this.stream.destroy();
    if (isChunked) this.write("0\r\n\r\n");
    this.cancelBody = null;
  }

  /** A separate call, because a waiting loop would keep its last chunk in memory. */
  private async sendChunk(
    reader: ReadableStreamDefaultReader<Uint8Array>,
    isChunked: boolean,
  ): Promise<"sent" | "ended" | "failed"> {
    this.idleSince = performance.now();
    const next = await reader.read().catch(() => null); // reported by the caller
    this.idleSince = null;
    const part = next?.value instanceof ChunkPart ? next.value : null;
    if (next === null || (this.isInChunk && part === null)) return "failed";
    if (next.done) return "ended";
    const { length } = next.value;
    if (!isChunked) await this.writeSlices("", next.value, "");
    else if (length > 0) {
      const restBytes = part?.restBytes ?? 0;
      const start = this.isInChunk ? "" : `${(length + restBytes).toString(16)}\r\n`;
      this.isInChunk = restBytes > 0;
      await this.writeSlices(start, next.value, this.isInChunk ? "" : "\r\n");
    }
    return "sent";
  }

  private async writeSlices(start: string, bytes: Uint8Array, end: string): Promise<void> {
    for (let at = 0; at < bytes.length && !this.isClosed; at += unsentBytesMax) {
      const slice = bytes.subarray(at, at + unsentBytesMax);
      const isLast = at + slice.length === bytes.length;
      if (at === 0 || isLast) this.write(at === 0 ? start : "", slice, isLast ? end : "");
      else this.stream.write(slice);
      if (!this.isFull()) continue;
      this.stream.setQueuedBytes?.(bytes.length); // the slices that were sent stay in memory too
      await this.waitForDrain();
    }
    this.stream.setQueuedBytes?.(0);
  }

  private isFull(): boolean {
    return !this.isClosed && this.stream.bufferedBytes > unsentBytesMax;
  }

  private async waitForDrain(): Promise<void> {
    while (this.isFull()) await new Promise<void>((resolve) => (this.wake = resolve));
  }
}

/** HTTP/1.0 has no chunked encoding: closing the connection ends the body. */
function withoutTransferEncoding(headers: ServerResponse["headers"]): ServerResponse["headers"] {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name !== "transfer-encoding"));
}
