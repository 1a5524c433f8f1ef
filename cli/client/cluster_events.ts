/** The events of all nodes of a cluster, in an order that never shows an effect before its cause. */
import type { Context } from "../context.ts";
import { type StreamEnd, NodeEvents } from "./node_events.ts";
import { type ReceivedEvent, CausalTimeline } from "../../src/events/mod.ts";
import type { ProaError } from "../../src/lib/errors.ts";

/** How long an event is held back for events of other nodes that may have caused it. Milliseconds. */
const holdMs = 250;

export interface EventServer {
  readonly id: number;
  /** The address of the node's service port. */
  readonly service: string;
}

export class ClusterEvents {
  private readonly timeline = new CausalTimeline();
  private readonly arrivals = new WeakMap<ReceivedEvent, number>();
  private readonly sources = new Map<number, NodeEvents>();
  /** How each node's first response ended. */
  private readonly ends = new Map<number, StreamEnd>();
  /** The error that ended the stream; null while more events may arrive. */
  problem: ProaError | null = null;

  /** `notify` receives human-readable messages about node failures. */
  constructor(
    private readonly context: Context,
    private readonly notify: (text: string) => void,
  ) {}

  /** Reads the retained events of those `servers` that have not been read yet. */
  async read(servers: readonly EventServer[]): Promise<void> {
    const newServers = new Map(servers.filter(({ id }) => !this.sources.has(id)).map((server) => [server.id, server]));
    await Promise.all([...newServers.values()].map((server) => this.readOne(server)));
  }

  private async readOne({ id, service }: EventServer): Promise<void> {
    const node = `node ${id}`;
    const source = new NodeEvents(service, this.context, {
      event: (event) => {
        this.arrivals.set(event, performance.now());
        this.timeline.add(event);
      },
      missed: () => this.notify(`${node} has already discarded some events before the next one`),
      lost: (end) => {
        if (end.kind === "noSpace") this.problem = end.error;
        else this.notify(`${node} ${failureText(end)}`);
      },
      reconnected: () => this.notify(`${node} is reachable again`),
    });
    this.sources.set(id, source);
    const end = await source.readRetained();
    this.ends.set(id, end);
    if (end.kind !== "ended") this.notify(`${node} ${failureText(end)}`);
  }

  /** How many nodes returned their events, and how many could not because they run an older build. */
  get responseCounts(): { readonly nodes: number; readonly unsupported: number } {
    const kinds = [...this.ends.values()].map(({ kind }) => kind);
    const count = (wantedKind: StreamEnd["kind"]): number => kinds.filter((kind) => kind === wantedKind).length;
    return { nodes: count("ended"), unsupported: count("untold") };
  }

  /** Follows new events on all nodes that were read, until {@link stop} has been called and the nodes disconnect. */
  follow(): void {
    for (const [id, end] of this.ends) {
      this.ends.delete(id);
      void this.sources.get(id)?.follow(end.kind !== "ended");
    }
  }

  stop(): void {
    for (const source of this.sources.values()) source.stop();
  }

  /** All received events that have not been taken yet, in order. */
  takeAll(): readonly ReceivedEvent[] {
    return this.timeline.take();
  }

  /** Like {@link takeAll}, but holds back recent events, whose causes may still arrive from other nodes. */
  takeSettled(): readonly ReceivedEvent[] {
    const latest = performance.now() - holdMs;
    return this.timeline.take((event) => (this.arrivals.get(event) ?? 0) <= latest);
  }

  /** Milliseconds since 1970, with the clocks of the nodes corrected where they contradict each other. */
  timeOf(event: ReceivedEvent): number {
    return this.timeline.timeOf(event);
  }
}

function failureText(end: StreamEnd): string {
  switch (end.kind) {
    case "ended":
      return "has stopped";
    case "untold":
      return "runs an older version of proa that does not report events";
    case "noSpace":
      return "does not host the space";
    case "failed":
      return `does not respond: ${end.reason}`;
  }
}
