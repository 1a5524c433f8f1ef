/**
 * Dozens of contenders of every kind wait for one lock or semaphore (U6). The first holders keep it until the queue has
 * formed. Some waiters leave before that, and others while the lock passes down the queue.
 */
import { abandonMsMax } from "../../../client/leases/session.ts";
import { asProaError, nullIfFailed, ProaError } from "../../../lib/errors.ts";
import { simulation } from "../../../lib/simulation.ts";
import { defaultSpace } from "../../../wire/mod.ts";
import { between, happens, pick } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import type { FoundKey } from "../../workload/versions.ts";
import { compactAll } from "../calls/admin_methods.ts";
import { Draws } from "../calls/draws.ts";
import { type Contender, LockOrder } from "../checks/lock_order.ts";
import { makeCall } from "../clients/caller.ts";
import { Follower } from "../clients/follower.ts";
import { handoverMs, leaderView } from "../clients/lock_holders.ts";
import { etcdRecipe, libraryRecipe, type Recipe } from "../clients/lock_recipes.ts";
import type { Session } from "../clients/session.ts";
import type { Stage } from "./stage.ts";

const lockName = "long";
const kinds = ["library", "library", "library", "library", "Lock", "Campaign", "Mutex"] as const;
const departures = ["abort", "abort", "timeout", "revocation", "deletion"] as const;
/** The longest time for which the first holders wait for the queue. Milliseconds. */
const formingMs = 4000;
/** The remaining contenders give up after this time. It is shorter than their leases. Milliseconds. */
const episodeMs = 20_000;

type Kind = (typeof kinds)[number];
type Fate = (typeof departures)[number] | "expiry" | "stay";

export async function waitInLongQueue(stage: Stage): Promise<void> {
  const [library, etcd] = await Promise.all([stage.connect(), stage.signIn()]);
  await new LongQueue(stage, { library, etcd }).play();
}

class LongQueue {
  readonly order: LockOrder;
  readonly holders: number;
  /** Without faults, a contender reacts within this time. It may have to read the queue one key at a time, twice. */
  readonly reactionMs: number;
  readonly formed = Promise.withResolvers<undefined>();
  private readonly length: number;
  private readonly members: Member[] = [];

  constructor(
    readonly stage: Stage,
    readonly sessions: Readonly<Record<"library" | "etcd", Session>>,
  ) {
    this.order = new LockOrder(sessions.library.reference, lockName);
    this.holders = pick(stage.random, [1, 1, 2, 5]);
    this.length = stage.random.integer(28, 44);
    this.reactionMs = handoverMs(stage.cluster) + 8 * this.length * stage.cluster.plan.delayMs;
  }

  /** A new policy may reject the credentials of a contender. */
  get isCalm(): boolean {
    const { isCalm, cluster } = this.stage;
    return isCalm && (cluster.isBeforeFaults || !cluster.plan.faults.has("rules"));
  }

  /** Whether a waiter has not yet noticed its turn. */
  get hasDueWaiter(): boolean {
    return this.members.some((member) => this.order.dueToken(member) !== undefined);
  }

  async play(): Promise<void> {
    const { stage, members, sessions, order } = this;
    const { cluster, random } = stage;
    const observing = sessions.library;
    const observer = new Follower(observing, leaderView(observing, lockName));
    observer.work = () => observing.sleep(new Draws(observing).roundTripsMs(3));
    cluster.spawn(observer.run());
    const endsAt = cluster.timeline.now + episodeMs;
    cluster.spawn(this.form());
    if (!cluster.isCalm(defaultSpace) && happens(random, 0.8)) cluster.spawn(this.limitPolls());
    const isOver = (): boolean => {
      if (this.isCalm) for (const member of members) order.checkWaiter(member, cluster.timeline.now, this.reactionMs);
      return members.length === this.length && members.every(({ hasEnded }) => hasEnded);
    };
    await cluster.until(() => isOver() || (!this.isCalm && cluster.timeline.now > endsAt - episodeMs / 2), episodeMs);
    check(isOver() || !this.isCalm, "U6", () => `${members.find(({ hasEnded }) => !hasEnded)?.name} never finished`);
    for (const member of members) member.abort();
    if (this.isCalm) await stage.settle([observer]);
    observer.stop();
    await cluster.until(isOver);
  }

