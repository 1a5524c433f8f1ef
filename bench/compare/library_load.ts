/** The workloads of load.go, written with the public API of proa's client library. A failed call ends the run. */
import { randomBytes, randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, connect } from "../../src/connect.ts";
import { type LoadOptions, user } from "./go_load.ts";
import type { Result, Workload } from "./rows.ts";

const objects = "/registry/pods/";
const noise = new Uint8Array(randomBytes(4 << 20));
/** As in load.go. */
const watchingClients = 8;
/** As in locks.go. */
const arrivalMs = 5000;
const settlingMs = 20;

/** Returns an empty result for a workload that the library has no call for. */
export async function libraryLoad([name, ...numbers]: Workload, options: LoadOptions): Promise<Result> {
  const workload = workloads[name];
  if (workload === undefined) return {};
  const run = new Run(options);
  try {
    await run.client.get("/connected");
    await Promise.race([workload(run, ...numbers), run.failure.promise]);
    return run.result();
  } finally {
    run.close();
  }
}

const workloads: Readonly<Record<string, (run: Run, ...numbers: number[]) => Promise<void>>> = {
  put: (run, callers) => run.closedLoop(callers, () => run.put(`/small/${below(10_000)}`)),
  async "first-puts"(run, count) {
    run.start();
    for (let now = performance.now(); run.operations < count; now = run.record(now))
      await run.put(`/small/${below(10_000)}`);
  },
  get: (run, callers) => getAll(run, callers, "linearizable"),
  "get-lease": (run, callers) => getAll(run, callers, "lease"),

  update(run, bytes, callers) {
    const prefix = `/registry/nodes/${randomUUID()}-`;
    const revisions: number[] = [];
    return run.closedLoop(callers, async (i) => {
      const ifRevision = revisions[i];
      const condition = ifRevision === undefined ? ({ ifAbsent: true } as const) : { ifRevision };
      const { ok, revision } = await run.client.put(`${prefix}${i}`, value(bytes), condition);
      if (!ok) throw new Error("An uncontended compare-and-swap failed");
      revisions[i] = revision;
    });
  },
  rate: (run, perSecond) => run.openLoop(perSecond, (i) => run.put(`/rate/${i % 1000}`)),
  async watched(run, watchers) {
    await run.watch(watchers, (i) => ({ key: `/one/${i}` }));
    await run.closedLoop(32, () => run.put(`/one/${below(watchers)}`));
    await run.awaitEvents(run.operations);
  },
  async fanout(run, watchers, puts) {
    await run.watch(watchers, () => ({ prefix: "/fan/" }));
    run.start();
    await each(puts, 1, (i) => run.put(`/fan/${i}`));
    await run.awaitEvents(watchers * puts);
  },
  leases: (run, callers) => run.closedLoop(callers, () => putLeased(run.client, `/leased/${randomUUID()}`, 3600)),
  async expiry(run, leases, ttlSeconds) {
    const endsAt = new Map<string, number>();
    const deletions = run.client.watch(
      { prefix: "/expiring/" },
      { only: "delete", from: (await run.client.revision()) + 1 },
    );
    run.start();
    each(leases, 64, (i) => {
      endsAt.set(`/expiring/${i}`, performance.now() + ttlSeconds * 1000);
      return putLeased(run.client, `/expiring/${i}`, ttlSeconds);
    }).catch(run.failure.reject);
    for await (const { events } of deletions) {
      for (const { key } of events) run.record(endsAt.get(Buffer.from(key).toString()) ?? NaN);
      if (run.operations === leases) return;
    }
  },
  async fill(run, count, bytes) {
    run.start();
    const keyOf = (i: number): string => `${objects}ns-${i % 500}/pod-${(Math.imul(i, 2654435761) >>> 0).toString(16)}`;
    await each(count, 320, (i) => run.client.put(keyOf(i), value(bytes)));
    run.operations = count;
  },
  async list(run, count, limit) {
    await run.putMeanwhile(async () => {
      run.start();
      const items = run.client.scan({ prefix: objects }, limit === 0 ? {} : { limit });
      while ((await items.next()).done !== true) run.operations++;
    });
    if (run.operations !== count) throw new Error(`Found ${run.operations} of ${count} objects`);
  },
  lock: (run, contenders) => contend(run, { contenders, holders: 1 }),
  semaphore: (run, contenders, holders) => contend(run, { contenders, holders }),
  async "lock-handover"(run) {
    const name = randomUUID();
    let [holder, waiter] = [run.client, run.connect()];
    let lock = await holder.lock(name);
    let putMs = 0;
    run.start();
    for (const end = performance.now() + run.options.seconds * 1000; performance.now() < end;) {
      const acquiring = waiter.lock(name);
      await sleep(settlingMs);
      const putAt = performance.now();
      await holder.put("/lone", value());
      putMs += performance.now() - putAt;
      await sleep(settlingMs);
      const releasedAt = performance.now();
      [lock] = await Promise.all([acquiring.finally(() => run.record(releasedAt)), lock.release()]);
      [holder, waiter] = [waiter, holder];
    }
    run.figures.puts = (run.meanMs * run.operations) / putMs;
    await lock.release();
  },
  async failover(run, _leader, pid) {
    await run.put("/failover");
    run.start();
    process.kill(pid, "SIGKILL");
    await run.put("/failover");
  },
  async mixed(run, perSecond) {
    await run.watch(100, (i) => ({ key: `/mixed/${i}` }));
    await run.openLoop(perSecond, async (i) => {
      const key = `/mixed/${below(1000)}`;
      if (i % 100 !== 0) return i % 2 === 0 ? run.client.get(key) : run.put(key);
      // A client disconnects with an open watch and a live lease.
      using visitor = connectTo(run.options);
      const idle = visitor.watch({ key: "/idle" }).next();
      idle.catch(() => undefined); // rejects when the client closes
      await visitor.lease.keepAlive(await putLeased(visitor, `/guest/${i}`, 5));
      return await sleep(1000);
    });
  },
};

