/**
 * The workloads of the comparison, and the figures that each contributes to the table.
 *
 *     put, put-many, put-one, first-puts   a closed loop over 10,000 keys
 *     get, get-lease, get-one              a closed loop over 1,000 keys; the etcd API has no reads by lease
 *     update, update-large                 each caller updates its own key with the transaction of kube-apiserver
 *     rate, cold, idle                     an open loop with Poisson arrivals; cold starts new nodes for each round
 *     fanout                               300 sequential puts, until every watcher has received every event
 *     watched                              32 callers put random watched keys, until all events have arrived
 *     leases                               each caller grants a lease and puts a key with it
 *     expiry                               from the end of each TTL until a watcher has seen the key deleted
 *     lock-N, mutex-N, semaphore-N         N contenders arrive at once; after 5 s their turns are counted. `lock` is the
 *                                          library's lock or etcd's Lock service, and `mutex` is the recipe of etcd's client
 *     lock-handover, mutex-handover        from the call that releases a lock until another client holds it
 *     fill, pages, list, count             objects under one prefix; the library always reads in pages
 *     rest, rest-watches, rest-after       one node without requests: new, with idle HTTP watches, and after they have ended
 *     restart                              kill -9 of all nodes, until every node serves reads
 *     failover                             the Go client starts a put on a follower every 5 ms; the library retries one
 *     secure-put and others                with TLS, users, and relays that delay the traffic between nodes
 *     secure-put-users, secure-get-users   the callers share 64 clients, each signed in as another user
 *     far-get-follower and others          one caller of one node, with TLS, users and a long delay
 *
 * A failed call or a wrong number of keys fails the row, but the failures of contenders are counted. Dongting's client is a new JVM in each round, which runs for 2
 * s, and needs the modules `client`, `client-ex`, `server` and `dist`.
 */
import { grouped } from "../markdown.ts";

/** The name and the numbers of a workload in load.go and library_load.ts. */
export type Workload = readonly [name: string, ...numbers: number[]];

/** The result of one run. A workload reports only the fields that apply to it. */
export type Result = Partial<Record<keyof typeof units | "operations" | "leader", number>>;

export const units = {
  perSecond: "/s",
  ms: " ms",
  meanMs: " ms",
  p50Ms: " ms",
  p99Ms: " ms",
  slowestPutMs: " ms",
  roundTrips: "",
  /** A latency divided by that of a put in the same run. */
  puts: "",
  failures: "",
  cpuMicros: " µs",
  clientMicros: " µs",
  threadMicros: " µs",
  ceilingPerSecond: "/s",
  corePercent: "%",
  anonymousMb: " MB",
  peakMb: " MB",
  writtenMb: " MB",
} as const;

export interface Row {
  /** The name for `--only`. */
  readonly name: string;
  readonly workload: Workload;
  /** The title in the table of each reported field. */
  readonly figures: Partial<Record<keyof typeof units, string>>;
  /**
   * `warm`: an unmeasured run precedes the rounds. `once`: has one round, because it changes what it measures. `setup`:
   * the same, and the later rows of the suite depend on it. `new`: each round has new nodes.
   */
  readonly mode?: "warm" | "once" | "setup" | "new";
  /** Default: `--seconds`. */
  readonly seconds?: number;
  /** The new clusters of the suite stay idle for a minute if this row runs. */
  readonly isFirstUse?: true;
  /** How long all clusters stay idle before the row. */
  readonly idleSeconds?: number;
  /** The nodes of the library's column are no longer idle after its own row. */
  readonly omitsLibrary?: true;
}

/** Rows that run in order on the same clusters. */
export interface Suite {
  readonly rows: readonly Row[];
  /** The one-way delay between the nodes, which then also use TLS and users. */
  readonly delayMs?: number;
  /** Also runs the library on the nodes of `--before`. */
  readonly hasLocks?: true;
}

/** Long enough that the round trips of a call determine its latency. */
const farDelayMs = 25;

