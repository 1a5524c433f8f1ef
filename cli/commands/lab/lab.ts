/** What an experiment works with: a cluster, the events that its nodes tell, and a way to say what it does. */
import { ClusterEvents } from "../../client/cluster_events.ts";
import type { Context } from "../../context.ts";
import type { EventKind, FactsOf, NodeEvent, ReceivedEvent } from "../../../src/events/mod.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import type { LabCluster } from "./lab_cluster.ts";

/** How long an event may take where both cores are busy. Milliseconds. */
const patienceMs = 20_000;
const lookMs = 30;
/** Longer than events are gathered by their node, and held back for those of others. Milliseconds. */
const settleMs = 450;

/** What was to happen did not, or what must not happen did. The message says so as a sentence without a full stop. */
export class FailedCheck extends Error {}

/** The machine was so busy that something else happened meanwhile: the experiment says nothing, and is repeated. */
export class Disturbed extends Error {}

/** What the experiment tells whoever watches it. */
export interface Audience {
  /** The next thing that it does. Resolves when it may. */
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

  /** From now on events belong to an experiment that `audience` watches. */
  async begin(audience: Audience): Promise<void> {
    await this.settle(); // what has come is passed on first
    this.seen = [];
    this.isSteady = false;
    this.audience = audience;
  }

  /** From now on the experiment says something only while one leader leads on: waiting ends where another is elected. */
  expectOneLeader(): void {
    this.isSteady = true;
  }

  private checkSteadiness(): void {
    if (!this.isSteady) return;
    const hasLostLeader = this.all("stepped-down", ({ facts }) => facts.role === "leader").length > 0;
    if (hasLostLeader || this.all("elected").length > 0)
      throw new Disturbed("late heartbeats caused an unplanned election");
  }

  /** Lets what has just happened be told. */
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

  /** Says what comes next, and does it. */
  async step<T>(text: string, work: () => Promise<T>): Promise<T> {
    await this.audience?.step(text);
    return work();
  }

  /** All events of a kind since the experiment began that `isWanted`. */
  all<K extends EventKind>(kind: K, isWanted: (event: EventOf<K>) => boolean = () => true): readonly EventOf<K>[] {
    return this.seen.flatMap(({ known }) => (known !== null && isOf(known, kind) && isWanted(known) ? [known] : []));
  }

  /** The first of them, as soon as it is there; `what` says what did not happen otherwise. */
  async event<K extends EventKind>(
    kind: K,
    isWanted: (event: EventOf<K>) => boolean,
    what: string,
  ): Promise<EventOf<K>> {
    return this.until(() => this.all(kind, isWanted)[0] ?? null, what);
  }

  /** What `look` finds, as soon as it finds something. */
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