class Run {
  operations = 0;
  /** What only some workloads report. */
  readonly figures: Pick<Result, "slowestPutMs" | "failures" | "puts"> = {};
  readonly client: Client;
  /** Rejects if a call in the background fails. */
  readonly failure = Promise.withResolvers<never>();
  private readonly clients: Client[] = [];
  private readonly latencies: number[] = [];
  private events = 0;
  private startedAt = 0;
  private isClosed = false;

  constructor(readonly options: LoadOptions) {
    this.client = this.connect();
  }

  connect(): Client {
    const client = connectTo(this.options);
    this.clients.push(client);
    return client;
  }

  put(key: string): Promise<unknown> {
    return this.client.put(key, value());
  }

  start(): void {
    this.options.onStart?.();
    this.startedAt = performance.now();
  }

  closedLoop(callers: number, call: (caller: number) => Promise<unknown>): Promise<void> {
    this.start();
    const end = this.startedAt + this.options.seconds * 1000;
    return each(callers, callers, async (caller) => {
      for (let now = performance.now(); now < end; now = this.record(now)) await call(caller);
    });
  }

  async openLoop(perSecond: number, call: (i: number) => Promise<unknown>): Promise<void> {
    this.start();
    const count = Math.ceil(perSecond * this.options.seconds);
    for (let i = 0, next = this.startedAt; i < count && !this.isClosed; i++) {
      const due = (next -= (Math.log(1 - Math.random()) * 1000) / perSecond);
      while (performance.now() < due) await sleep(Math.max(0, due - performance.now()));
      call(i).then(() => this.record(due), this.failure.reject);
    }
    while (this.operations < count && !this.isClosed) await sleep(2);
  }

  /** Puts every 20 ms on another connection while `work` runs, and records the slowest put. */
  async putMeanwhile(work: () => Promise<unknown>): Promise<void> {
    const bystander = this.connect();
    await bystander.get("/connected");
    const puts: Promise<void>[] = [];
    const put = async (sentAt = performance.now()): Promise<void> => {
      await bystander.put("/bystander", value());
      this.figures.slowestPutMs = Math.max(this.figures.slowestPutMs ?? 0, performance.now() - sentAt);
    };
    const timer = setInterval(() => puts.push(put().catch(this.failure.reject)), 20);
    await work().finally(() => clearInterval(timer));
    await Promise.all(puts);
  }