  private async form(): Promise<void> {
    const { stage, members, sessions } = this;
    const { cluster, random } = stage;
    const draw = new Draws(sessions.library);
    // An expiry takes seconds, so only some queues have one.
    const expiring = happens(random, 0.5) ? [random.integer(1, 12), random.integer(13, 24)] : [];
    for (let number = 0; number < this.length; number++) {
      const departure = number > 0 && happens(random, 0.35) ? pick(random, departures) : "stay";
      const member = new Member(this, number, pick(random, kinds), expiring.includes(number) ? "expiry" : departure);
      members.push(member);
      cluster.spawn(member.run());
      if (happens(random, 0.5)) await cluster.sleep(draw.roundTripsMs(1));
    }
    await cluster.until(() => members.every(({ isSettled }) => isSettled), formingMs);
    this.formed.resolve(undefined);
    await cluster.sleep(draw.roundTripsMs(this.length));
    if (happens(random, 0.6)) await makeCall(sessions.library, compactAll);
  }

  /** A fault: for a second, the nodes admit only a few polls. */
  private async limitPolls(): Promise<void> {
    const { cluster } = this.stage;
    const all = cluster.up.flatMap((host) => cluster.wholeNodeOf(host)?.service?.context.limits ?? []);
    const restores = all.map((limits) => {
      const { watchersMax } = limits;
      Object.assign(limits, { watchersMax: 4 });
      return () => Object.assign(limits, { watchersMax });
    });
    await cluster.until(() => cluster.haveFaultsEnded, 1000);
    for (const restore of restores) restore();
  }
}

/** One contender, from its arrival to its release or departure. */
class Member implements Contender {
  readonly name: string;
  readonly holders: number;
  hasEnded = false;
  private readonly session: Session;
  private readonly recipe: Recipe;
  private readonly isLibrary: boolean;
  private readonly controller = new AbortController();
  private hasReturned = false;
  private isFrozen = false;
  /** When its call times out or was aborted. */
  private givesUpAt = Infinity;
  /** Whether the first holders wait for its departure. */
  private isLeavingEarly: boolean;

  constructor(
    private readonly queue: LongQueue,
    private readonly number: number,
    private readonly kind: Kind,
    private readonly fate: Fate,
  ) {
    const { stage, sessions } = queue;
    this.name = `contender ${number} (${kind}, ${fate})`;
    this.isLibrary = kind === "library";
    this.holders = this.isLibrary ? queue.holders : 1;
    this.isLeavingEarly = fate !== "stay" && happens(stage.random, 0.5);
    const { signal } = this.controller;
    const request = { name: lockName, signal, ttlMs: fate === "expiry" ? 2000 : 60_000 };
    if (kind === "library") {
      // A freeze stops all calls of a session.
      this.session = fate === "expiry" ? stage.newSession({}) : sessions.library;
      const timeoutMs = fate === "timeout" ? Math.round(between(stage.random, 200, 1000)) : undefined;
      this.givesUpAt = stage.cluster.timeline.now + (timeoutMs ?? Infinity);
      this.recipe = libraryRecipe(this.session, { ...request, number, holders: this.holders, timeoutMs });
    } else {
      this.session = sessions.etcd;
      this.recipe = etcdRecipe(this.session, kind, request);
    }
  }

  get isWaiting(): boolean {
    return !this.hasReturned && !this.isFrozen;
  }

  /** Whether the first holders need not wait for it any longer. */
  get isSettled(): boolean {
    return this.hasEnded || (this.entry !== undefined && !this.isLeavingEarly);
  }

  private get entry(): FoundKey | undefined {
    return this.queue.order.entryOf(this);
  }

  owns(entry: FoundKey): boolean {
    return this.recipe.owns(entry);
  }

  abort(): void {
    this.givesUpAt = Math.min(this.givesUpAt, this.queue.stage.cluster.timeline.now);
    this.controller.abort(new ProaError("STOPPING", "the wait was aborted"));
  }

