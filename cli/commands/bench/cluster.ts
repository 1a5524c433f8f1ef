/** A temporary cluster for one run of `proa bench`. Its nodes and their directory are removed however the run ends. */
import { rmSync } from "node:fs";
import type { Context } from "../../context.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { LocalCluster, type StartFailure } from "../../../src/demo/cluster.ts";
import type { ClusterFile, TransportKind } from "../../../src/demo/cluster_file.ts";
import { LossyRelays } from "../../../src/demo/lossy_relays.ts";
import { freePorts } from "../../../src/demo/ports.ts";
import { formatHostPort, type ServerAddress } from "../../../src/api/server_list.ts";
import { createTemporaryDirectory } from "../../process/temporary_directory.ts";

export interface BenchClusterPlan {
  readonly nodes: number;
  readonly transport: TransportKind;
  /** The packet loss rate of the relays between the nodes; null for no relays. */
  readonly lossRate: number | null;
}

/** How many milliseconds the nodes may take to become ready. */
const startMs = 30_000;
/** The maximum datagram size in bytes on a lossy path, as on a real network. */
const mtu = 1200;
/** A fixed seed, so that runs are comparable. */
const seed = 1;

export class BenchCluster {
  private readonly cluster: LocalCluster;
  private servers: readonly ServerAddress[] = [];
  private relays: LossyRelays | null = null;
  /** Settles when the start has succeeded or failed. */
  private started: Promise<unknown> = Promise.resolve();
  private removed = false;

  constructor(private readonly context: Pick<Context, "runtime">) {
    this.cluster = new LocalCluster(createTemporaryDirectory("proa-bench-"), context.runtime);
  }

  private get directory(): string {
    return this.cluster.layout.directory;
  }

  get endpoints(): readonly string[] {
    return this.servers.map(({ service }) => formatHostPort(service));
  }

  /** Starts nodes on free ports. They exit with this process. Throws LOCAL_RESOURCE if they do not become ready. */
  async start(plan: BenchClusterPlan): Promise<void> {
    const host = "127.0.0.1";
    const ports = await freePorts(host, 2 * plan.nodes);
    this.servers = Array.from({ length: plan.nodes }, (_, at) => ({
      id: at + 1,
      replicate: { host, port: ports[2 * at] ?? 0 },
      service: { host, port: ports[2 * at + 1] ?? 0 },
    }));
    const { transport } = plan;
    const file = { mode: "foreground", servers: this.servers, transport, startedAt: new Date().toISOString() } as const;
    const starting = this.startNodes(file, plan.lossRate);
    this.started = starting.catch(() => undefined);
    const failure = await starting;
    if (failure === null) return;
    throw new ProaError("LOCAL_RESOURCE", `Cannot start a cluster for the run: node ${failure.id} ${failure.reason}`, {
      hint: "check the node's log",
      tried: failure.log,
    });
  }

  /** Stops the nodes and deletes their data, even during their start. */
  async remove(): Promise<void> {
    this.removed = true;
    await this.cluster.stopChildren();
    await this.started; // the start fails once its nodes are gone
    await this.cluster.stopChildren(); // nodes that were started while the others stopped
    this.relays?.close();
    rmSync(this.directory, { recursive: true, force: true });
  }

  private async startNodes(file: ClusterFile, lossRate: number | null): Promise<StartFailure | null> {
    const failure = await this.cluster.start(file, performance.now() + startMs);
    if (failure !== null || lossRate === null || this.removed) return failure;
    // The list of the first start identifies the cluster. The lists of later starts only update the addresses.
    await this.cluster.stopChildren();
    await this.startBehindRelays(file, lossRate);
    return this.cluster.waitUntilReady(file.servers, performance.now() + startMs);
  }

  private async startBehindRelays(file: ClusterFile, lossRate: number): Promise<void> {
    const { transport, servers } = file;
    const { runtime } = this.context;
    const relays = new LossyRelays({ transport, lossRate, random: seededRandom(seed), runtime });
    this.relays = relays;
    const relayed = await Promise.all(
      servers.map(async (server) => ({ ...server, replicate: await relays.open(server.replicate) })),
    );
    const flags = transport === "udp" ? ["--mtu", String(mtu)] : [];
    for (const self of servers) {
      const list = relayed.map((server) => (server.id === self.id ? self : server));
      if (!this.removed) await this.cluster.startNode(self.id, { ...file, servers: list }, flags);
    }
  }
}
