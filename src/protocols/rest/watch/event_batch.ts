/** The changes of one poll as server-sent events. Streams that receive the same large changes share their encoding. */
import { eventJson } from "../../../client/watch/event_json.ts";
import { type Change, type ChangesPosition, haveSameChanges, readChangesResponse } from "../../../wire/mod.ts";

/** Encoding leaves garbage of several times this size, for each stream. Bytes. */
const sharedBytesMin = 16 * 1024;
/** Watchers of one key are spread over a few revisions. */
const recentMax = 8;

const utf8 = new TextEncoder();
let recent: readonly WeakRef<EventBatch>[] = [];

export class EventBatch {
  readonly changes: readonly Change[];
  private encoded: { readonly hasMore: boolean; readonly bytes: Uint8Array<ArrayBuffer> } | null = null;

  private constructor(private readonly response: Uint8Array) {
    ({ changes: this.changes } = readChangesResponse(response));
  }

  /** `response` may be reused afterwards. */
  static of(response: Uint8Array): EventBatch {
    if (response.length < sharedBytesMin) return new EventBatch(new Uint8Array(response));
    const known = recent
      .flatMap((batch) => batch.deref() ?? [])
      .find((batch) => haveSameChanges(batch.response, response));
    if (known !== undefined) return known;
    const batch = new EventBatch(new Uint8Array(response));
    recent = [new WeakRef(batch), ...recent].slice(0, recentMax);
    return batch;
  }

  /**
   * One event for each revision. A revision that continues at `next` has `more` and no id, so that no client treats it as
   * complete. The caller must not change the bytes.
   */
  encode(next: ChangesPosition): Uint8Array<ArrayBuffer> {
    const { changes } = this;
    const hasMore = changes.at(-1)?.state.modRevision === next.revision;
    if (this.encoded?.hasMore === hasMore) return this.encoded.bytes;
    let text = "";
    for (let at = 0; at < changes.length;) {
      const revision = changes[at]?.state.modRevision ?? 0;
      const begin = at;
      while (changes[at]?.state.modRevision === revision) at++;
      text += eventText(revision, changes.slice(begin, at), next.revision === revision);
    }
    this.encoded = { hasMore, bytes: utf8.encode(text) };
    return this.encoded.bytes;
  }
}

export function eventText(revision: number, changes: readonly Change[], more: boolean): string {
  const data = { revision, events: changes.map(jsonOf), ...(more && { more }) };
  return `${more ? "" : `id: ${revision}\n`}data: ${JSON.stringify(data)}\n\n`;
}

function jsonOf({ key, state, previous }: Change): Readonly<Record<string, unknown>> {
  return eventJson({ key, modRevision: state.modRevision, now: state.version === 0 ? null : state, previous });
}
