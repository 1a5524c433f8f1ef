/** The Watch service of etcd: any number of watches on one stream, each with every change once and in order. */
import { grpcCodes, type GrpcStatus } from "../../net/http2/mod.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { etcdError, statusOfError } from "./errors.ts";
import { WatchRequest, WatchResponse, type WatchCreateRequest } from "./proto/kv_messages.ts";
import type { MessageOf } from "./proto/schema.ts";
import { type Rpc, type RpcCall, type Sink, streaming, type StreamReceiver } from "./rpc.ts";
import { keepKnown, problemWithWatch } from "./permission.ts";
import { newestRevision } from "./commands.ts";
import { ProaError } from "../../lib/errors.ts";
import { queryOf, RangeWatch } from "./range_watch.ts";

/** How long a cluster may be without a leader before clients that ask for one are told. Milliseconds. */
const leaderlessMsMax = 3000;
/** Stands for all watches of a stream, and for none. */
const noWatch = -1;

export function watchService(): readonly Rpc[] {
  return [
    streaming(
      ["/etcdserverpb.Watch/Watch", "/v3/watch"],
      WatchRequest,
      WatchResponse,
      ({ context, metadata }, sink) => {
        return new WatchStream(context, metadata, sink);
      },
    ),
  ];
}

class WatchStream implements StreamReceiver<MessageOf<typeof WatchRequest>> {
  private readonly watches = new Map<number, RangeWatch>();
  private nextId = 0;
  private readonly stopListening: () => void;
  private cancelTimer: (() => void) | null = null;
  private checked: Promise<void> = Promise.resolve();

  constructor(
    private readonly context: EtcdContext,
    metadata: RpcCall["metadata"],
    private readonly sink: Sink<Partial<WatchResponse>>,
  ) {
    const needsLeader = metadata("hasleader") === "true";
    this.stopListening = needsLeader ? this.watchLeader() : (): void => undefined;
  }

  /** Where the cluster has users, or the space is elsewhere, each request waits until those before it were looked at. */
  message(request: MessageOf<typeof WatchRequest>): void {
    const { access, node, group } = this.context.service;
    const isHere = node.hosts(group);
    if (!access.rules.enabled && isHere) return this.take(request);
    this.checked = this.checked.then(async () => {
      if (!isHere) await this.findRevision();
      const { create_request: create } = request;
      const query = create === null ? null : queryOf(create, { from: 0 });
      const problem = query === null ? null : await problemWithWatch(this.context, query);
      if (problem === null) {
        keepKnown(this.context);
        this.take(request);
      } else this.refuse(asGoError(statusOfError(problem, this.context.user)));
    });
  }

  /** What happens from now on: a node without the space learns from others which revision that is. */
  private async findRevision(): Promise<void> {
    try {
      await newestRevision(this.context.store);
    } catch (error) {
      if (!(error instanceof ProaError)) throw error; // the watch itself will say it
    }
  }

  private take({
    create_request: create,
    cancel_request: cancel,
    progress_request: progress,
  }: MessageOf<typeof WatchRequest>): void {
    if (create !== null) this.create(create);
    else if (cancel !== null) this.cancel(cancel.watch_id);
    else if (progress !== null) void this.report();
  }

  /** What was asked for is still delivered. */
  ended(): void {
    // Nothing ends with it: clients that only listen close their side.
  }

  drained(): void {
    for (const watch of this.watches.values()) watch.resume();
  }

  cancelled(): void {
    this.stopListening();
    this.cancelTimer?.();
    for (const watch of this.watches.values()) watch.stop();
    this.watches.clear();
  }

  private create(request: WatchCreateRequest): void {
    const { watch_id: wanted, start_revision: start } = request;
    if (isEmptyRange(request)) return this.refuse("mvcc: watcher range is empty");
    if (wanted !== 0 && this.watches.has(wanted))
      return this.refuse("mvcc: duplicate watch ID provided on the WatchStream");
    while (wanted === 0 && this.watches.has(this.nextId)) this.nextId++;
    const id = wanted === 0 ? this.nextId++ : wanted;
    const header = headerOf(this.context);
    this.sink.send({ header, watch_id: id, created: true });
    const watch = new RangeWatch(this.context, request, {
      id,
      from: start === 0 ? header.revision + 1 : start,
      sink: this.sink,
      ended: () => this.watches.delete(id),
    });
    this.watches.set(id, watch);
    watch.resume();
  }

  private refuse(reason: string): void {
    const header = headerOf(this.context);
    this.sink.send({ header, watch_id: noWatch, created: true, canceled: true, cancel_reason: reason });
  }

  private cancel(id: number): void {
    const watch = this.watches.get(id);
    if (watch === undefined) return;
    watch.stop();
    this.watches.delete(id);
    this.sink.send({ header: headerOf(this.context), watch_id: id, canceled: true });
  }

  /** Says up to which revision nothing is missing on any watch of the stream. */
  private async report(): Promise<void> {
    const { revision } = headerOf(this.context);
    await Promise.all([...this.watches.values()].map((watch) => watch.reach(revision)));
    this.sink.send({ header: headerOf(this.context, revision), watch_id: noWatch });
  }

  /** Ends the stream once there has been no leader for a while: the client then asks another node. */
  private watchLeader(): () => void {
    const { node, router, group, clock } = this.context.service;
    const look = (): void => {
      const hasLeader = router.viewOf(group).leader !== null;
      if (hasLeader) this.cancelTimer?.();
      if (hasLeader) this.cancelTimer = null;
      else
        this.cancelTimer ??= clock.at(clock.now() + leaderlessMsMax, () => {
          this.cancelled();
          this.sink.end(etcdError("noLeader"));
        });
    };
    look();
    return node.onChange(look);
  }
}

function isEmptyRange({ key, range_end: end }: WatchCreateRequest): boolean {
  const isOpen = end.length === 0 || (end.length === 1 && end[0] === 0);
  return !isOpen && Buffer.compare(key, end) >= 0;
}

/** The text of a status as a server in Go has it, which clients look for in the reason why a watch ended. */
function asGoError(status: GrpcStatus | null): string {
  const { code, message } = status ?? { code: grpcCodes.unknown, message: "" };
  const [name = "unknown"] = Object.entries(grpcCodes).find(([, number]) => number === code) ?? [];
  return `rpc error: code = ${name.charAt(0).toUpperCase()}${name.slice(1)} desc = ${message}`;
}
