/** The environment of an experiment: a cluster, the events of its nodes, and the output of its steps. */
import { ClusterEvents } from "../../client/cluster_events.ts";
import type { Context } from "../../context.ts";
import type { EventKind, FactsOf, NodeEvent, ReceivedEvent } from "../../../src/events/mod.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** How many milliseconds an event may take on a busy machine. */
const patienceMs = 20_000;
const lookMs = 30;
/** Exceeds the node's batching delay plus the timeline's reordering delay. Milliseconds. */
const settleMs = 450;

/** A check of an experiment failed. The message is a sentence without a full stop. */
export class FailedCheck extends Error {}

/** A busy machine caused unplanned events, so the experiment is inconclusive and is repeated. */
export class Disturbed extends Error {}

/** Receives the output of an experiment. */
export interface Audience {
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
  private audience: Audience | null = null;
  private isSteady = false;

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
    void this.pass();
  }

  close(): void {
    this.isWatching = false;
    this.events.stop();
  }

  /** Starts an experiment, whose events go to `audience`. */
  async begin(audience: Audience): Promise<void> {
    await this.settle(); // flush the events of the previous experiment
    this.seen = [];
    this.isSteady = false;
    this.audience = audience;
  }

  /** From now on, the election of another leader ends all waits and makes the experiment inconclusive. */
  expectOneLeader(): void {
    this.isSteady = true;
  }

  private checkSteadiness(): void {
    if (!this.isSteady) return;
    const hasLostLeader = this.all("stepped-down", ({ facts }) => facts.role === "leader").length > 0;
    if (hasLostLeader || this.all("elected").length > 0)
      throw new Disturbed("late heartbeats caused an unplanned election");
  }

  /** Waits for recent events to arrive. */
  async settle(): Promise<void> {
    await sleep(settleMs);
  }

  end(): void {
    this.audience = null;
  }

  private async pass(): Promise<void> {
    while (this.isWatching) {
      for (const event of this.events.takeSettled()) {
        this.seen.push(event);
        this.audience?.event(event, this.events.timeOf(event));
      }
      await sleep(lookMs);
    }
  }

  /** Announces a step and runs it. */
  async step<T>(text: string, work: () => Promise<T>): Promise<T> {
    await this.audience?.step(text);
    return work();
  }

  /** All events of a kind since the experiment began that `isWanted`. */
  all<K extends EventKind>(kind: K, isWanted: (event: EventOf<K>) => boolean = () => true): readonly EventOf<K>[] {
    return this.seen.flatMap(({ known }) => (known !== null && isOf(known, kind) && isWanted(known) ? [known] : []));
  }

  /** Waits for the first matching event. `what` is the failure message on a timeout. */
  async event<K extends EventKind>(
    kind: K,
    isWanted: (event: EventOf<K>) => boolean,
    what: string,
  ): Promise<EventOf<K>> {
    return this.until(() => this.all(kind, isWanted)[0] ?? null, what);
  }

  /** Polls `look` until it returns a value. */
  async until<T>(look: () => T | null, what: string): Promise<T> {
    const deadline = performance.now() + patienceMs;
    for (;;) {
      this.checkSteadiness();
      const found = look();
      if (found !== null) return found;
      if (performance.now() > deadline) throw new FailedCheck(`${what} within ${String(patienceMs / 1000)} s`);
      await sleep(lookMs);
    }
  }

  check(holds: boolean, otherwise: string): void {
    this.checkSteadiness();
    if (!holds) throw new FailedCheck(otherwise);
  }
}

function isOf<K extends EventKind>(event: NodeEvent, kind: K): event is EventOf<K> {
  return event.kind === kind;
}
