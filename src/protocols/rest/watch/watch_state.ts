/** The keys that exist when a watch over HTTP begins: as events of one revision, read page by page at the client's speed. */
import { eventJson } from "../../../client/watch/event_json.ts";
import { ByteWriter } from "../../../lib/byte_writer.ts";
import { successor } from "../../../lib/key_order.ts";
import { submit } from "../../../service/call.ts";
import { type KeyRange, readRangeResponse, writeRange } from "../../../wire/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { pageSize } from "../../../lib/simulation.ts";

/** One page of the state, at the revision of the first one. */
interface StatePage {
  readonly revision: number;
  readonly events: readonly Readonly<Record<string, unknown>>[];
  /** The start of the page that follows; null on the last one. */
  readonly next: Uint8Array | null;
}

/** Bounds the work of one turn. */
const pageKeysMax = 4096;

export class WatchState {
  private page: StatePage;

  private constructor(
    private readonly exchange: Exchange,
    private readonly range: KeyRange,
    first: StatePage,
  ) {
    this.page = first;
  }

  /** Reads the first page. Rejects like any other read. */
  static async begin(exchange: Exchange, range: KeyRange): Promise<WatchState> {
    return new WatchState(exchange, range, await readPage(exchange, range, null));
  }

  get revision(): number {
    return this.page.revision;
  }

  /**
   * The next event, and whether it is the last. Only the last has an id, so an interrupted stream restarts from the
   * first.
   */
  async next(): Promise<{ readonly text: string; readonly isLast: boolean }> {
    const { revision, events, next } = this.page;
    const isLast = next === null;
    const data = { revision, initial: true, events, ...(!isLast && { more: true }) };
    if (!isLast) {
      const { context } = this.exchange;
      const deadline = context.clock.now() + context.limits.timeoutMsDefault;
      this.page = await readPage({ ...this.exchange, deadline }, { start: next, end: this.range.end }, revision);
    }
    return { text: `${isLast ? `id: ${revision}\n` : ""}data: ${JSON.stringify(data)}\n\n`, isLast };
  }
}

function readPage(exchange: Exchange, range: KeyRange, revision: number | null): Promise<StatePage> {
  const writer = new ByteWriter();
  writeRange(writer, { ...range, limit: pageSize(pageKeysMax), keysOnly: false, revision });
  const batch = { kind: "read", consistency: "linearizable", count: 1, body: writer.peek() } as const;
  return submit(exchange, batch, (reader) => {
    const { revision: newest, more, items } = readRangeResponse(reader);
    const events = items.map(({ key, state }) =>
      eventJson({ key, modRevision: state.modRevision, now: state, previous: null }),
    );
    const last = items.at(-1);
    return { revision: revision ?? newest, events, next: more && last !== undefined ? successor(last.key) : null };
  });
}
