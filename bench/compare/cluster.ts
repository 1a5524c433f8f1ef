/** Three nodes of proa or etcd on loopback, optionally with TLS and users, and with delay between the nodes. Linux only. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../test/helpers/free_port.ts";
import { IdleClient, idleKinds, openMany } from "../../test/helpers/idle_clients.ts";
import { processorMicros, threadMicros } from "../cpu_time.ts";
import { goLoad, goProgram } from "./go_load.ts";
import { libraryLoad } from "./library_load.ts";
import { Processes } from "./processes.ts";
import type { Result, Workload } from "./rows.ts";

export interface ClusterOptions {
  readonly kind: "proa" | "etcd";
  readonly program: string;
  readonly client: "etcd" | "library";
  /** One-way delay between nodes. */
  readonly delayMs: number;
  /** The proa executable that issues the certificates; null for a cluster without TLS and users. */
  readonly issuer: string | null;
  /** Further environment variables of the nodes. */
  readonly env?: NodeJS.ProcessEnv;
}

/** How long a node may still compile and collect after watches were opened. */
const settleMs = 15_000;
const warmUpDelayMs = 10_000;
/** The CPU time of three idle nodes in a second. */
const idleMicrosMax = 100_000;
const nodes = [0, 1, 2];
const portNames = ["peer", "service", "etcd", "peerRelay", "serviceRelay"] as const;
type PortName = (typeof portNames)[number];

export class Cluster {
  readonly pids: number[] = [];
  private readonly processes = new Processes();
  private hasUsers = false;
  readonly stop = this.processes.stop;

