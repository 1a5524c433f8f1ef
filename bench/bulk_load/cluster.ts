/** Three nodes of proa or etcd in cgroups, and the cgroup of a fourth node that joins and leaves. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { freePorts } from "../../test/helpers/free_port.ts";
import { Cgroup } from "./cgroup.ts";
import { call, methods } from "./etcd_calls.ts";
import { bytesOf, host, type Identity, type Link, type Ports, withLink } from "./link.ts";
import { isolatedEnvironment, NodeProcess } from "./node_process.ts";
import { retry } from "./retry.ts";

export interface ClusterOptions {
  readonly product: "proa" | "etcd";
  readonly program: string;
  readonly limitBytes: number;
  readonly isSecure: boolean;
}

export interface Member extends Ports {
  readonly id: number;
  readonly peer: number;
}

/** A space that node 3 does not host, so that it forwards the calls. */
export const sideSpace = "side";

export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "proa-bulk-load-"));
  /** The three permanent members. */
  readonly members: Member[] = [];
  /** The processes of the members, and last the process of the joining node. */
  readonly nodes: NodeProcess[] = [];
  /** The member that is joining, if any. */
  joining: Member | null = null;
  private readonly stopped = new AbortController();
  private lastId = 0;
  private joinToken = "";

  constructor(readonly options: ClusterOptions) {}

  get spaces(): readonly string[] {
    return this.options.product === "proa" ? ["default", sideSpace] : ["default"];
  }

  async start(): Promise<void> {
    const { product, limitBytes, isSecure } = this.options;
    for (const name of ["node-1", "node-2", "node-3", "joiner"])
      this.nodes.push(
        new NodeProcess(name, new Cgroup(`${basename(this.directory)}-${name}`, limitBytes), this.directory),
      );
    this.members.push(...(await this.newMembers(3)));
    for (const member of this.members) {
      this.startNode(member);
      if (!isSecure) continue;
      // Ids are assigned in the order of the joins.
      await this.untilServing(member);
      this.joinToken ||= /proa1-[\w-]+/.exec(await this.proa(["token", "create", "--ttl=0"]))?.[0] ?? "";
    }
    for (const member of this.members) await this.untilServing(member);
    if (product === "proa") {
      await retry("create a space", () => this.proa(["space", "create", sideSpace, "--voters=1,2"]));
    }
    if (isSecure) await this.addQuietUser();
  }

  /** Allocates ids and ports. */
  async newMembers(count: number): Promise<readonly Member[]> {
    const ports = [...(await freePorts(3 * count))];
    const port = (): number => ports.pop() ?? 0;
    return Array.from({ length: count }, () => ({ id: ++this.lastId, peer: port(), service: port(), etcd: port() }));
  }

  startNode(member: Member): void {
    const { product, program } = this.options;
    const args = product === "proa" ? this.proaArguments(member) : this.etcdArguments(member);
    this.nodeOf(member).start([program, ...args]);
  }

  nodeOf({ id }: Member): NodeProcess {
    return this.nodes[Math.min(id, this.nodes.length) - 1] as NodeProcess;
  }

  dataOf({ id }: Member): string {
    return join(this.directory, "data", `n${id}`);
  }

  /** Null unless the cluster is secure. */
  identityOf(user: "root" | "quiet"): Identity | null {
    if (!this.options.isSecure) return null;
    const path = join(this.directory, "data/n1/pki", user);
    return { ca: join(this.directory, "data/n1/pki/ca.crt"), cert: `${path}.crt`, key: `${path}.key` };
  }

  /** Runs `use` as root, on new connections to a member. */
  withMember<T>(ports: Ports, use: (link: Link) => Promise<T>, space = "default"): Promise<T> {
    return withLink({ ports, identity: this.identityOf("root"), space, timeoutMs: 30_000 }, use);
  }

  /** Runs a command of proa as root, and returns its output unless that is ignored. */
  async proa(args: readonly string[], output: "pipe" | "ignore" = "pipe"): Promise<string> {
    const root = this.identityOf("root");
    const env = {
      ...isolatedEnvironment(this.directory),
      PROA_ENDPOINTS: this.members.map(({ service }) => `${host}:${service}`).join(),
      ...(root && { PROA_CERT: root.cert }),
    };
    const { signal } = this.stopped;
    const child = spawn(this.options.program, [...args, "--timeout=30s"], {
      stdio: ["ignore", output, "pipe"],
      env,
      signal,
    });
    const [stdout, stderr] = [child.stdout, child.stderr].map(async (pipe) =>
      pipe === null ? "" : String(await bytesOf(pipe)),
    );
    const [code] = await once(child, "close");
    if (code !== 0) throw new Error((await stderr)?.split("\n")[0]);
    return (await stdout) ?? "";
  }

  /** Kills the nodes, and removes their cgroups and their data. Synchronous, so that an exit handler can call it. */
  stop({ keepLogs }: { readonly keepLogs: boolean }): void {
    this.stopped.abort();
    for (const node of this.nodes) void node.stop();
    for (const node of this.nodes) node.cgroup.remove();
    const hasLogs = keepLogs && this.nodes.some((node) => existsSync(node.logPath));
    rmSync(hasLogs ? join(this.directory, "data") : this.directory, { recursive: true, force: true, maxRetries: 3 });
    if (hasLogs) console.log(`The logs of the nodes are in ${this.directory}`);
  }

  private async untilServing(member: Member): Promise<void> {
    const read = (link: Link) => call(link, methods.range, { key: Buffer.from("ready") });
    await retry(`start node ${member.id}`, () => this.withMember(member, read));
  }

  private async addQuietUser(): Promise<void> {
    await this.proa(["role", "add", "quiet"]);
    await this.proa(["role", "grant", "quiet", "readwrite", "--prefix=quiet/"]);
    await this.proa(["user", "add", "quiet", "--no-password", "--role=quiet"]);
    await this.proa(["cert", "client", "quiet", `--dir=${join(this.directory, "data/n1/pki")}`]);
  }

  private proaArguments(member: Member): readonly string[] {
    const addressesOf = ({ peer, service }: Member): string => `${host}:${peer},${host}:${service}`;
    const common = ["node", "start", `--data=${this.dataOf(member)}`, `--etcd-port=${member.etcd}`];
    const isFounder = this.members.includes(member);
    const join = `--join=${this.members
      .slice(0, member.id - 1)
      .map(({ service }) => `${host}:${service}`)
      .join()}`;
    if (this.options.isSecure) {
      const entry = member.id === 1 ? ["--init"] : [join, `--token=${this.joinToken}`];
      return [...common, `--advertise=${addressesOf(member)}`, ...entry, ...(isFounder ? [] : ["--learner"])];
    }
    const servers = this.members.map((peer) => `${peer.id},${addressesOf(peer)}`).join(";");
    return [...common, `--id=${member.id}`, isFounder ? `--servers=${servers}` : join];
  }

  private etcdArguments(member: Member): readonly string[] {
    const isFounder = this.members.includes(member);
    const peers = isFounder ? this.members : [...this.members, member];
    return [
      `--name=n${member.id}`,
      `--data-dir=${this.dataOf(member)}`,
      `--listen-peer-urls=${peerUrlOf(member)}`,
      `--initial-advertise-peer-urls=${peerUrlOf(member)}`,
      `--listen-client-urls=http://${host}:${member.etcd}`,
      `--advertise-client-urls=http://${host}:${member.etcd}`,
      `--initial-cluster=${peers.map((peer) => `n${peer.id}=${peerUrlOf(peer)}`).join()}`,
      `--initial-cluster-state=${isFounder ? "new" : "existing"}`,
      `--quota-backend-bytes=${16 * 2 ** 30}`,
      // proa compacts by default. Without compaction, etcd would reach its quota.
      "--auto-compaction-retention=1m",
      "--logger=zap",
      "--log-level=error",
    ];
  }
}

export function peerUrlOf({ peer }: Member): string {
  return `http://${host}:${peer}`;
}
