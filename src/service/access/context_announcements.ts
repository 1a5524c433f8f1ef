/** Tells the clients that ask for it when their context is outdated: in a response header, or by a push on `/rpc`. */
import { contextHeader, encodePush, pushId } from "../../client/context/announcement.ts";
import type { ClientCertificate } from "../../net/http/client_connection.ts";
import type { ServerRequest } from "../../net/http/types.ts";
import { recordedLineage } from "../cluster/lineage.ts";
import type { ServiceContext } from "../context.ts";
import { contextDigest, contextDigests } from "./client_context.ts";

/** The header for the response to `request`, if that names another digest than this node's. */
export function announcementFor(
  context: ServiceContext,
  request: ServerRequest,
): Readonly<Record<string, string>> | null {
  const handled = request.headers.get(contextHeader);
  if (handled === null) return null;
  const digest = contextDigest(context, request.client.certificate);
  return digest === handled ? null : { [contextHeader]: digest };
}

type Push = (frame: { readonly requestId: number; readonly body: Uint8Array }) => void;

interface Subscriber {
  readonly certificate: ClientCertificate | null;
  readonly push: Push;
  /** The digest that the client has named, or was last sent. */
  digest: string;
}

/** A certificate becomes due without any entry, so the digests are compared periodically. Milliseconds. */
const checkIntervalMs = 1000;

export class ContextPushes {
  private readonly subscribers = new Set<Subscriber>();
  private cancelTimer: (() => void) | null = null;

  constructor(private readonly context: ServiceContext) {}

  /**
   * Pushes each new digest if `handshake` asks for that, the first one before any response. Returns the function to call when
   * the connection closes.
   */
  subscribe(handshake: ServerRequest, push: Push): () => void {
    const digest = handshake.headers.get(contextHeader);
    if (digest === null) return () => undefined;
    const subscriber = { certificate: handshake.client.certificate, push, digest };
    this.subscribers.add(subscriber);
    if (this.cancelTimer === null) this.schedule();
    this.announce(subscriber, contextDigest(this.context, subscriber.certificate));
    return () => {
      this.subscribers.delete(subscriber);
      if (this.subscribers.size > 0) return;
      this.cancelTimer?.();
      this.cancelTimer = null;
    };
  }

  private schedule(): void {
    const { clock } = this.context;
    this.cancelTimer = clock.at(clock.now() + checkIntervalMs, () => {
      this.schedule();
      const digestFor = contextDigests(this.context);
      for (const subscriber of this.subscribers) this.announce(subscriber, digestFor(subscriber.certificate));
    });
  }

  private announce(subscriber: Subscriber, digest: string): void {
    if (digest === subscriber.digest) return;
    const { node } = this.context;
    subscriber.digest = digest;
    const cluster = { cluster_id: node.clusterId, lineage: recordedLineage(node.records) };
    subscriber.push({ requestId: pushId, body: encodePush({ digest, cluster }) });
  }
}
