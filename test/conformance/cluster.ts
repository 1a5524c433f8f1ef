/** Three complete nodes in this process, with audit logs and etcd ports. Nodes 1 and 2 host the space `team`. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Disposals } from "../../src/lib/disposals.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { parseServers } from "../../src/local/server_list.ts";
import { defaultLimits, type NodeService } from "../../src/node/mod.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { startNode } from "../../src/server/start_node.ts";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";
import { localNode, TestAuthority } from "../tls/certificates.ts";
import type { Target } from "./client.ts";
import type { Setup } from "./matrix.ts";
import { rest } from "./rest_client.ts";

export const quotaBytes = 100_000;
export const nodeIds = [1, 2, 3];

export type AuditLine = Readonly<Record<string, unknown>>;

export class ConformanceCluster {
  private readonly directory = mkdtempSync(join(tmpdir(), "proa-test-"));
  private readonly nodes: NodeService[] = [];
  private readonly running: Disposals[] = [];
  private hasUsers = false;

  private constructor(
    private readonly ports: readonly number[],
    private readonly authority: TestAuthority | null,
  ) {}

  /** The user `ada` may read and write `app/` in both spaces. */
  static async start(transport: Setup["transport"]): Promise<ConformanceCluster> {
    const cluster = new ConformanceCluster(await freePorts(9), transport === "TLS" ? await TestAuthority.make() : null);
    for (const id of nodeIds) await cluster.startNode(id);
    await cluster.nodeFor({ space: "default", entry: "leader" });
    await cluster.asRoot(1, "POST /v1/spaces", { name: "team", voters: [1, 2], quota_bytes: quotaBytes });
    const rights = ["default", "team"].map((space) => ({ space, access: "readwrite", prefix: "app/" }));
    await cluster.asRoot(1, "POST /v1/roles", { name: "app", rights });
    for (const [name, role] of [
      ["root", "root"],
      ["ada", "app"],
    ])
      await cluster.asRoot(1, "POST /v1/users", { name, password: name, roles: [role] });
    return cluster;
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

  async asRoot(id: number, call: string, body?: unknown): Promise<Response> {
    return rest(await this.target(id, "default", "password", "root"), call, body);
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
    await Promise.all(this.running.map((node) => node[Symbol.asyncDispose]()));
    rmSync(this.directory, { recursive: true, force: true });
  }

  private port(id: number, which: 0 | 1 | 2): number {
    return this.ports[3 * (id - 1) + which] ?? 0;
  }

  private async startNode(id: number): Promise<void> {
    const path = (name: string): string => join(this.directory, `${name}${id}`);
    const material = await this.authority?.issue("node", { ...localNode, commonName: `node ${id}` });
    for (const name of ["ca", "cert", "key"] as const)
      writeFileSync(path(name), material?.[name] ?? "", { mode: 0o600 });
    const servers = nodeIds.map((one) => `${one},127.0.0.1:${this.port(one, 0)},127.0.0.1:${this.port(one, 1)}`);
    const node = await startNode(
      {
        id,
        servers: parseServers(servers.join(";")),
        observers: [],
        join: null,
        data: path("data"),
        cluster: "test",
        version: "0.0.0",
        limits: { ...defaultLimits, electionTimeoutMs: 1000 }, // no elections on a busy machine
        memoryLimitBytes: Infinity,
        transport: { kind: "tcp", mtu: null, clusterKeyFile: null },
        tls:
          material === undefined
            ? null
            : {
                ca: path("ca"),
                cert: path("cert"),
                key: path("key"),
                mode: "required",
                clientCertificates: "optional",
              },
        etcdPort: this.port(id, 2),
        audit: { path: path("audit"), writes: true },
      },
      { runtime: bunRuntime, logger: silentLogger, onServing: (serving) => this.nodes.push(serving) },
    );
    this.running.push(node);
  }
}
