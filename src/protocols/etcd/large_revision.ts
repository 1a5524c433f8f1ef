/**
 * Sends a watch the events of one revision that is too large to gather. etcd's clients resume after the last revision that
 * they have seen, so a revision must arrive as one response: in fragments if the watch accepts them, and otherwise as one
 * message whose parts are encoded while the client reads.
 */
import type { Reservation } from "../../lib/memory/mod.ts";
import { mark } from "../../lib/simulation.ts";
import { sizeText } from "../../lib/size.ts";
import { grpcCodes } from "../../net/http2/mod.ts";
import { EtcdError } from "./errors.ts";
import { bytesOf, type Recipient, type WatchOutbox } from "./watch_outbox.ts";

/** The largest message that gRPC clients accept, less room for the header. Bytes. */
const messageBytesMax = 2 ** 31 - 1024;

export interface LargeRevision {
  readonly outbox: WatchOutbox;
  readonly recipient: Recipient & { readonly isStopped: boolean };
  /** For the header. */
  readonly revision: number;
  /** Reads the encoded events from the start, page by page. `memory` holds the current page. */
  readonly pages: () => AsyncIterable<readonly Uint8Array[]>;
  readonly memory: Reservation;
}

/** Returns the reason for cancelling the watch, or null. Rejects as `pages` does, or with an error that ends the stream. */
export async function sendLargeRevision(large: LargeRevision): Promise<string | null> {
  mark("etcd: revision sent in parts");
  const { outbox, recipient } = large;
  if (recipient.takesFragments) return outbox.exclusively(() => sendFragments(large));
  let bytes = 0;
  for await (const events of large.pages()) bytes += bytesOf(events);
  if (bytes > messageBytesMax) return tooLargeReason(messageBytesMax);
  return bytes === 0 || recipient.isStopped ? null : outbox.exclusively(() => sendParts(large, bytes));
}

/** Why a watch ends whose revision cannot be one message. */
export function tooLargeReason(bytesMax: number): string {
  const remedy = 'create the watch with "fragment", or without "prev_kv"';
  return `etcdserver: the events of one revision exceed ${sizeText(bytesMax)}: ${remedy}`;
}

/** The last event is held back, because only the last fragment may lack its flag. */
async function sendFragments({ outbox, recipient, revision, pages, memory }: LargeRevision): Promise<null> {
  let rest: readonly Uint8Array[] = [];
  for await (const page of pages()) {
    const events = [...rest, ...page];
    rest = events.splice(-1);
    if (events.length > 0) outbox.send(recipient, { events, revision }, { hasMore: true });
    await outbox.whenRead(memory);
  }
  if (rest.length > 0) outbox.send(recipient, { events: [...rest], revision });
  return null;
}

/** A message that has begun cannot be followed by anything else, so each failure ends the stream. */
async function sendParts({ outbox, recipient, revision, pages, memory }: LargeRevision, bytes: number): Promise<null> {
  let restBytes = bytes;
  outbox.beginMessage(recipient, revision, bytes);
  try {
    for await (const events of pages()) {
      const part = Buffer.concat(events);
      if (part.length > restBytes) throw interrupted();
      restBytes -= part.length;
      if (part.length > 0) outbox.continueMessage(part, restBytes);
      if (restBytes === 0) return null;
      await outbox.whenRead(memory);
    }
  } catch (error) {
    if (!(error instanceof CompactedError)) throw error;
  }
  throw interrupted();
}

/** The history no longer has the changes. `revision` is the oldest from which a watch can start. */
export class CompactedError extends Error {
  constructor(readonly revision: number) {
    super("the revision is compacted");
  }
}

/** Clients resume their watches after this status. */
function interrupted(): EtcdError {
  return new EtcdError(grpcCodes.unavailable, "etcdserver: the revision was compacted while its events were sent");
}
