/** A WebSocket of the `ws` package that exchanges JSON messages. */
import WebSocket from "ws";
import { until } from "../../helpers/until.ts";

type Message = Readonly<Record<string, unknown>>;

export class JsonSocket {
  /** The text messages that were not taken yet. */
  readonly messages: Message[] = [];
  /** Resolves with the close code. */
  readonly closed: Promise<number>;

  private constructor(readonly raw: WebSocket) {
    raw.on("message", (data: Buffer, isBinary: boolean) => isBinary || this.messages.push(JSON.parse(String(data))));
    this.closed = new Promise((resolve) => raw.on("close", resolve));
  }

  static open(url: string, protocols: readonly string[] = [], options: object = {}): Promise<JsonSocket> {
    const socket = new JsonSocket(new WebSocket(url, [...protocols], options));
    return new Promise((resolve, reject) => socket.raw.on("open", () => resolve(socket)).on("error", reject));
  }

  send(request: object): void {
    this.raw.send(JSON.stringify(request));
  }

  async next(): Promise<Message> {
    await until("a message arrives", () => this.messages.length > 0);
    return this.messages.shift() ?? {};
  }
}
