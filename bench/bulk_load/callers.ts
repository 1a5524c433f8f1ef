/** Runs the kinds of bulk calls in turn, and draws the node, space, speed and multiplicity of each call. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Random, seededRandom } from "../../src/lib/random.ts";
import type { Cluster } from "./cluster.ts";
import { type Dataset, pick } from "./data.ts";
import type { Call, Kind } from "./kind.ts";
import { Link, type Ports, within } from "./link.ts";
import { deleteRange } from "./loader.ts";
import type { Outcomes } from "./outcomes.ts";
import { type Pace, startRelay } from "./pacing_relay.ts";
import type { Pool, Pools } from "./pools.ts";

export interface Load {
  readonly cluster: Cluster;
  readonly datasets: ReadonlyMap<string, Dataset>;
  readonly pools: Pools;
  readonly outcomes: Outcomes;
  readonly kinds: readonly Kind[];
}

const burstCalls = 30;
const burstShare = 0.1;
/** The timeout that each request states. A call may consist of several requests, and of a stall. */
const requestTimeoutMs = 30_000;
const callDeadlineMs = 90_000;
const downloadDeadlineMs = 600_000;

export class Callers {
  /** The kinds of the calls in flight, one entry for each caller. */
  readonly running: string[] = [];
  private readonly turns = new Map<Kind, number>();
  /** A download takes minutes, so without this limit most callers would be downloading. */
  private isDownloading = false;

  constructor(
    private readonly load: Load,
    private readonly random: Random,
  ) {}

  /** Runs one call or burst after another. After `signal` aborts, only the kinds that have never succeeded continue. */
  async runCaller(signal: AbortSignal): Promise<void> {
    const { kinds, outcomes } = this.load;
    const isDue = ({ name }: Kind): boolean => !signal.aborted || outcomes.tallyOf(name).succeeded === 0;
    while (kinds.some(isDue)) {
      const kind = this.nextKind(isDue);
      this.isDownloading ||= kind?.isDownload === true;
      const random = seededRandom(this.random.integer(0, 2 ** 32 - 1));
      if (kind !== null) await this.runDraw(kind, random, { isPlain: signal.aborted });
      if (kind?.isDownload) this.isDownloading = false;
      await sleep(50); // a node that is down rejects calls at once
    }
  }

  /** One of the kinds that have had the fewest turns. Null if every kind waits for a pool or for a download. */
  private nextKind(isDue: (kind: Kind) => boolean): Kind | null {
    const { kinds, pools } = this.load;
    const ready = kinds.filter(
      (kind) => isDue(kind) && (kind.pool === undefined || pools.hasFull) && !(kind.isDownload && this.isDownloading),
    );
    if (ready.length === 0) return null;
    const turnsOf = (kind: Kind): number => this.turns.get(kind) ?? 0;
    const fewest = Math.min(...ready.map(turnsOf));
    const kind = pick(
      this.random,
      ready.filter((each) => turnsOf(each) === fewest),
    );
    this.turns.set(kind, fewest + 1);
    return kind;
  }

  /** A plain call is no burst, and has a fast reader. */
  private async runDraw(kind: Kind, random: Random, { isPlain = false }): Promise<void> {
    const { cluster, datasets, pools } = this.load;
    const pool = kind.pool === undefined ? null : pools.take(random);
    const space =
      pool?.space ?? (kind.isDefaultSpaceOnly || random.next() < 0.75 ? "default" : pick(random, cluster.spaces));
    const speed = kind.isAlwaysFast || isPlain ? "fast" : pick(random, ["fast", "fast", "slow", "stalled"] as const);
    const isBurst = !isPlain && random.next() < burstShare;
    const route = await routeTo(pick(random, cluster.members), { speed, durationMs: random.integer(3000, 12_000) });
    const connect = () =>
      new Link({ ports: route.ports, identity: cluster.identityOf("root"), space, timeoutMs: requestTimeoutMs });
    // Half of the bursts multiplex their calls on one connection.
    const shared = random.next() < 0.5 ? connect() : null;
    const calls = Array.from({ length: isBurst ? burstCalls : 1 }, (): Call => {
      return {
        link: shared ?? connect(),
        random,
        data: datasets.get(space) as Dataset,
        isFast: speed === "fast",
        isBurst,
      };
    });
    const label = `${kind.name}${isBurst ? ` x${burstCalls}` : ""}${speed === "fast" ? "" : ` ${speed}`}`;
    this.running.push(label);
    await this.runCalls(kind, calls, pool);
    this.running.splice(this.running.indexOf(label), 1);
    for (const { link } of calls) link.close();
    route.close();
    if (pool !== null) void pools.refill(pool);
  }

  private async runCalls(kind: Kind, calls: readonly Call[], pool: Pool | null): Promise<void> {
    const { cluster, outcomes } = this.load;
    const deadlineMs = kind.isDownload ? downloadDeadlineMs : callDeadlineMs;
    const record = (run: () => Promise<void>) => outcomes.record(kind.name, () => within(deadlineMs, run()));
    if (kind.pool === undefined) return void (await Promise.all(calls.map((call) => record(() => kind.run(call)))));
    const { span, space } = pool as Pool;
    // The deletes of a burst divide the pool, while its watchers all watch the whole pool.
    const boundary = (index: number): number => Math.floor((index * span.count) / calls.length);
    const runs = calls.map((call, index) => {
      const part = span.slice({ from: boundary(index), count: boundary(index + 1) - boundary(index) });
      const watching = Promise.withResolvers<null>();
      const done = record(() =>
        kind.run({ ...call, span: kind.pool === "deletes" ? part : span, onWatching: () => watching.resolve(null) }),
      );
      return { done, watching: Promise.race([done, watching.promise]) };
    });
    await Promise.all(runs.map(({ watching }) => watching));
    if (kind.pool === "watches") await outcomes.record("watched-delete", () => deleteRange(cluster, space, span.range));
    await Promise.all(runs.map(({ done }) => done));
  }
}

/** The ports through which a client reads from a node at the given pace. */
async function routeTo(ports: Ports, pace: Pace): Promise<{ readonly ports: Ports; close(): void }> {
  if (pace.speed === "fast") return { ports, close: () => undefined };
  const [service, etcd] = await Promise.all([startRelay(ports.service, pace), startRelay(ports.etcd, pace)]);
  return {
    ports: { service: service.port, etcd: etcd.port },
    close() {
      service.close();
      etcd.close();
    },
  };
}
