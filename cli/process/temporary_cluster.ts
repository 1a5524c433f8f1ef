/** The cluster of `proa bench` and `proa lab`: processes on free ports, in a directory that is removed with them. */
import { rmSync } from "node:fs";
import { createTemporaryDirectory } from "./temporary_directory.ts";
import { formatHostPort } from "../../src/api/server_list.ts";
import { LocalCluster, type StartFailure } from "../../src/demo/cluster.ts";
import { type ClusterFile, type TransportKind, writeClusterFile } from "../../src/demo/cluster_file.ts";
import { LossyRelays } from "../../src/demo/lossy_relays.ts";
import { freePorts } from "../../src/demo/ports.ts";
import { ProaError } from "../../src/lib/errors.ts";
import { seededRandom } from "../../src/lib/random.ts";
import type { Runtime } from "../../src/runtime/runtime.ts";

export interface TemporaryClusterOptions {
  /** The command that uses the cluster, for the name of its directory. */
  readonly command: "bench" | "lab";
  readonly nodes: number;
  readonly transport: TransportKind;
  /** Whether the nodes accept link faults. */
  readonly allowsFaults?: boolean;
  /** Whether the nodes outlive this process. */
  readonly isKept?: boolean;
}

/** How many milliseconds nodes may take to start, stop or agree on a busy machine. */
export const clusterTimeoutMs = 30_000;
/** The maximum datagram size in bytes on a lossy path, as on a real network. */
const mtu = 1200;
/** A fixed seed for packet loss, so that runs are comparable. */
const seed = 1;

export class TemporaryCluster {
  readonly ids: readonly number[];
  /** In the order of {@link ids}. */
  readonly endpoints: readonly string[];
  private relays: LossyRelays | null = null;
  /** Settles when the latest start has succeeded or failed. */
  private started: Promise<unknown> = Promise.resolve();
  private isRemoved = false;

  private constructor(
    readonly local: LocalCluster,
    readonly file: ClusterFile,
    private readonly runtime: Runtime,
  ) {
    this.ids = file.servers.map(({ id }) => id);
    this.endpoints = file.servers.map(({ service }) => formatHostPort(service));
  }

  /** Chooses the ports and creates the directory. Starts no node. */
  static async plan(runtime: Runtime, options: TemporaryClusterOptions): Promise<TemporaryCluster> {
    const { command, nodes, transport, allowsFaults = false, isKept = false } = options;
    const host = "127.0.0.1";
    const ports = await freePorts(host, 2 * nodes);
    const servers = Array.from({ length: nodes }, (_, at) => ({
      id: at + 1,
      replicate: { host, port: ports[2 * at] ?? 0 },
      service: { host, port: ports[2 * at + 1] ?? 0 },
    }));
    const mode = isKept ? "background" : "foreground";
    const file = { mode, servers, transport, startedAt: new Date().toISOString() } as const;
    const directory = createTemporaryDirectory(`proa-${command}-`);
    const local = new LocalCluster(directory, runtime, { allowsFaults });
    writeClusterFile(local.layout, file);
    return new TemporaryCluster(local, file, runtime);
  }

  /** The nodes that do not run. */
  stopped(): readonly number[] {
    return this.ids.filter((id) => this.local.process(id) === null);
  }

  /** Starts the given nodes if they are stopped, and waits until they respond. Throws LOCAL_RESOURCE. */
  start(ids: readonly number[]): Promise<void> {
    const stopped = this.stopped();
    const servers = this.file.servers.filter(({ id }) => ids.includes(id) && stopped.includes(id));
    return this.track(async (deadline) => {
      for (const { id } of servers) await this.local.startNode(id, this.file);
      return this.local.waitUntilServing(servers, deadline);
    });
  }

  /** Starts all nodes, and waits until they are ready. With a `lossRate`, relays drop that share of their packets. */
  startAll(lossRate: number | null): Promise<void> {
    return this.track((deadline) =>
      lossRate === null ? this.local.start(this.file, deadline) : this.startBehindRelays(lossRate, deadline),
    );
  }

  /** Kills nodes with SIGKILL. */
  async kill(ids: readonly number[]): Promise<void> {
    const running = ids.flatMap((id) => this.local.process(id) ?? []);
    await this.local.kill(running, performance.now() + clusterTimeoutMs);
  }

  /** Stops the nodes and deletes their data, even during a start. */
  async remove(): Promise<void> {
    this.isRemoved = true;
    await this.local.stopChildren();
    await this.started; // the start fails once its nodes are gone
    await this.local.stopAll(); // nodes that were started while the others stopped, or by another command
    this.relays?.close();
    rmSync(this.local.layout.directory, { recursive: true, force: true });
  }

  private async track(start: (deadline: number) => Promise<StartFailure | null>): Promise<void> {
    if (this.isRemoved) return;
    const starting = start(performance.now() + clusterTimeoutMs);
    this.started = starting.catch(() => undefined);
    const failure = await starting;
    if (failure === null) return;
    throw new ProaError("LOCAL_RESOURCE", `Cannot start a cluster for the run: node ${failure.id} ${failure.reason}`, {
      hint: "check the node's log",
      tried: failure.log,
    });
  }

  /** Each node advertises its relay. Its peers would otherwise discover the address that it binds, and switch to it. */
  private async startBehindRelays(lossRate: number, deadline: number): Promise<StartFailure | null> {
    const { local, file, runtime } = this;
    const { transport, servers } = file;
    const relays = (this.relays = new LossyRelays({ transport, lossRate, random: seededRandom(seed), runtime }));
    const relayed = await Promise.all(
      servers.map(async (server) => ({ ...server, replicate: await relays.open(server.replicate) })),
    );
    const flags = transport === "udp" ? ["--mtu", String(mtu)] : [];
    for (const { id, replicate } of servers) {
      const listen = ["--listen", formatHostPort(replicate)];
      if (!this.isRemoved) await local.startNode(id, { ...file, servers: relayed }, [...listen, ...flags]);
    }
    return local.waitUntilReady(servers, deadline);
  }
}
