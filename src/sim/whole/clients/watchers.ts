/** A client that watches the generated keys for a whole run, and resumes its watches at other nodes. */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { between, happens, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { Draws } from "../calls/draws.ts";
import type { Session } from "./session.ts";
import {
  checkWatchError,
  deliveryMs,
  drawWatch,
  EtcdWatches,
  type Watch,
  type WatcherKind,
  watchHttp,
  watchLibrary,
} from "./watch_protocols.ts";

export class Watcher {
  private watches: Watch[] = [];
  private abort = new AbortController();
  private isStopped = false;
  private requestedAt = 0;

  constructor(
    readonly session: Session,
    private readonly kind: WatcherKind,
  ) {}

  /** Whether it has received everything. */
  get isCurrent(): boolean {
    return this.watches.every((watch) => watch.check.outstanding.length === 0);
  }

  /** Stays at one node for a while, and then resumes its watches or starts others. */
  async run(): Promise<void> {
    const { session, kind } = this;
    const { cluster, random } = session;
    while (!this.isStopped) {
      const draw = new Draws(session);
      const isKept = (watch: Watch): boolean =>
        watch.check.hasPosition &&
        !watch.check.isCompacted &&
        (kind !== "rest" || (watch.lastEventId ?? watch.from) !== undefined) &&
        (cluster.haveFaultsEnded || draw.chance(0.6));
      this.watches = this.watches.filter(isKept);
      const [watch = this.addWatch(draw)] = this.watches;
      const abort = (this.abort = new AbortController());
      const timer = cluster.timeline.after(between(random, 100, kind === "library" ? 8000 : 2500), () => {
        this.checkDelay();
        abort.abort(new ProaError("STOPPING", "the watch was closed"));
      });
      this.requestedAt = draw.startedAt;
      const watching =
        kind === "etcd"
          ? this.watchEtcd(draw)
          : (kind === "rest" ? watchHttp : watchLibrary)(draw, watch, abort.signal);
      const error = await watching.then(() => null, asProaError);
      timer.cancel();
      checkWatchError(session, watch, error);
      await session.onError(error);
      await session.sleep(waitMs(random, 200));
    }
  }

  stop(): void {
    this.isStopped = true;
    this.abort.abort(new ProaError("STOPPING", "the watch was closed"));
  }

  private addWatch(draw: Draws): Watch {
    const keys = draw.chance(0.2) ? { key: draw.key() } : draw.range();
    const watch = drawWatch(draw, this.kind, keys, 0.6);
    this.watches.push(watch);
    return watch;
  }

  private checkDelay(): void {
    const { cluster, space, name } = this.session;
    const dueAt = cluster.timeline.now - deliveryMs;
    const activeAt = Math.max(this.requestedAt, ...this.watches.map((watch) => watch.check.heardAt));
    if (!cluster.isCalm(space) || activeAt > dueAt || this.isStopped) return;
    const due =
      cluster.ledger.of(space).reference.states.findLast(({ entry }) => entry.startedAt < dueAt)?.revision ?? 0;
    const late = this.watches.flatMap((watch) => watch.check.outstanding).find(({ revision }) => revision <= due);
    check(late === undefined, "U7", () => `${name} still waits for revision ${late?.revision}, without a fault`);
  }

  /** Several watches share the stream, on which the client also cancels watches and asks for progress. */
  private watchEtcd(draw: Draws): Promise<void> {
    const { session } = this;
    const { cluster, random } = session;
    const { promise, resolve, reject } = Promise.withResolvers<undefined>();
    const watchesMax = draw.of([2, 2, 4]);
    const stream = new EtcdWatches(draw, reject);
    const create = (watch: Watch): void => {
      this.requestedAt = cluster.timeline.now;
      stream.create(watch);
      if (happens(random, 0.4)) stream.requestProgress();
    };
    const act = (): void => {
      const victim = stream.open.size === 0 ? undefined : draw.of([...stream.open.values()]);
      this.watches = this.watches.filter((watch) => !watch.check.isCompacted);
      if (happens(random, 0.4) || cluster.haveFaultsEnded) stream.requestProgress();
      else if (this.watches.length < watchesMax) create(this.addWatch(new Draws(session, draw.host)));
      else if (victim !== undefined) {
        this.watches = this.watches.filter((watch) => watch !== victim);
        stream.cancel(victim);
      }
      next = cluster.timeline.after(waitMs(random, 600 / watchesMax), act);
    };
    let next = cluster.timeline.after(waitMs(random, 100), act);
    while (this.watches.length < watchesMax / 2 && !cluster.haveFaultsEnded) this.addWatch(draw);
    this.watches.forEach(create);
    this.abort.signal.addEventListener("abort", () => resolve(undefined), { once: true });
    return promise.finally(() => {
      next.cancel();
      stream.disconnect();
    });
  }
}
