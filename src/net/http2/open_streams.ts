/** Counts the memory of the open streams of one connection, apart from their messages. */
import { type Holding, type Holdings, openCostOf } from "../../lib/memory/mod.ts";
import { type ClientConnection, sourceOf } from "../http/client_connection.ts";
import type { HeaderField } from "./static_table.ts";

/** The cost of a connection covers this much, so the streams of other connections cannot keep it from calling. */
const prepaidBytes = 12 * 1024;

export class OpenStreams {
  private bytes = 0;
  private stateBytes = 0;
  private readonly holding: Holding;

  constructor(
    private readonly holdings: Holdings,
    client: ClientConnection,
  ) {
    this.holding = holdings.open("calls", { owner: sourceOf(client), connection: client });
  }

  /** Returns null, or else charges nothing and returns why the stream is refused. */
  add(bytes: number): string | null {
    if (!this.holding.tryResize(Math.max(0, this.bytes + bytes - prepaidBytes)))
      return this.holdings.refuse("start the call").message;
    this.bytes += bytes;
    return null;
  }

  delete(bytes: number): void {
    this.bytes -= bytes;
    this.holding.resize(Math.max(0, this.bytes - prepaidBytes));
  }

  /** Records what the connection keeps besides its streams, such as an incomplete frame. */
  setStateBytes(bytes: number): void {
    this.delete(this.stateBytes - bytes);
    this.stateBytes = bytes;
  }
}

/** The memory of these request headers. */
export function fieldBytesOf(fields: readonly HeaderField[]): number {
  const bytes = fields.reduce((sum, { name, value }) => sum + name.length + value.length, 0);
  return openCostOf("http2State", { bytes, items: fields.length });
}
