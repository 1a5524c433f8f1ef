/** Responds to a gRPC range in key order from the local replica. The response is never in memory as a whole. */
import { ByteWriter, written } from "../../lib/byte_writer.ts";
import type { MessageSource } from "../../net/http2/mod.ts";
import type { RangeCursor } from "../../store/groups/mod.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { rangeOf } from "./key_values.ts";
import { etcdLeaseId } from "./lease_ids.ts";
import { writeMessage } from "./proto/binary.ts";
import { type RangeRequest, RangeResponse } from "./proto/kv_messages.ts";
import { itemBytes, writeItem } from "./proto/stored_key_value.ts";
import { isPlain, readRange, tooLarge } from "./ranges.ts";
import { eventLoop, nextTurn } from "../../lib/event_loop.ts";

/** The largest message that gRPC clients accept. */
const messageBytesMax = 2 ** 31 - 1;
/** How many keys are measured in one event-loop turn. */
const turnKeysMax = 4096;
/** How much of a response with values on disk is read before it begins. Bytes. */
const checkedBytesMin = 256 * 1024;

/** Returns null if the request must take the general path, which also reports a revision that was just compacted. */
export async function streamRange(context: EtcdContext, request: RangeRequest): Promise<MessageSource | null> {
  const { node, group } = context.service;
  if (request.count_only || !isPlain(request) || !node.hosts(group)) return null;
  if (node.corruptionOf(group) !== null) return null; // a stream cannot be redirected, nor end with a status
  // The count passes the request pipeline, which authorizes and audits the range and waits for the read index.
  const { revision, count } = await readRange(context.store, { ...request, count_only: true });
  const limit = request.limit > 0 ? request.limit : Infinity;
  const head = written(writeMessage, RangeResponse, { header: headerOf(context, revision) });
  const tail = written(writeMessage, RangeResponse, { more: count > limit, count });
  const range = { ...rangeOf(request.key, request.range_end), revision: request.revision || revision, limit };
  const cursor = node.hosts(group) ? node.openRange(group, range) : null;
  if (cursor === null) return null;
  let source: MessageSource | null = null;
  try {
    source = await measureRange(cursor, { head, tail }, request.keys_only);
    return source;
  } finally {
    if (source === null) cursor.close();
  }
}

async function measureRange(
  cursor: RangeCursor,
  { head, tail }: { readonly head: Uint8Array; readonly tail: Uint8Array },
  keysOnly: boolean,
): Promise<MessageSource | null> {
  let bytes = head.length + tail.length;
  for (;;) {
    const progress = cursor.collect(turnKeysMax, (key, state, alias) => {
      bytes += itemBytes(key, state, etcdLeaseId(state.lease, alias), keysOnly);
    });
    if (bytes > messageBytesMax) throw tooLarge(messageBytesMax);
    if (progress === "compacted") return null;
    if (progress === "complete") break;
    await nextTurn(eventLoop);
  }
  const writeItems = (writer: ByteWriter, bytesMin: number): void => {
    const write: Parameters<RangeCursor["next"]>[0] = (key, state, alias) =>
      writeItem(writer, key, state, etcdLeaseId(state.lease, alias), keysOnly);
    while (writer.length < bytesMin) if (!cursor.next(write)) return writer.bytes(tail);
  };
  const hasHoles = cursor.hasLargeValues && !keysOnly;
  const checksStart = hasHoles && cursor.hasUncachedValues;
  let start: Uint8Array | null = head;
  if (checksStart) {
    // Until the response begins, the general path can still take over a range with a corrupt value.
    const writer = new ByteWriter(Math.min(bytes, checkedBytesMin + 16 * 1024));
    writer.bytes(head);
    writeItems(writer, checkedBytesMin);
    if ((await new Promise((resolve) => complete(cursor.fill(writer), resolve))) !== null) return null;
    start = writer.peek();
  }
  return {
    bytes,
    writeNext(writer, bytesMin) {
      if (start !== null) writer.bytes(start);
      if (start === null || !checksStart) writeItems(writer, bytesMin);
      start = null;
    },
    ...(hasHoles && { complete: (writer, done) => complete(cursor.fill(writer), done) }),
    close: () => cursor.close(),
  };
}

function complete(load: ReturnType<RangeCursor["fill"]>, done: (error: Error | null) => void): void {
  if (load?.isWaiting === true) load.whenReady(() => done(load.error));
  else done(load?.error ?? null);
}
