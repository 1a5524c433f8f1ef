/** A cluster of processes of the compiled executable, for tests of sockets, files and signals, and for benchmarks. */
import { type ChildProcess, spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert } from "../../src/lib/assert.ts";
import { nodeEngineSettings } from "../../src/runtime/bun_settings.ts";
import { proaBinary, programOfNode } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { type Finished, run } from "../helpers/run.ts";
import { loggedProgress, until } from "../helpers/until.ts";
import { ensureSecret, readFaults, writeFaults } from "../../src/demo/fault_files.ts";
import { withImpairment } from "../../src/faults/link_faults.ts";
import type { Link } from "../../src/sim/world/links.ts";
import { Cluster } from "./cluster.ts";
import { drop } from "../e2e/packet_filter.ts";

export interface NodePorts {
  readonly replicate: number;
  readonly service: number;
}

/** Where the nodes of a cluster run; default: all on this machine, by the compiled executable. */
export interface Place {
  /** Told the ports before the first node starts. */
  readonly prepare?: (ports: readonly NodePorts[]) => void;
  /** Puts data into the directory that holds those of the nodes (`n1`, `n2`, …) before the first node starts. */
  readonly fill?: (directory: string) => void;
  /** What runs a node instead of the executable, with the first arguments. */
  readonly programs?: Readonly<Record<number, readonly string[]>>;
  /** More flags for one node. `directory` is the same as in `fill`. */
  readonly flagsOf?: (id: number, directory: string) => readonly string[];
  /** The CA of the nodes, if their flags enable TLS. */
  readonly ca?: string | undefined;
  /** Whether the test may cut links. */
  readonly allowsFaults?: boolean;
  /** The address of a node. */
  readonly hostOf?: (id: number) => string;
}

