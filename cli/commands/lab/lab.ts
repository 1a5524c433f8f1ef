/** The environment of an experiment: a cluster, the events of its nodes, and the output of its steps. */
import { ClusterEvents } from "../../client/cluster_events.ts";
import type { Context } from "../../context.ts";
import type { EventKind, FactsOf, NodeEvent, ReceivedEvent } from "../../../src/events/mod.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** How many milliseconds an event may take on a busy machine. */
const eventTimeoutMs = 20_000;
const pollIntervalMs = 30;
/** Exceeds the node's batching delay plus the timeline's reordering delay. Milliseconds. */
const settleMs = 450;

/** A check of an experiment failed. The message is a sentence without a full stop. */
export class CheckFailedError extends Error {}

/** A busy machine caused unplanned events, so the experiment is inconclusive and is repeated. */
export class InconclusiveError extends Error {}

/** Receives the output of an experiment. */
export interface LabObserver {
  /** Announces the next step. Resolves when the step may run. */
  step(text: string): Promise<void>;
  event(event: ReceivedEvent, time: number): void;
}

type EventOf<K extends EventKind> = NodeEvent & { readonly kind: K; readonly facts: FactsOf<K> };

export class Lab {
  private readonly events: ClusterEvents;
  private isWatching = true;
  /** What happened since the experiment began. */
  seen: ReceivedEvent[] = [];
  private observer: LabObserver | null = null;
  private expectsStableLeader = false;

  constructor(
    readonly cluster: LabCluster,
    context: Context,
  ) {
    this.events = new ClusterEvents(context, () => undefined);
  }

  /** Listens to all nodes, whether they run or not. */
  async listen(): Promise<void> {
    await this.events.read(this.cluster.servers);
    this.events.follow();
    void this.forwardEvents();
  }

  close(): void {
    this.isWatching = false;
    this.events.stop();
  }

  /** Starts an experiment, whose events go to `observer`. */
  async begin(observer: LabObserver): Promise<void> {
    await this.settle(); // flush the events of the previous experiment
    this.seen = [];
    this.expectsStableLeader = false;
    this.observer = observer;
  }

  /** From now on, the election of another leader ends all waits and makes the experiment inconclusive. */
  expectOneLeader(): void {
    this.expectsStableLeader = true;
  }

  private checkStableLeader(): void {
    if (!this.expectsStableLeader) return;
    const hasLostLeader = this.all("stepped-down", ({ facts }) => facts.role === "leader").length > 0;
    if (hasLostLeader || this.all("elected").length > 0)
      throw new InconclusiveError("late heartbeats caused an unplanned election");
  }

  /** Waits for recent events to arrive. */
  async settle(): Promise<void> {
    await sleep(settleMs);
  }

  end(): void {
    this.observer = null;
  }

  private async forwardEvents(): Promise<void> {
    while (this.isWatching) {
      for (const event of this.events.takeSettled()) {
        this.seen.push(event);
        this.observer?.event(event, this.events.timeOf(event));
      }
      await sleep(pollIntervalMs);
    }
  }

  /** Announces a step and runs it. */
  async step<T>(text: string, work: () => Promise<T>): Promise<T> {
    await this.observer?.step(text);
    return work();
  }

  /** All events of a kind since the experiment began that `isWanted`. */
  all<K extends EventKind>(kind: K, isWanted: (event: EventOf<K>) => boolean = () => true): readonly EventOf<K>[] {
    return this.seen.flatMap(({ known }) =>
      known !== null && isOfKind(known, kind) && isWanted(known) ? [known] : [],
    );
  }

  /** Waits for the first matching event. `failureMessage` is the failure message on a timeout. */
  async event<K extends EventKind>(
    kind: K,
    isWanted: (event: EventOf<K>) => boolean,
    failureMessage: string,
  ): Promise<EventOf<K>> {
    return this.until(() => this.all(kind, isWanted)[0] ?? null, failureMessage);
  }

  /** Polls `poll` until it returns a value. */
  async until<T>(poll: () => T | null, failureMessage: string): Promise<T> {
    const deadline = performance.now() + eventTimeoutMs;
    for (;;) {
      this.checkStableLeader();
      const found = poll();
      if (found !== null) return found;
      if (performance.now() > deadline)
        throw new CheckFailedError(`${failureMessage} within ${eventTimeoutMs / 1000} s`);
      await sleep(pollIntervalMs);
    }
  }

  check(condition: boolean, failureMessage: string): void {
    this.checkStableLeader();
    if (!condition) throw new CheckFailedError(failureMessage);
  }
}

function isOfKind<K extends EventKind>(event: NodeEvent, kind: K): event is EventOf<K> {
  return event.kind === kind;
}