/** `scale` multiplies objects, watchers and leases. `delay` is that of the secure rows, in milliseconds. */
export function suites({ scale, delay }: { readonly scale: number; readonly delay: number }): readonly Suite[] {
  const scaled = (count: number): number => Math.max(1, Math.round(count * scale));
  const [objects, watchers, listeners, leases] = [scaled(50_000), scaled(10_000), scaled(1000), scaled(5000)];
  const throughput = (name: string, workload: Workload, title: string): Row => {
    return { name, workload, figures: { perSecond: title }, mode: "warm" };
  };
  const latency = (title: string): Row["figures"] => ({ p50Ms: `${title}: p50`, p99Ms: `${title}: p99` });
  const steady = { workload: ["rate", 1000], seconds: 4 } as const;
  const puts = throughput("put", ["put", 128], "Puts, 128 callers");
  const gets = throughput("get", ["get", 128], "Gets, 128 callers");
  const onePut: Row = {
    name: "put-one",
    workload: ["put", 1],
    figures: { meanMs: "Puts, one caller: mean" },
    mode: "warm",
  };
  const rate: Row = {
    name: "rate",
    workload: ["rate", 1000],
    figures: { ...latency("1,000 puts/s"), cpuMicros: "1,000 puts/s: CPU time of all nodes per put" },
    mode: "warm",
  };
  const watched = throughput(
    "watched",
    ["watched", watchers],
    `Puts to ${grouped(watchers)} keys with one watcher each`,
  );
  const secure: readonly Row[] = [
    onePut,
    puts,
    rate,
    gets,
    watched,
    throughput("put-users", ["put-users", 128], "Puts, 128 callers of 64 users"),
    throughput("get-users", ["get-users", 128], "Gets, 128 callers of 64 users"),
  ].map((row) => ({ ...row, name: `secure-${row.name}` }));
  const far = (["get", "put"] as const).flatMap((call) =>
    (["follower", "leader"] as const).map((role): Row => {
      const title = `A ${call} through ${role === "leader" ? "the" : "a"} ${role}`;
      const figures = { meanMs: `${title}: mean`, roundTrips: `${title}: round trips` };
      return { name: `far-${call}-${role}`, workload: [`${call}-${role}`, 1], figures };
    }),
  );
  const main: readonly Row[] = [
    {
      name: "first-puts",
      workload: ["first-puts", 2000],
      figures: { meanMs: "The first 2,000 puts of one caller, after an idle minute: mean" },
      mode: "once",
      isFirstUse: true,
    },
    {
      name: "idle",
      ...steady,
      figures: latency("1,000 puts/s after an idle minute"),
      mode: "once",
      isFirstUse: true,
      omitsLibrary: true,
    },
    onePut,
    puts,
    {
      name: "put-many",
      workload: ["put", 2000],
      figures: { perSecond: "Puts, 2,000 callers", peakMb: "Peak memory of a node after the puts" },
      mode: "warm",
    },
    rate,
    gets,
    throughput("get-lease", ["get-lease", 128], "Gets by lease, 128 callers"),
    { name: "get-one", workload: ["get", 1], figures: { meanMs: "Gets, one caller: mean" }, mode: "warm" },
    throughput("fanout", ["fanout", listeners, 300], `Events to ${grouped(listeners)} watchers of one prefix`),
    watched,
    throughput("leases", ["leases", 128], "Lease grants with one key each, 128 callers"),
    throughput("update", ["update", 4096, 64], "Compare-and-swap of 4 KiB, 64 callers"),
    throughput("update-large", ["update", 65_536, 16], "Compare-and-swap of 64 KiB, 16 callers"),
  ];
  const large: readonly Row[] = [
    {
      name: "expiry",
      workload: ["expiry", leases, 2],
      figures: latency(`Delay of the expiry of ${grouped(leases)} leases`),
      mode: "once",
    },
    {
      name: "fill",
      workload: ["fill", objects, 4096],
      figures: { ms: `Store ${grouped(objects)} objects of 4 KiB`, writtenMb: "Disk writes per node to store them" },
      mode: "setup",
    },
    { name: "pages", workload: ["list", objects, 500], figures: { ms: "List the objects in pages of 500" } },
    {
      name: "list",
      workload: ["list", objects, 0],
      figures: {
        ms: "List the objects without a limit",
        slowestPutMs: "Slowest put during that list",
        peakMb: "Peak memory of a node after the lists",
      },
    },
    { name: "count", workload: ["count", objects], figures: { p50Ms: "Count the objects" } },
    { name: "restart", workload: ["restart"], figures: { ms: "Restart all nodes with the objects" } },
  ];
  const atRest = (title: string): Row["figures"] => {
    return { anonymousMb: `${title}: anonymous memory`, corePercent: `${title}: share of a core` };
  };
  const idleWatches = scaled(2000);
  const rest: readonly Row[] = [
    {
      name: "rest",
      workload: ["rest", 0],
      figures: atRest("A node after an idle minute"),
      mode: "once",
      isFirstUse: true,
      seconds: 6,
    },
    {
      name: "rest-watches",
      workload: ["rest", idleWatches],
      figures: atRest(`A node with ${grouped(idleWatches)} idle HTTP watches`),
      mode: "once",
      isFirstUse: true,
      seconds: 15,
    },
    {
      name: "rest-after",
      workload: ["rest", 0],
      figures: { anonymousMb: "The node a minute after those watches: anonymous memory" },
      mode: "once",
      idleSeconds: 60,
    },
  ];
  const crowd = (kind: "lock" | "mutex" | "semaphore", count: number, ...numbers: number[]): Row => {
    const recipe = { lock: "a lock", mutex: "etcd's `Mutex`", semaphore: `a semaphore of ${numbers[0]}` }[kind];
    const title = `${grouped(scaled(count))} contenders of ${recipe}`;
    const arrival = { slowestPutMs: `${title}: another client's slowest put`, failures: `${title}: failures` };
    const figures = { perSecond: `${title}: turns`, ...(count > 1000 && arrival) };
    return { name: `${kind}-${count}`, workload: [kind, scaled(count), ...numbers], figures, mode: "new", seconds: 3 };
  };
  const handover = (kind: "lock" | "mutex", title: string): Row => {
    const figures = { meanMs: `${title}: mean`, puts: `${title}: in lone puts` };
    return { name: `${kind}-handover`, workload: [`${kind}-handover`], figures, mode: "warm", seconds: 4 };
  };
  const crowds = [
    ...[10, 1000, 3000, 10_000].map((count) => crowd("lock", count)),
    ...[10, 1000, 3000].map((count) => crowd("mutex", count)),
    ...[100, 1000].map((count) => crowd("semaphore", count, 10)),
  ];
  const handovers = [handover("lock", "Handover of a lock"), handover("mutex", "Handover of etcd's `Mutex`")];
  const failover: Row = {
    name: "failover",
    workload: ["failover"],
    figures: { ms: "`kill -9` of the leader to the next put" },
  };
  return [
    { rows: secure, delayMs: delay },
    { rows: far, delayMs: farDelayMs },
    { rows: [{ name: "cold", ...steady, figures: latency("1,000 puts/s on new nodes"), mode: "new" }] },
    { rows: main },
    { rows: rest },
    { rows: large },
    { rows: handovers, hasLocks: true },
    { rows: crowds, hasLocks: true },
    { rows: [failover] },
  ];
}