  private constructor(
    private readonly options: ClusterOptions,
    private readonly ports: readonly number[],
  ) {}

  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options, await freePorts(nodes.length * portNames.length));
    cluster.prepareNetwork();
    await cluster.startNodes(nodes);
    if (options.issuer !== null) await cluster.load(["add-users"], "etcd");
    cluster.hasUsers = options.issuer !== null;
    return cluster;
  }

  /** Runs a workload. The result is empty if the client has no such operation. */
  async run(workload: Workload, seconds: number, client = this.options.client): Promise<Result> {
    if (workload[0] === "restart") return client === "etcd" ? this.startNodes(nodes) : {};
    if (workload[0] === "failover") return this.failOver();
    if (workload[0] === "rest") return client === "etcd" ? this.rest(workload[1] ?? 0, seconds) : {};
    let cpuBefore = 0;
    let threadsBefore = threadMicros([]);
    const writtenBefore = this.procField("io", "write_bytes");
    const result = await this.load(workload, client, seconds, () => {
      cpuBefore = processorMicros(this.pids);
      threadsBefore = threadMicros(this.pids);
    });
    const { operations, ms, meanMs = NaN } = result;
    if (operations === undefined || ms === undefined) return {};
    const threads = [...threadMicros(this.pids)].map(([thread, micros]) => micros - (threadsBefore.get(thread) ?? 0));
    // Go moves its work between threads, so no thread of etcd is a limit.
    const threadMicrosMax = this.options.kind === "proa" ? Math.max(...threads) : NaN;
    return {
      ...result,
      perSecond: (operations * 1000) / ms,
      roundTrips: meanMs / (2 * this.options.delayMs),
      cpuMicros: (processorMicros(this.pids) - cpuBefore) / operations,
      threadMicros: threadMicrosMax / operations,
      ceilingPerSecond: (operations * 1e6) / threadMicrosMax,
      peakMb: (Math.max(...this.procField("status", "VmHWM")) * 1024) / 1e6,
      writtenMb:
        Math.max(...this.procField("io", "write_bytes").map((bytes, node) => bytes - (writtenBefore[node] ?? 0))) / 1e6,
    };
  }

  /** Everything that a node has written to its standard output and standard error. */
  outputOf(pid: number): Buffer {
    return this.processes.outputOf(pid);
  }

  /** A number from /proc for each node. */
  procField(file: string, field: string): readonly number[] {
    const pattern = new RegExp(`^${field}:\\s*(\\d+)`, "m");
    return this.pids.map((pid) => Number(pattern.exec(readFileSync(`/proc/${pid}/${file}`, "utf8"))?.[1]));
  }

  /** Compatibility (0.7.0): waits for the warm-up of its nodes, which would slow down the other columns. */
  async awaitWarmUp(): Promise<this> {
    await sleep(warmUpDelayMs);
    for (let last = -Infinity; processorMicros(this.pids) - last > idleMicrosMax; await sleep(1000))
      last = processorMicros(this.pids);
    return this;
  }

  /** Measures the first node while it has no requests, and `watches` HTTP watches of keys that do not change. */
  private async rest(watches: number, seconds: number): Promise<Result> {
    const service = this.port(0, "service"); // etcd serves its HTTP gateway there
    using client = new IdleClient({ service, etcd: service }, null);
    const openOne = await idleKinds[this.options.kind === "proa" ? "http-watches" : "gateway-watches"]?.(client);
    const { refusal } = await openMany(openOne ?? (() => Promise.resolve()), watches);
    if (refusal !== null) throw refusal;
    if (watches > 0) await sleep(settleMs);
    const first = this.pids.slice(0, 1);
    const before = processorMicros(first);
    await sleep(seconds * 1000);
    return {
      corePercent: (processorMicros(first) - before) / (seconds * 10_000),
      anonymousMb: ((this.procField("status", "RssAnon")[0] ?? NaN) * 1024) / 1e6,
    };
  }

  private async failOver(): Promise<Result> {
    await sleep(1000); // a node that has just started does not vote yet
    const { leader, pid } = await this.findLeader();
    const result = await this.load(["failover", leader, pid], this.options.client);
    await this.startNodes([leader]);
    return result;
  }

  async findLeader(): Promise<{ readonly leader: number; readonly pid: number }> {
    const { leader = NaN } = await this.load(["ready"], "etcd");
    const pid = this.pids[leader];
    if (pid === undefined) throw new Error("The cluster has no leader");
    return { leader, pid };
  }

  /** Kills those of the nodes that run, starts them, and waits until every node serves. */
  async startNodes(chosen: readonly number[]): Promise<Result> {
    const { processes, pids, options } = this;
    await Promise.all(pids.filter((_, node) => chosen.includes(node)).map((pid) => processes.kill(pid)));
    const startedAt = performance.now();
    for (const node of chosen) {
      const args = options.kind === "proa" ? this.proaArguments(node) : this.etcdArguments(node);
      pids[node] = processes.start([options.program, ...args], options.env);
    }
    await this.load(["ready"], "etcd");
    return { ms: performance.now() - startedAt };
  }

  private load(workload: Workload, client: "etcd" | "library", seconds = 0, onStart = (): void => undefined) {
    const endpoints = nodes.map((node) => this.address(node, client === "etcd" ? "etcd" : "service"));
    const ca = this.options.issuer === null ? null : this.path("tls/ca.crt");
    const options = { endpoints, ca, hasUsers: this.hasUsers, seconds, onStart };
    return client === "etcd" ? goLoad(workload, options, this.processes.signal) : libraryLoad(workload, options);
  }

  private prepareNetwork(): void {
    const { issuer, delayMs } = this.options;
    if (issuer !== null) {
      const options = { cwd: this.processes.directory, stdio: "pipe" } as const;
      execFileSync(issuer, ["cert", "ca"], options);
      execFileSync(issuer, ["cert", "node", "--servers", this.servers], options);
    }
    if (delayMs === 0) return;
    const routes = nodes.flatMap((node) =>
      (["peer", "service"] as const).map((port) => `${this.advertised(node, port)}=${this.address(node, port)}`),
    );
    this.processes.start([goProgram, `-seconds=${delayMs / 1000}`, "relay", ...routes]);
  }

  private proaArguments(node: number): readonly string[] {
    const tls = [`--cert=${this.path(`tls/node-${node + 1}.crt`)}`, "--client-certs=optional"];
    return [
      "node",
      "start",
      `--id=${node + 1}`,
      `--servers=${this.servers}`,
      `--data=${this.path(`n${node}`)}`,
      `--listen=${this.address(node, "peer")}`,
      `--listen-client=${this.address(node, "service")}`,
      `--etcd-port=${this.port(node, "etcd")}`,
      ...(this.options.issuer === null ? [] : tls),
    ];
  }

  private etcdArguments(node: number): readonly string[] {
    const scheme = this.options.issuer === null ? "http" : "https";
    const peerUrl = (peer: number): string => `${scheme}://${this.advertised(peer, "peer")}`;
    const tls = ["", "peer-"].flatMap((side) => [
      `--${side}cert-file=${this.path(`tls/node-${node + 1}.crt`)}`,
      `--${side}key-file=${this.path(`tls/node-${node + 1}.key`)}`,
    ]);
    return [
      `--name=n${node}`,
      `--data-dir=${this.path(`n${node}`)}`,
      `--listen-peer-urls=${scheme}://${this.address(node, "peer")}`,
      `--initial-advertise-peer-urls=${peerUrl(node)}`,
      `--listen-client-urls=${scheme}://${this.address(node, "etcd")}`,
      `--advertise-client-urls=${scheme}://${this.address(node, "etcd")}`,
      // With TLS, etcd serves gRPC faster on a port without HTTP.
      `--listen-client-http-urls=${scheme}://${this.address(node, "service")}`,
      `--initial-cluster=${nodes.map((peer) => `n${peer}=${peerUrl(peer)}`).join()}`,
      `--quota-backend-bytes=${16 * 2 ** 30}`,
      "--log-level=error",
      ...(scheme === "http" ? [] : [...tls, `--peer-trusted-ca-file=${this.path("tls/ca.crt")}`]),
    ];
  }

  private get servers(): string {
    return nodes.map((node) => [node + 1, this.advertised(node, "peer"), this.advertised(node, "service")]).join(";");
  }

  /** Followers forward writes to the leader's service port, so that port is delayed too. */
  private advertised(node: number, port: "peer" | "service"): string {
    return this.address(node, this.options.delayMs === 0 ? port : `${port}Relay`);
  }

  private address(node: number, port: PortName): string {
    return `127.0.0.1:${this.port(node, port)}`;
  }

  private port(node: number, port: PortName): number {
    return this.ports[node * portNames.length + portNames.indexOf(port)] ?? 0;
  }

  private path(name: string): string {
    return join(this.processes.directory, name);
  }
}
