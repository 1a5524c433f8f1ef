/** Reads the events of one node: first the retained events, then new ones, across restarts of the node. */
import type { Context } from "../context.ts";
import { clientOf } from "./client.ts";
import { parseServerError } from "../../src/client/http/server_error.ts";
import { readServerEvents } from "../../src/api/server_events.ts";
import { readEventJson, type ReceivedEvent } from "../../src/events/mod.ts";
import type { ProaError } from "../../src/lib/errors.ts";
import { parseJson } from "../../src/lib/json.ts";
import { sleep } from "../../src/lib/sleep.ts";
import { requestOf } from "../../src/api/build_request.ts";
import type { QueryInput } from "../../src/api/types.ts";

/** How long a node may take to respond, unless half of --timeout is longer. */
const timeoutMsMin = 2000;
/** The delay before reconnecting to a node. Milliseconds. */
const retryMs = 300;

/**
 * How a response ended. `untold`: the node's build has no events. `noSpace`: the space does not exist, or was deleted.
 */
export type StreamEnd =
  | { readonly kind: "ended" | "untold" }
  | { readonly kind: "failed"; readonly reason: string }
  | { readonly kind: "noSpace"; readonly error: ProaError };

export interface EventListener {
  event(event: ReceivedEvent): void;
  /** The node has discarded some events before the next one. */
  missed(): void;
  /** The node became unreachable, or was never reached. */
  lost(end: StreamEnd): void;
  reconnected(): void;
}

export class NodeEvents {
  private lastEventId: string | null = null;
  private isStopped = false;
  private isLost = false;

  constructor(
    private readonly endpoint: string,
    private readonly context: Context,
    private readonly listener: EventListener,
  ) {}

  /** Reads the node's retained events after the last one that was read. */
  readRetained(): Promise<StreamEnd> {
    return this.read({ follow: false });
  }

  /**
   * Follows the events until {@link stop} or until the space does not exist, and reconnects after failures. `isLost`:
   * whether the node is unreachable at the start.
   */
  async follow(isLost: boolean): Promise<void> {
    this.isLost = isLost;
    while (!this.isStopped) {
      const end = await this.read({});
      if (!this.isLost) this.listener.lost(end);
      this.isLost = true;
      if (end.kind === "noSpace") return;
      await sleep(retryMs);
    }
  }

  /** Ends {@link follow} when the current connection ends. */
  stop(): void {
    this.isStopped = true;
  }

  private async read(query: QueryInput<"GET /v1/events">): Promise<StreamEnd> {
    const timeoutMs = Math.max(timeoutMsMin, (this.context.globals.timeoutMs ?? 0) / 2);
    const client = clientOf(this.context, { endpoints: [this.endpoint], deadline: performance.now() + timeoutMs });
    const headers = this.lastEventId === null ? {} : { "last-event-id": this.lastEventId };
    let lastError: ProaError | null = null;
    const take = (body: ReadableStream<Uint8Array>): Promise<void> => {
      if (this.isLost) this.listener.reconnected();
      this.isLost = false;
      return readServerEvents(body, ({ event, data }) => {
        if (event === "missed" && isGap(data)) this.listener.missed();
        else if (event === "message") this.take(data);
        else if (event === "error") lastError = parseServerError(new TextEncoder().encode(data), 200);
      });
    };
    const result = await client.ask(
      this.endpoint,
      { ...requestOf("GET /v1/events", { query, headers }), take },
      timeoutMs,
    );
    if (result.kind === "failed") return result;
    const { status, body } = result.response;
    const error = status === 200 ? (lastError as ProaError | null) : parseServerError(body, status); // `take` has set it
    if (error?.code === "NO_SPACE") return { kind: "noSpace", error };
    if (status === 200) return { kind: "ended" };
    if (status === 404) return { kind: "untold" };
    return { kind: "failed", reason: error?.message ?? `HTTP ${status}` };
  }

  private take(data: string): void {
    const event = readEventJson(parseJson(new TextEncoder().encode(data)));
    if (event === null) return;
    this.lastEventId = event.json.id;
    this.listener.event(event);
  }
}

/** Whether events within one boot of the node are missing. A restart is visible without a note. */
function isGap(data: string): boolean {
  const [, after, before] = /"after":"(\d+)-\d+","before":"(\d+)-/.exec(data) ?? [];
  return after === before;
}