  /** Opens `count` watches and counts their events. */
  async watch(count: number, selectionOf: (i: number) => Parameters<Client["watch"]>[0]): Promise<void> {
    const clients = Array.from({ length: watchingClients }, () => this.connect());
    await each(count, 2000, async (i) => {
      const changes = (clients[i % clients.length] ?? this.client).watch(selectionOf(i));
      const consume = async (): Promise<void> => {
        for await (const { events } of changes) this.events += events.length;
      };
      consume().catch(this.failure.reject);
      await sleep(100);
    });
    await Promise.all(clients.map((client) => client.revision())); // every watch now has its start revision
    await sleep(200); // the first poll of a watch is short
  }

  async awaitEvents(count: number): Promise<void> {
    while (this.events < count && !this.isClosed) await sleep(2);
    this.operations = count;
  }

  get meanMs(): number {
    return this.latencies.reduce((sum, latency) => sum + latency, 0) / this.latencies.length;
  }

  result(): Result {
    const ms = performance.now() - this.startedAt;
    const sorted = Float64Array.from(this.latencies).sort();
    const at = (share: number): number => sorted[Math.floor(sorted.length * share)] ?? NaN;
    return {
      ms,
      operations: this.operations,
      ...this.figures,
      meanMs: this.meanMs,
      p50Ms: at(0.5),
      p99Ms: at(0.99),
    };
  }

  close(): void {
    this.isClosed = true;
    for (const client of this.clients) client.close();
  }

  record(since: number): number {
    const now = performance.now();
    this.latencies.push(now - since);
    this.operations++;
    return now;
  }
}

/** Lets all contenders arrive at once, and then counts the turns of their lock. A contender whose call fails stops. */
async function contend(run: Run, { contenders, holders }: Record<"contenders" | "holders", number>): Promise<void> {
  const name = randomUUID();
  const clients = Array.from({ length: watchingClients }, () => run.connect());
  const counts = { turns: 0, held: 0, failures: 0 };
  const takeTurns = async (client: Client): Promise<never> => {
    for (;;) {
      const lock = await client.lock(name, { holders });
      if (++counts.held > holders) run.failure.reject(new Error(`${counts.held} contenders hold the lock`));
      counts.turns++;
      await Promise.resolve();
      counts.held--;
      await lock.release();
    }
  };
  await run.putMeanwhile(() => {
    for (let i = 0; i < contenders; i++)
      takeTurns(clients[i % clients.length] ?? run.client).catch(() => counts.failures++);
    return sleep(arrivalMs);
  });
  run.start();
  const before = counts.turns;
  await sleep(run.options.seconds * 1000);
  run.operations = counts.turns - before;
  run.figures.failures = counts.failures;
}

async function getAll(run: Run, callers: number, consistency: "linearizable" | "lease"): Promise<void> {
  await each(1000, 64, (i) => run.put(`/small/${i}`));
  await run.closedLoop(callers, () => run.client.get(`/small/${below(1000)}`, { consistency }));
}

function connectTo({ endpoints, ca, hasUsers }: LoadOptions): Client {
  return connect({
    endpoints,
    timeoutMs: 30_000,
    ...(ca !== null && { tls: { ca } }),
    ...(hasUsers === true && { credentials: { user, password: user } }),
  });
}

async function putLeased(client: Client, key: string, ttlSeconds: number): Promise<number> {
  const { id } = await client.lease.grant({ ttlMs: ttlSeconds * 1000 });
  await client.put(key, "up", { lease: id });
  return id;
}

async function each(count: number, callers: number, work: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

function value(bytes = 256): Uint8Array {
  const start = below(noise.length - bytes);
  return noise.subarray(start, start + bytes);
}

function below(limit: number): number {
  return Math.floor(Math.random() * limit);
}
