/**
 * Clients that wait for changes. The node keeps no queue for any of them: a client names its position, gets the next part of
 * the history from there, and asks again when it has read that. A slow client only lags.
 */
import { ByteWriter } from "../../lib/byte_writer.ts";
import { Deadlines } from "../../lib/deadlines.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Clock, NodeService, RefusalReason } from "../../node/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import {
  type ChangesPlace,
  type ChangesQuery,
  type ChangesSummary,
  readChangesSummary,
  writeChanges,
} from "../../wire/mod.ts";
import type { Access } from "../access/access.ts";
import type { Caller } from "../access/caller.ts";
import { refusalError } from "../errors.ts";
import { nodeTimeoutMs, type ServiceLimits } from "../limits.ts";
import type { ServiceOutcome } from "../request.ts";

export interface WatchesOptions {
  readonly node: NodeService;
  readonly clock: Clock;
  readonly limits: ServiceLimits;
  readonly access: Access;
  /** The space whose changes they are, and its group. */
  readonly space: string;
  readonly group: GroupId;
}

/** How many waiting clients are served before the event loop may turn to something else. */
const wokenAtOnceMax = 32;

interface Waiting {
  query: ChangesQuery;
  readonly deadline: number;
  readonly done: (outcome: ServiceOutcome) => void;
}

export class Watches {
  private readonly options: WatchesOptions;
  private readonly deadlines: Deadlines<Waiting>;
  private readonly stopListening: () => void;
  private readonly writer = new ByteWriter();
  /** All waiting clients. */
  private readonly waiting = new Set<Waiting>();
  /** Those of them that have not been served since the newest revision. */
  private readonly woken = new Set<Waiting>();
  private wakeDeferred = false;
  /** Why nobody can wait here any more; null while they can. */
  private ending: ProaError | null = null;

  constructor(options: WatchesOptions) {
    const { node, clock, group } = options;
    this.options = options;
    this.deadlines = new Deadlines(clock, (waiting) => {
      this.read(waiting, true);
    });
    const stopRevisions = node.onRevision(group, () => {
      for (const waiting of this.waiting) this.woken.add(waiting); // after those whose turn has not come yet
      this.deferWake();
    });
    const stopChanges = node.onChange((changed) => {
      if (changed === group && this.isRemoved) this.endAll(this.error("removed"));
    });
    this.stopListening = () => {
      stopRevisions();
      stopChanges();
    };
  }

  /** How many clients wait. */
  get count(): number {
    return this.waiting.size;
  }

  /**
   * Calls `done` once: with the next changes as soon as there are any, with none when `timeoutMs` is over, or with the
   * reason why there will be none. Returns how to give up, after which `done` is not called. What the client may see is looked at
   * when it is answered: what it was allowed when it began to wait counts no more.
   */
  poll(
    { query, timeoutMs, caller }: { readonly query: ChangesQuery; readonly timeoutMs: number; readonly caller: Caller },
    done: (outcome: ServiceOutcome) => void,
  ): () => void {
    const { clock, limits, access, space } = this.options;
    const answer = (outcome: ServiceOutcome): void => {
      const problem = outcome.kind === "done" ? access.problemWithQuery(caller, query, space) : null;
      done(problem === null ? outcome : { kind: "failed", error: problem });
    };
    const waiting: Waiting = { query, done: answer, deadline: clock.now() + nodeTimeoutMs(timeoutMs) };
    if (this.ending !== null) done({ kind: "failed", error: this.ending });
    else if (this.isRemoved) done({ kind: "failed", error: this.error("removed") });
    else if (this.waiting.size >= limits.watchersMax) done({ kind: "failed", error: tooMany(limits.watchersMax) });
    else {
      this.waiting.add(waiting);
      this.deadlines.add(waiting);
      this.read(waiting, false);
    }
    return () => {
      this.remove(waiting);
    };
  }

  /** Ends the wait of every client, which is told `reason`; by default that the node stops. */
  stop(reason: ProaError = this.error("stopping")): void {
    this.ending = reason;
    this.stopListening();
    this.endAll(reason);
  }

  private endAll(error: ProaError): void {
    for (const waiting of [...this.waiting]) if (this.remove(waiting)) waiting.done({ kind: "failed", error });
  }

  /** Whether nothing new will ever be seen here. */
  private get isRemoved(): boolean {
    const { node, group } = this.options;
    return !node.hosts(group) || node.view(group).removed;
  }

  private error(reason: RefusalReason): ProaError {
    const { node, group } = this.options;
    return refusalError("read", { reason, leader: node.hosts(group) ? node.view(group).leader : null }, node);
  }

  private deferWake(): void {
    if (this.wakeDeferred || this.woken.size === 0) return;
    this.wakeDeferred = true;
    this.options.clock.defer(() => {
      this.wakeDeferred = false;
      const first = [...this.woken.values().take(wokenAtOnceMax)];
      for (const waiting of first) this.woken.delete(waiting);
      for (const waiting of first) if (this.waiting.has(waiting)) this.read(waiting, false);
      this.deferWake();
    });
  }

  /** Answers `waiting` if there is something, or if this is its `last` chance; else remembers how far it is. */
  private read(waiting: Waiting, last: boolean): void {
    const { writer } = this;
    const { node, group } = this.options;
    writer.reset();
    writeChanges(writer, waiting.query);
    const request = { queries: writer.peek(), count: 1, consistency: "stale" } as const;
    node.read(group, request, (outcome) => {
      if (outcome.kind !== "answered") {
        this.end(waiting, { kind: "failed", error: this.error(outcome.reason) });
        return;
      }
      const summary = summaryOf(outcome.answers);
      if (summary instanceof ProaError) this.end(waiting, { kind: "failed", error: summary });
      else if (summary.count > 0 || last) {
        this.end(waiting, { kind: "done", body: outcome.answers, appliedIndex: outcome.appliedIndex });
      } else this.goOn(waiting, summary);
    });
  }

  private goOn(waiting: Waiting, { next, revision }: ChangesSummary): void {
    waiting.query = { ...waiting.query, from: next };
    if (isPastEnd(next, revision)) return; // everything was read
    this.woken.add(waiting);
    this.deferWake();
  }

  private end(waiting: Waiting, outcome: ServiceOutcome): void {
    this.remove(waiting);
    waiting.done(outcome);
  }

  private remove(waiting: Waiting): boolean {
    this.deadlines.delete(waiting);
    this.woken.delete(waiting);
    return this.waiting.delete(waiting);
  }
}

/** Whether `place` lies after everything that a store at `revision` has. */
function isPastEnd(place: ChangesPlace, revision: number): boolean {
  return place.revision > revision;
}

function summaryOf(answer: Uint8Array): ChangesSummary | ProaError {
  try {
    return readChangesSummary(answer);
  } catch (error) {
    if (error instanceof ProaError) return error;
    throw error;
  }
}

function tooMany(watchersMax: number): ProaError {
  return new ProaError("OVERLOADED", `Cannot watch: ${watchersMax} watchers wait here already`, {
    hint: "ask another node",
  });
}