export class ProcessCluster extends Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "proa-e2e-"));
  private readonly children = new Map<number, ChildProcess>();
  /** Nodes that came later, and the endpoints through which they joined. */
  private readonly joined = new Map<number, string>();
  /** Lists of their own, of nodes that reach the others by other ways. */
  private readonly lists = new Map<number, string>();
  /** The server list that the first nodes are started with. */
  readonly servers: string;

  protected constructor(
    private readonly ports: Map<number, NodePorts>,
    protected readonly flags: readonly string[],
    protected readonly place: Place,
  ) {
    super();
    this.servers = this.ids.map((id) => [id, ...this.addresses(id)].join()).join(";");
  }

  /** Starts `count` nodes, each with `flags`, and waits until one leads and all of them answer. */
  static async start(count = 3, flags: readonly string[] = [], place: Place = {}): Promise<ProcessCluster> {
    const free = await freePorts(2 * count);
    const ports = new Map<number, NodePorts>();
    for (let id = 1; id <= count; id++)
      ports.set(id, { replicate: free[2 * id - 2] ?? 0, service: free[2 * id - 1] ?? 0 });
    place.prepare?.([...ports.values()]);
    for (const { replicate } of ports.values()) silence(replicate);
    const cluster = new this(ports, flags, place);
    place.fill?.(cluster.directory);
    for (const id of cluster.ids) cluster.start(id);
    try {
      await cluster.leader();
      await until("each node answers", async () => (await cluster.statuses()).every((status) => status !== null));
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** The nodes that there are, whether they run or not. */
  get ids(): readonly number[] {
    return [...this.ports.keys()];
  }

  endpoint(id: number): string {
    return this.addresses(id)[1];
  }

  override fetch(id: number, path: string, init: RequestInit = {}): Promise<Response> {
    const { ca } = this.place;
    if (ca === undefined) return super.fetch(id, path, init);
    return fetch(`https://${this.endpoint(id)}${path}`, { ...init, tls: { ca } });
  }

  /** The process of a node that runs. */
  async pidOf(id: number): Promise<number> {
    return (await this.statusOf(id)).pid;
  }

  /** Where a node listens, as the cluster is told of it: for other nodes, and for clients. */
  addresses(id: number): readonly [replicate: string, service: string] {
    const { replicate, service } = this.portsOf(id);
    const host = this.place.hostOf?.(id) ?? "127.0.0.1";
    return [`${host}:${replicate}`, `${host}:${service}`];
  }

  portsOf(id: number): NodePorts {
    const ports = this.ports.get(id);
    if (ports === undefined) throw new Error(`there is no node ${id}`);
    return ports;
  }

  data(id: number): string {
    return join(this.directory, `n${id}`);
  }

  /** What a node has logged; nothing if it was never started. */
  log(id: number): string {
    const path = join(this.directory, `n${id}.log`);
    return existsSync(path) ? readFileSync(path, "utf8") : "";
  }

  /** Gives a new node ports and a name; the cluster must be told of it, and it must be started. */
  async reserve(id: number): Promise<void> {
    const [replicate = 0, service = 0] = await freePorts(2);
    silence(replicate);
    this.joined.set(id, this.endpoints);
    this.ports.set(id, { replicate, service });
  }

  /** Ends a node that has left, and forgets it. */
  async forget(id: number): Promise<void> {
    await this.kill(id);
    this.ports.delete(id);
  }

  /** From its next start on, node `id` reaches the others at these replicate ports. */
  reroute(id: number, ways: ReadonlyMap<number, number>): void {
    const list = this.ids.map((other) => {
      const [replicate, service] = this.addresses(other);
      const way = other === id ? undefined : ways.get(other);
      return `${other},${way === undefined ? replicate : `127.0.0.1:${way}`},${service}`;
    });
    this.lists.set(id, list.join(";"));
  }

  start(id: number, data = this.data(id), flags = this.flags): void {
    const through = this.joined.get(id);
    const membership = through === undefined ? ["--servers", this.lists.get(id) ?? this.servers] : ["--join", through];
    const [program, ...before] = this.place.programs?.[id] ?? [programOfNode(id)];
    if (program === undefined) throw new Error(`node ${id} has no program`);
    const args = [...before, "node", "start", "--id", `${id}`, ...membership, "--data", data, ...flags];
    args.push(...(this.place.flagsOf?.(id, this.directory) ?? []));
    if (this.place.allowsFaults === true) args.push("--allow-faults", this.directory);
    const log = openSync(join(this.directory, `n${id}.log`), "a"); // its own: whoever sees it end can read its last words
    this.children.set(id, spawn(program, args, { stdio: ["ignore", "ignore", log], env: nodeEngineSettings }));
    closeSync(log);
  }

  /** Ends a node and waits until it is gone. */
  async kill(id: number, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    const child = this.children.get(id);
    if (child === undefined) return;
    this.children.delete(id);
    if (child.exitCode !== null || child.signalCode !== null) return;
    const gone = once(child, "exit");
    child.kill(signal);
    await gone;
  }

  pause(id: number): void {
    assert(this.children.get(id)?.kill("SIGSTOP") === true, `node ${id} does not run`);
  }

  resume(id: number): void {
    assert(this.children.get(id)?.kill("SIGCONT") === true, `node ${id} does not run`);
  }

  cut(links: readonly Link[]): Promise<void> {
    return this.setFaults(withImpairment(readFaults(this.directory), links, { cut: true }));
  }

  /** Delays each message on `links` by up to twice `delayMs`. */
  delay(links: readonly Link[], delayMs: number): Promise<void> {
    return this.setFaults(withImpairment(readFaults(this.directory), links, { delayMs, jitterMs: delayMs }));
  }

  heal(): Promise<void> {
    return this.setFaults([]);
  }

  /** Whether a node was started and has not ended since. */
  isRunning(id: number): boolean {
    const child = this.children.get(id);
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }

  /** Waits until a node that was started has ended by itself, and returns its exit status; null after a signal. */
  async exitOf(id: number): Promise<number | null> {
    const child = this.children.get(id);
    if (child === undefined) throw new Error(`node ${id} was not started`);
    if (child.exitCode === null && child.signalCode === null) await once(child, "exit");
    return child.exitCode;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.children.keys()].map((id) => this.kill(id)));
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** Runs `proa` against this cluster. */
  proa(
    args: readonly string[],
    options: { readonly stdin?: string; readonly endpoints?: string } = {},
  ): Promise<Finished> {
    return run(proaBinary(), args, {
      env: { PROA_TIMEOUT: "30s", PROA_ENDPOINTS: options.endpoints ?? this.endpoints },
      ...(options.stdin === undefined ? {} : { stdin: options.stdin }),
    });
  }

  /** Runs a command that must succeed without a warning, and returns its output. */
  async ok(...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.proa(args);
    assert(status === 0 && stderr === "", `proa ${args.join(" ")}: exit ${status}\n${stderr}`);
    return stdout;
  }

  protected override loggedProgress(id: number): string {
    return loggedProgress(this.log(id));
  }

  private async setFaults(faults: ReturnType<typeof readFaults>): Promise<void> {
    writeFaults(this.directory, faults);
    const request = { method: "POST", headers: { "x-proa-secret": ensureSecret(this.directory) } };
    for (const id of this.ids.filter((each) => this.isRunning(each)))
      assert((await this.fetch(id, "/v1/faults", request)).ok, `node ${id} allows no faults`);
  }
}

/** Runs `body` with a cluster that is gone afterwards. */
export async function withCluster(
  body: (cluster: ProcessCluster) => Promise<void>,
  count = 3,
  flags: readonly string[] = [],
): Promise<void> {
  const cluster = await ProcessCluster.start(count, flags);
  try {
    await withLogs(cluster, body);
  } finally {
    await cluster.stop();
  }
}

/** Runs `body` and shows what the nodes logged last where it fails. */
export async function withLogs(
  cluster: ProcessCluster,
  body: (cluster: ProcessCluster) => Promise<void>,
): Promise<void> {
  try {
    await body(cluster);
  } catch (error) {
    for (const id of cluster.ids) console.error(`--- node ${id}\n${cluster.log(id).slice(-2000)}`);
    throw error;
  }
}

/**
 * Where nodes have only one protocol to talk by, drops what the other one sends to `port`: scripts/end_to_end_over.ts runs
 * all of these tests so, in a network namespace.
 */
function silence(port: number): void {
  const only = process.env[onlyProtocol];
  if (only !== undefined) drop("INPUT", "-p", only === "udp" ? "tcp" : "udp", "--dport", `${port}`);
}

/** The variable that names it. */
export const onlyProtocol = "PROA_E2E_ONLY";
