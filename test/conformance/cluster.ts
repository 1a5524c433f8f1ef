/** Three complete nodes in this process, with audit logs and etcd ports. By default nodes 1 and 2 host the space `team`. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ByteWriter } from "../../src/lib/byte_writer.ts";
import type { Disposals } from "../../src/lib/disposals.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { ensureSecret, writeFaults } from "../../src/demo/fault_files.ts";
import { type Node, defaultLimits } from "../../src/store/groups/mod.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { writeRules } from "../../src/wire/mod.ts";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";
import { type Target, request } from "./client.ts";
import type { Setup } from "./matrix.ts";
import { rest } from "./rest_client.ts";
import { startOptionsOf } from "../../src/server/library_options.ts";
import { startStoreNode } from "../../src/server/store_node.ts";
import type { RaftState } from "../../src/raft/mod.ts";

export const quotaBytes = 100_000;
export const nodeIds = [1, 2, 3];

export type AuditLine = Readonly<Record<string, unknown>>;

export class ConformanceCluster {
  readonly directory = mkdtempSync(join(tmpdir(), "proa-test-"));
  private readonly running = new Map<number, { readonly node: Node; readonly stop: Disposals }>();
  private hasUsers = false;

  private constructor(
    private readonly ports: readonly number[],
    private readonly authority: TestAuthority | null,
  ) {}

  /** The user `ada` may read and write `app/` in both spaces. */
  static async start(
    transport: Setup["transport"],
    teamVoters: readonly number[] = [1, 2],
  ): Promise<ConformanceCluster> {
    const cluster = new ConformanceCluster(
      await freePorts(12),
      transport === "TLS" ? await TestAuthority.make() : null,
    );
    for (const id of nodeIds) await cluster.startNode(id);
    await cluster.nodeFor({ space: "default", entry: "leader" });
    await cluster.asRoot(1, "POST /v1/spaces", { name: "team", voters: teamVoters, quota_bytes: quotaBytes });
    const rights = ["default", "team"].map((space) => ({ space, access: "readwrite", prefix: "app/" }));
    await cluster.asRoot(1, "POST /v1/roles", { name: "app", rights });
    for (const [name, role] of [
      ["root", "root"],
      ["ada", "app"],
    ])
      await cluster.asRoot(1, "POST /v1/users", { name, password: name, roles: [role] });
    return cluster;
  }

  /** The group of the space `team`. */
  get team(): number {
    return this.node(1).spaces.named("team")?.id ?? 0;
  }

  has(id: number): boolean {
    return this.running.has(id);
  }

  node(id: number): Node {
    const running = this.running.get(id);
    if (running === undefined) throw new Error(`node ${id} is not running`);
    return running.node;
  }

  dataOf(id: number): string {
    return join(this.directory, `data${id}`);
  }

  /** Stalls or resumes the application of committed entries of `default`. The node still replicates them. */
  setApplying(id: number, isApplying: boolean): void {
    setApplying(this.node(id).inspect(0), isApplying);
  }

  /** Cuts node 3 off from `peers`, and heals all other links. */
  async cut(peers: readonly number[]): Promise<void> {
    const faults = join(this.directory, "faults");
    const trouble = { cut: true, delayMs: 0, jitterMs: 0, drop: 0 };
    writeFaults(
      faults,
      peers.flatMap((id) => [
        { from: 3, to: id, ...trouble },
        { from: id, to: 3, ...trouble },
      ]),
    );
    const headers = { "x-proa-secret": ensureSecret(faults), authorization: `Basic ${btoa("root:root")}` };
    for (const id of nodeIds) {
      const target = await this.target(id, "default", "no users", "");
      const response = await request(target, target.port, "/v1/faults", { method: "POST", headers });
      if (!response.ok) throw new Error(await response.text());
    }
  }

  async elect(id: number, space: string): Promise<void> {
    const group = space === "team" ? this.team : 0;
    await until(`node ${id} leads ${space}`, async () => {
      if (this.node(id).hosts(group) && this.node(id).view(group).role === "leader")
        return this.node(id).view(group).ready;
      await this.asRoot(1, `POST /v1/spaces/${space}/leader/transfer`, { to: id }).catch(() => null);
      return false;
    });
  }

  /** Adds a running node as a learner. */
  async add(id: number): Promise<void> {
    const [replicate, service] = [0, 1].map((which) => `127.0.0.1:${this.port(id, which)}`);
    await until(`node ${id} is a learner`, async () => {
      if (this.node(1).servers.some((server) => server.id === id)) return true;
      await this.asRoot(1, "POST /v1/members", { add: { id, replicate, service } }).catch((error: Error) => {
        if (!error.message.startsWith("OUTCOME_UNKNOWN:")) throw error;
      });
      return false;
    });
  }

  /** Waits until the nodes have applied the same entries. */
  async settle(ids: readonly number[] = [...this.running.keys()]): Promise<void> {
    await until("all nodes have applied the log", async () =>
      [0, this.team].every((group) => {
        const statuses = ids
          .map((id) => this.node(id))
          .filter((node) => node.hosts(group))
          .map((node) => node.status(group));
        return statuses.every(({ applied_index }) => statuses.every(({ last_index }) => applied_index === last_index));
      }),
    );
  }

  /** Proposes the change on node 1, without the check of all members that `auth enable` makes first. */
  async enableUsersAtOnce(): Promise<void> {
    const writer = new ByteWriter();
    writeRules(writer, [{ kind: "enable", secret: crypto.getRandomValues(new Uint8Array(32)) }]);
    await new Promise((resolve) => this.node(1).write(0, { commands: writer.take(), count: 1 }, resolve));
    this.hasUsers = true;
  }

  async enforceUsers(enabled: boolean): Promise<void> {
    if (enabled !== this.hasUsers) await this.asRoot(1, "POST /v1/auth", { enabled });
    this.hasUsers = enabled;
    await until("all nodes enforce it", async () => this.nodes.every((node) => node.rules(0).enabled === enabled));
  }

  /** The id of a node with the wanted role in the space. */
  async nodeFor({ space, entry }: Pick<Setup, "space" | "entry">): Promise<number> {
    const group = this.nodes[0]?.spaces.named(space)?.id ?? 0;
    const hosts = this.nodes.slice(0, space === "team" ? 2 : 3);
    await until("the space has a leader", async () =>
      hosts.every((node) => node.hosts(group) && node.view(group).ready),
    );
    return (
      this.nodes.find((node) => (node.hosts(group) ? node.view(group).role : "node without the space") === entry)?.id ??
      0
    );
  }

  async target(id: number, space: string, identity: Setup["identity"], name: string): Promise<Target> {
    const tls = this.authority && { ca: this.authority.pair.cert };
    const target = { port: this.port(id, 1), etcdPort: this.port(id, 2), space, tls };
    if (identity === "no users") return target;
    if (identity === "password") return { ...target, login: { name, password: name } };
    if (identity === "certificate")
      return { ...target, tls: (await this.authority?.issue("client", { commonName: name, hosts: [] })) ?? null };
    const response = await this.asRoot(1, "POST /v1/auth/token", { user: name, password: name });
    return { ...target, token: ((await response.json()) as { token: string }).token };
  }

  /**
   * Repeats the call during an election, as a client would. The nodes share their event loop with the test, and a burst
   * of calls can block it for longer than the election timeout.
   */
  async asRoot(id: number, call: string, body?: unknown): Promise<Response> {
    const target = await this.target(id, "default", "password", "root");
    let response = Response.error();
    await until(`a leader accepts ${call}`, async () => {
      try {
        response = await rest(target, call, body);
        return true;
      } catch (error) {
        if (error instanceof Error && /^(NO|NOT)_LEADER:/.test(error.message)) return false;
        throw error;
      }
    });
    return response;
  }

  /** The lines about requests of known clients, from a byte offset on. Also returns the offset after them. */
  audit(id: number, from: number): { readonly lines: readonly AuditLine[]; readonly end: number } {
    const file = readFileSync(join(this.directory, `audit${id}`));
    const end = file.lastIndexOf("\n") + 1;
    const lines = file
      .toString("utf8", from, end)
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as AuditLine);
    return { lines: lines.filter((line) => "user" in line && line["event"] !== "level"), end };
  }

  async stop(): Promise<void> {
    await Promise.all([...this.running.keys()].map((id) => this.stopNode(id)));
    rmSync(this.directory, { recursive: true, force: true });
  }

  async stopNode(id: number): Promise<void> {
    const running = this.running.get(id);
    this.running.delete(id);
    await running?.stop[Symbol.asyncDispose]();
  }

  private get nodes(): readonly Node[] {
    return [...this.running.values()].map(({ node }) => node);
  }

  private port(id: number, which: number): number {
    return this.ports[3 * (id - 1) + which] ?? 0;
  }

  /** Node 4 joins the cluster, and waits until it is added. */
  async startNode(id: number, { isApplying = true } = {}): Promise<void> {
    const path = (name: string): string => join(this.directory, `${name}${id}`);
    const material = await this.authority?.issue("node", { ...localNode, commonName: `node ${id}` });
    for (const name of ["ca", "cert", "key"] as const)
      writeFileSync(path(name), material?.[name] ?? "", { mode: 0o600 });
    const isJoining = !nodeIds.includes(id);
    const servers = (isJoining ? [id] : nodeIds).map(
      (one) => `${one},127.0.0.1:${this.port(one, 0)},127.0.0.1:${this.port(one, 1)}`,
    );
    const files = { ca: path("ca"), cert: path("cert"), key: path("key"), clientCertificates: "optional" } as const;
    const options = await startOptionsOf({
      ...{ id, servers: servers.join(";"), data: path("data"), cluster: "test", etcdPort: this.port(id, 2) },
      ...(material !== undefined && { tls: files }),
    });
    const { handle, running } = await startStoreNode(
      {
        ...options,
        ...{ version: "0.0.0", memoryLimitBytes: Infinity, auditLog: path("audit"), auditWrites: true },
        allowFaults: join(this.directory, "faults"),
        ...(isJoining && { join: [`127.0.0.1:${this.port(1, 1)}`] }),
      },
      {
        runtime: bunRuntime,
        logger: silentLogger,
        beforeListening: (member) => setApplying(member.stateOf(0), isApplying),
      },
    );
    this.running.set(id, { node: handle.node, stop: running });
  }
}

/** The core hands out no committed entries while its limit is 0. */
function setApplying(state: Readonly<RaftState> | null, isApplying: boolean): void {
  Object.assign(state?.options ?? {}, { applyBytesMax: isApplying ? defaultLimits.applyBytesMax : 0 });
}
