/** The cluster of `proa lab`: three real processes on ports of their own, in a directory that is removed with them. */
import { rmSync } from "node:fs";
import type { Context } from "../../context.ts";
import type { EventServer } from "../../client/cluster_events.ts";
import { changeFaults } from "../demo/fault_updates.ts";
import { clientOf } from "../../client/client.ts";
import type { HttpClient } from "../../../src/client/http/client.ts";
import { getKey, putKey } from "../../../src/client/http/kv_requests.ts";
import { Client } from "../../../src/client/client.ts";
import { withImpairment } from "../../../src/faults/link_faults.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { leaderOf, LocalCluster, type StartFailure } from "../../../src/demo/cluster.ts";
import { type ClusterFile, writeClusterFile } from "../../../src/demo/cluster_file.ts";
import { nodeIsReady } from "../../../src/demo/node_view.ts";
import { freePorts } from "../../../src/demo/ports.ts";
import { formatHostPort, type ServerAddress } from "../../../src/api/server_list.ts";
import { waitFor } from "../../../src/host/wait.ts";
import { systemPlatform } from "../../../src/runtime/platform.ts";
import { createTemporaryDirectory } from "../../process/temporary_directory.ts";

/** How many milliseconds nodes may take to start, stop or agree on a busy machine. */
const clusterTimeoutMs = 30_000;

/** How long a client waits for a leader that cannot commit. Milliseconds. */
const putTimeoutMs = 5000;

function utf8(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}

export class LabCluster {
  private readonly cluster: LocalCluster;
  private openClient: Client | null = null;
  private removed = false;

  private constructor(
    private readonly file: ClusterFile,
    private readonly context: Context,
  ) {
    const directory = createTemporaryDirectory("proa-lab-");
    this.cluster = new LocalCluster(directory, context.runtime, { allowsFaults: true });
    writeClusterFile(this.cluster.layout, file);
  }

  /** Starts no node yet. With `isKept`, the nodes outlive this process. */
  static async plan(context: Context, { isKept }: { readonly isKept: boolean }): Promise<LabCluster> {
    const host = "127.0.0.1";
    const ports = await freePorts(host, 6);
    const servers = [1, 2, 3].map((id) => ({
      id,
      replicate: { host, port: ports[2 * id - 2] ?? 0 },
      service: { host, port: ports[2 * id - 1] ?? 0 },
    }));
    const mode = isKept ? "background" : "foreground";
    return new LabCluster({ mode, servers, transport: "tcp", startedAt: new Date().toISOString() }, context);
  }

  get directory(): string {
    return this.cluster.layout.directory;
  }

  get ids(): readonly number[] {
    return this.file.servers.map(({ id }) => id);
  }

  get servers(): readonly EventServer[] {
    return this.file.servers.map(({ id, service }) => ({ id, service: formatHostPort(service) }));
  }

  /** Heals all links, and starts or stops nodes so that exactly these run. */
  async runOnly(ids: readonly number[]): Promise<void> {
    await this.heal();
    await this.kill(this.ids.filter((id) => !ids.includes(id)));
    await this.start(ids);
  }

  /** Starts the given nodes if they are stopped, and waits until they respond. */
  async start(ids: readonly number[]): Promise<void> {
    const starting = ids.filter((id) => this.cluster.process(id) === null).map((id) => this.serverOf(id));
    for (const { id } of starting) {
      if (this.removed) return;
      await this.cluster.startNode(id, this.file);
    }
    const deadline = performance.now() + clusterTimeoutMs;
    const failures = await Promise.all(starting.map((server) => this.cluster.waitUntilServing(server, deadline)));
    const failure = failures.find((result): result is StartFailure => result !== null);
    if (failure === undefined || this.removed) return;
    throw new ProaError("LOCAL_RESOURCE", `Cannot start node ${failure.id} of the lab: it ${failure.reason}`, {
      hint: "check the node's log",
      tried: failure.log,
    });
  }

