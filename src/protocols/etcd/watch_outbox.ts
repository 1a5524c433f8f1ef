/** Encodes each event once for all watches, and sends the events of one stream as fast as its client reads them. */
import { ByteWriter, written } from "../../lib/byte_writer.ts";
import type { Change } from "../../wire/mod.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { keyValueOf } from "./key_values.ts";
import { etcdLeaseId } from "./lease_ids.ts";
import { writeMessage, writeVarint } from "./proto/binary.ts";
import { eventTypes, WatchResponse } from "./proto/kv_messages.ts";
import type { Id } from "./proto/schema.ts";
import { sendEncoded, type Sink } from "./rpc.ts";
import { messageBytesMaxOf } from "./settings.ts";
import { mark, pageSize } from "../../lib/simulation.ts";

/** Events are queued while the client has more than this unread. Bytes. */
const unreadBytesMax = 256 * 1024;
/** Beyond this, watches stop queueing and read the history later. An event counts once, however many share it. Bytes. */
const queuedBytesMax = 2 * 1024 * 1024;
const referenceBytes = 8;

/** Protobuf tags of the varint fields that differ between responses with the same events. */
const watchIdTag = WatchResponse.fields.watch_id.number * 8;
const fragmentTag = WatchResponse.fields.fragment.number * 8;

const encoded = { plain: new WeakMap<Change, Uint8Array>(), withPrevious: new WeakMap<Change, Uint8Array>() };
const scratch = new ByteWriter();

/** The change as one element of `WatchResponse.events`. */
export function encodeEvent(change: Change, wantsPrevious: boolean): Uint8Array {
  const previous = wantsPrevious ? change.previous : null;
  const cache = previous === null ? encoded.plain : encoded.withPrevious;
  const known = cache.get(change);
  if (known !== undefined) return known;
  const { key, state, aliases } = change;
  const event = {
    type: eventTypes.indexOf(state.version === 0 ? "DELETE" : "PUT"),
    kv: { ...keyValueOf(key, state), lease: etcdLeaseId(state.lease, aliases?.[0]) },
    prev_kv:
      previous === null ? null : { ...keyValueOf(key, previous), lease: etcdLeaseId(previous.lease, aliases?.[1]) },
  };
  scratch.reset();
  writeMessage(scratch, WatchResponse, { events: [event] });
  const bytes = scratch.copied();
  cache.set(change, bytes);
  return bytes;
}

export interface Recipient {
  readonly id: Id;
  readonly takesFragments: boolean;
}

/** The encoded events of whole revisions. `revision` is for the header, and no event is newer. */
interface Batch {
  readonly events: Uint8Array[];
  revision: number;
}

export class WatchOutbox {
  /** The highest revision in any header that was sent. */
  sentRevision = 0;
  private readonly queued = new Map<Recipient, Batch>();
  private readonly counted = new Set<Uint8Array>();
  private queuedBytes = 0;
  private header: { readonly revision: number; readonly bytes: Uint8Array } | null = null;
  private isSending = false;

  constructor(
    private readonly context: EtcdContext,
    private readonly sink: Sink<Partial<WatchResponse>>,
  ) {}

  /** Whether every event was sent and the client has room for more. */
  get isIdle(): boolean {
    return this.queued.size === 0 && !this.isSending && this.sink.unreadBytes <= pageSize(unreadBytesMax);
  }

  get isFull(): boolean {
    return this.queuedBytes > pageSize(queuedBytesMax);
  }

  /** Sends a response without events. */
  notify(response: Partial<WatchResponse>, revision?: number): void {
    const header = headerOf(this.context, revision);
    this.sentRevision = Math.max(this.sentRevision, header.revision);
    this.sink.send({ ...response, header });
  }

  /** Takes ownership of `batch`. */
  add(recipient: Recipient, batch: Batch): void {
    if (this.isIdle) return this.send(recipient, batch);
    mark("etcd: events queued for a slow client");
    const earlier = this.queued.get(recipient);
    if (earlier === undefined) this.queued.set(recipient, batch);
    else earlier.revision = batch.revision;
    for (const event of batch.events) {
      earlier?.events.push(event);
      this.queuedBytes += referenceBytes + (this.counted.has(event) ? 0 : event.length);
      this.counted.add(event);
    }
  }

  discard(recipient: Recipient): void {
    this.queued.delete(recipient);
  }

  flush(): void {
    if (this.isSending) return;
    for (const [recipient, batch] of this.queued) {
      if (this.sink.unreadBytes > pageSize(unreadBytesMax)) return;
      this.queued.delete(recipient);
      this.send(recipient, batch);
    }
    this.counted.clear();
    this.queuedBytes = 0;
  }

  private send({ id, takesFragments }: Recipient, { events, revision }: Batch): void {
    const header = this.headerAt(revision);
    const parts = takesFragments
      ? fragmentsOf(events, messageBytesMaxOf(this.context.settings) - header.length)
      : [events];
    this.sentRevision = Math.max(this.sentRevision, revision);
    this.isSending = true; // The sink may report free room from inside a send.
    for (const part of parts) {
      const write = (writer: ByteWriter): void => {
        writer.bytes(header);
        writer.u8(watchIdTag);
        writeVarint(writer, id);
        if (part !== parts.at(-1)) writer.bytes(Uint8Array.of(fragmentTag, 1));
        for (const event of part) writer.bytes(event);
      };
      sendEncoded(this.sink, WatchResponse, write);
    }
    this.isSending = false;
  }

  private headerAt(revision: number): Uint8Array {
    if (this.header?.revision !== revision) {
      const header = headerOf(this.context, revision);
      this.header = { revision, bytes: written(writeMessage, WatchResponse, { header }) };
    }
    return this.header.bytes;
  }
}

/** Each fragment is smaller than `bytesMax` or has a single event. */
function fragmentsOf(events: readonly Uint8Array[], bytesMax: number): readonly (readonly Uint8Array[])[] {
  const fragments: Uint8Array[][] = [];
  let bytes = Infinity;
  for (const event of events) {
    if (bytes + event.length >= bytesMax) {
      fragments.push([]);
      bytes = 0;
    }
    fragments.at(-1)?.push(event);
    bytes += event.length;
  }
  return fragments;
}