  async run(): Promise<void> {
    const { queue, session } = this;
    const leaving = this.leave();
    queue.stage.cluster.spawn(leaving);
    const token = await this.recipe.acquire().catch(asProaError);
    this.hasReturned = true;
    session.cluster.trace.note(this.number, () => `${this.name} returns ${String(token)}`);
    if (token instanceof ProaError) await this.checkFailure(token);
    else {
      queue.order.checkGrant(this, token);
      this.isLeavingEarly = false;
      await queue.formed.promise;
      // A release would wake a waiter that the node has overlooked.
      do await session.sleep(new Draws(session).roundTripsMs(1));
      while (queue.isCalm && queue.hasDueWaiter);
    }
    await this.recipe.release().catch(nullIfFailed);
    await leaving;
    this.hasEnded = true;
  }

  private async leave(): Promise<void> {
    const { queue, fate, isLibrary } = this;
    const { cluster } = queue.stage;
    const draw = new Draws(this.session);
    if (fate === "stay" || (fate === "timeout" && isLibrary)) return;
    // An abort may also overtake the write that joins the queue.
    if (fate !== "abort") await cluster.until(() => this.entry !== undefined || this.hasReturned, formingMs);
    if (!this.isLeavingEarly && fate !== "expiry") await queue.formed.promise;
    await cluster.sleep(draw.roundTripsMs(this.isLeavingEarly ? 5 : 2 * this.number));
    // A node sees the timeout of a gRPC call as a cancellation.
    if (fate === "abort" || fate === "timeout") return this.abort();
    const { entry } = this;
    if (entry !== undefined && !this.hasReturned && (await this.remove(entry))) await this.checkLoss(entry);
    this.isLeavingEarly = false;
  }

  /** Returns whether the entry is known to be gone. */
  private async remove({ key, version }: FoundKey): Promise<boolean> {
    const { cluster } = this.queue.stage;
    const { library } = this.queue.sessions.library;
    if (this.fate === "deletion") return (await library.delete(key).catch(nullIfFailed)) !== null;
    if (this.fate === "revocation") return (await library.lease.revoke(version.lease).catch(nullIfFailed)) !== null;
    this.isFrozen = this.isLibrary;
    const resume = this.isLibrary ? this.session.machine.pause() : null;
    const hasExpired = await cluster.until(() => this.entry === undefined, formingMs);
    resume?.();
    this.isFrozen = false;
    return hasExpired;
  }

  /**
   * The library joins the queue again, and a call of etcd fails. `Mutex` notices the loss only at its turn. So does such
   * a call in a queue that the store cannot order, because it then watches only its predecessor, as etcd does.
   */
  private async checkLoss({ key }: FoundKey): Promise<void> {
    if (this.kind === "Mutex" || (!this.isLibrary && simulation.orderedKeysMax !== Infinity)) return;
    const { queue } = this;
    const hasNoticed = (): boolean => this.hasReturned || (this.entry?.key ?? key) !== key;
    const isInTime = await queue.stage.cluster.until(hasNoticed, queue.reactionMs);
    check(isInTime || !queue.isCalm, "U6", () => `${this.name} still waits after the loss of ${key}`);
  }

  /**
   * A failed call leaves no key, unless the node had granted the lock before the cancellation arrived. The library removes
   * the key before it returns. Only if it has waited for the removal as long as it may, the key can outlast the call.
   */
  private async checkFailure({ message }: ProaError): Promise<void> {
    const { queue, name } = this;
    const { order } = queue;
    const mayFail = this.fate === "abort" || this.fate === "timeout" || (this.fate !== "stay" && !this.isLibrary);
    const isExpected = mayFail || this.controller.signal.aborted;
    check(isExpected || !queue.isCalm, "U6", () => `${name} failed without a fault: ${message}`);
    if (this.kind === "Mutex" || !queue.isCalm) return;
    const mayBeGranted = (): boolean => !this.isLibrary && order.wasWithin(1, this);
    const hasLeft = (): boolean => this.entry === undefined && order.wasWithin(Infinity, this);
    const { cluster } = queue.stage;
    const isCleanupCutShort = Math.round(cluster.timeline.now - this.givesUpAt) >= abandonMsMax;
    if (!this.isLibrary) await cluster.until(() => hasLeft() || mayBeGranted(), handoverMs(cluster));
    else if (isCleanupCutShort) await cluster.until(() => this.entry === undefined, handoverMs(cluster));
    const isGone = this.entry === undefined || mayBeGranted();
    check(isGone || !queue.isCalm, "U6", () => `${name} stays in the queue after: ${message}`);
  }
}