  /** Kills nodes with SIGKILL. */
  async kill(ids: readonly number[]): Promise<void> {
    const running = ids.flatMap((id) => this.cluster.process(id) ?? []);
    await this.cluster.kill(running, performance.now() + clusterTimeoutMs);
  }

  /** Cuts a node off from all others. */
  async isolate(id: number): Promise<void> {
    const others = this.ids.filter((other) => other !== id);
    const directions = others.flatMap((other) => [
      { from: id, to: other },
      { from: other, to: id },
    ]);
    await this.changeLinkFaults(() => withImpairment([], directions, { cut: true }));
  }

  async heal(): Promise<void> {
    await this.changeLinkFaults(() => []);
  }

  private async changeLinkFaults(change: Parameters<typeof changeFaults>[1]): Promise<void> {
    const { cluster, file } = this;
    await changeFaults({ cluster, file }, change, { ...this.context, deadline: performance.now() + clusterTimeoutMs });
  }

  /** The leader, once each of `ids` is ready. */
  async leader(ids: readonly number[] = this.ids): Promise<number> {
    const found = await waitFor(performance.now() + clusterTimeoutMs, async () => {
      const ready = await Promise.all(ids.map((id) => nodeIsReady(this.endpoint(id))));
      return ready.every(Boolean) ? leaderOf(await this.cluster.states()) : null;
    });
    if (found !== null) return found;
    throw new ProaError(
      "NO_LEADER",
      `Cannot start the lab: no leader was elected within ${clusterTimeoutMs / 1000} s`,
      {
        hint: "the machine may be too busy: try again",
      },
    );
  }

  /** The nodes that do not run. */
  stopped(): readonly number[] {
    return this.ids.filter((id) => this.cluster.process(id) === null);
  }

  /** Transfers leadership to node `to`. */
  async transfer(to: number): Promise<void> {
    const request = { method: "POST", path: "/v1/leader/transfer", body: JSON.stringify({ to }) } as const;
    await this.http(this.ids).write({ ...request, operationName: `transfer leadership to node ${to}` });
  }

  /** Reads from node `id` alone. */
  async get(id: number, key: string): Promise<string> {
    const { value } = await getKey(this.http([id]), { key: utf8(key), consistency: "linearizable", revision: null });
    return new TextDecoder().decode(value);
  }

  /** Sends a write to node `id` alone, and only once. */
  async put(id: number, key: string, value: string): Promise<void> {
    await putKey(this.http([id], putTimeoutMs), {
      key: utf8(key),
      value: utf8(value),
      condition: null,
      requestId: null,
    });
  }

  private http(ids: readonly number[], timeoutMs = clusterTimeoutMs): HttpClient {
    const endpoints = ids.map((id) => this.endpoint(id));
    return clientOf(this.context, { endpoints, deadline: performance.now() + timeoutMs });
  }

  /** A client of the whole cluster, which finds the leader. */
  get client(): Client {
    const endpoints = this.servers.map(({ service }) => service);
    this.openClient ??= new Client({ endpoints, timeoutMs: clusterTimeoutMs }, systemPlatform);
    return this.openClient;
  }

  endpoint(id: number): string {
    return formatHostPort(this.serverOf(id).service);
  }

  private serverOf(id: number): ServerAddress {
    const server = this.file.servers.find((candidate) => candidate.id === id);
    if (server !== undefined) return server;
    throw new Error(`the lab has no node ${id}`);
  }

  /** Closes this process's connections, and leaves the nodes running. */
  disconnect(): void {
    this.openClient?.close();
    this.openClient = null;
  }

  /** Stops the nodes and deletes their data, even during a start. */
  async remove(): Promise<void> {
    this.removed = true;
    this.disconnect();
    await this.cluster.stop(this.cluster.running());
    await this.cluster.stopChildren();
    rmSync(this.directory, { recursive: true, force: true });
  }
}
