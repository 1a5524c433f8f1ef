/** The keys that exist when a watch over HTTP begins: as events of one revision, read page by page at the client's speed. */
import { eventJson } from "../../../client/watch/event_json.ts";
import { nextStart } from "../../../lib/key_order.ts";
import type { Call } from "../../../service/call.ts";
import type { KeyRange } from "../../../wire/mod.ts";
import type { Exchange } from "../request/exchange.ts";
import { pageSize } from "../../../lib/simulation.ts";
import { pagesOf } from "../../../lib/pages.ts";
import { listKeys } from "../../../service/keys/keys.ts";

/** Bounds the work of one turn. */
const pageKeysMax = 4096;

export interface WatchState {
  readonly revision: number;
  /** Only the last event has an id, so an interrupted stream restarts from the first. */
  readonly events: AsyncIterator<string, void>;
}

/** Reads the first page. Rejects like any other read. */
export async function readState(exchange: Exchange, range: KeyRange): Promise<WatchState> {
  const { clock, limits } = exchange.context;
  const read = async (call: Call, start: Uint8Array, revision: number | null) => {
    const query = { start, end: range.end, limit: pageSize(pageKeysMax), keysOnly: false, revision };
    const page = await listKeys(call, { ...query, consistency: "linearizable" });
    return { ...page, revision: revision ?? page.revision, next: nextStart(page.more, page.items.at(-1)?.key) };
  };
  const first = await read(exchange, range.start, null);
  const pages = pagesOf({ start: range.start }, async ({ start, revision }) =>
    revision === null ? first : read({ ...exchange, deadline: clock.now() + limits.timeoutMsDefault }, start, revision),
  );
  async function* events(): AsyncGenerator<string, void> {
    for await (const { revision, items, next } of pages) {
      const events = items.map(({ key, state }) =>
        eventJson({ key, modRevision: state.modRevision, now: state, previous: null }),
      );
      const data = { revision, initial: true, events, ...(next !== null && { more: true }) };
      yield `${next === null ? `id: ${revision}\n` : ""}data: ${JSON.stringify(data)}\n\n`;
    }
  }
  return { revision: first.revision, events: events() };
}
