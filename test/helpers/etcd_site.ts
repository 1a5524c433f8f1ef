/** A temporary installation of etcd members and their clients, on loopback addresses of its own. Linux only. */
import { type ChildProcess, spawn, type SpawnOptions } from "./child_process.ts";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "bun:test";
import { buildBinary } from "../../scripts/build.ts";
import { issueCertificate, type KeyPair, createCa } from "../../src/net/tls/issue.ts";
import { validFor } from "../../src/net/tls/member_certificate.ts";
import { type Finished, run } from "./run.ts";
import { inTempDirectory } from "./temp_directory.ts";
import { until } from "./until.ts";
import { missing, leftOut } from "./tools.ts";

export const proa = buildBinary();
/** The link to proa in the directory of a site. */
export const proaAsEtcd = "./etcd";

/** The sites of one process share their addresses and certificates, so only one site may exist at a time. */
const network = `127.${randomInt(1, 255)}.${randomInt(0, 256)}`;
let certificates: Promise<ReadonlyMap<string, KeyPair>> | undefined;

/** Servers, clients and peers each have their own CA. */
async function createCertificates(): Promise<ReadonlyMap<string, KeyPair>> {
  const validity = validFor(86_400_000);
  const hosts = ["127.0.0.1", ...[1, 2, 3, 4].map((member) => `${network}.${member}`)]; // etcd checks the source address
  const pairs = new Map<string, KeyPair>();
  const issued = { server: ["server"], client: ["client", "root"], peer: ["peer", "other-peer"] };
  for (const [side, names] of Object.entries(issued)) {
    const ca = await createCa(`${side}-ca`, validity);
    pairs.set(`${side}-ca`, ca);
    const subject = { commonName: side };
    pairs.set(`${side}-client-only`, await issueCertificate(ca, { kind: "client", subject, validity }));
    for (const commonName of names)
      pairs.set(commonName, await issueCertificate(ca, { kind: "node", subject: { commonName, hosts }, validity }));
  }
  return pairs;
}

/** Runs `body`, then kills its processes. An error includes the end of each log. */
export function withSite(body: (site: Site) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    const site = new Site(directory);
    symlinkSync(proa, site.path("etcd"));
    for (const [name, { cert, key }] of await (certificates ??= createCertificates())) {
      writeFileSync(site.path(`${name}.crt`), cert);
      writeFileSync(site.path(`${name}.key`), key);
    }
    try {
      await body(site);
    } catch (cause) {
      const logs = [...site.children.keys()].map((name) => `--- ${name}\n${site.log(name).slice(-1500)}`);
      throw new Error([String(cause), ...logs].join("\n"), { cause });
    } finally {
      await Promise.all([...site.children.keys()].map((name) => site.stop(name)));
    }
  });
}

export class Site {
  readonly children = new Map<string, ChildProcess>();

  constructor(readonly directory: string) {}

  path(name: string): string {
    return join(this.directory, name);
  }

  host(member: number): string {
    return `${network}.${member}`;
  }

  clientUrl(member: number): string {
    return `https://${this.host(member)}:2379`;
  }

  peerUrl(member: number): string {
    return `https://${this.host(member)}:2380`;
  }

  /** The flags that a restore and a start have in common. */
  identityFlags(member: number, members: readonly number[]): readonly string[] {
    return [
      `--name=m${member}`,
      `--data-dir=m${member}`,
      `--initial-advertise-peer-urls=${this.peerUrl(member)}`,
      `--initial-cluster=${members.map((other) => `m${other}=${this.peerUrl(other)}`).join()}`,
    ];
  }

  /** Flags like those that kubeadm writes. */
  flags(member: number, members: readonly number[]): readonly string[] {
    return [
      ...this.identityFlags(member, members),
      `--listen-client-urls=${this.clientUrl(member)}`,
      `--advertise-client-urls=${this.clientUrl(member)}`,
      `--listen-peer-urls=${this.peerUrl(member)}`,
      `--listen-metrics-urls=http://${this.host(member)}:2381`,
      ...["--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=client-ca.crt", "--client-cert-auth"],
      ...["--peer-cert-file=peer.crt", "--peer-key-file=peer.key", "--peer-trusted-ca-file=peer-ca.crt"],
      ...["--peer-client-cert-auth=true", "--snapshot-count=10000", "--experimental-initial-corrupt-check=true"],
      "--experimental-watch-progress-notify-interval=5s",
    ];
  }

  start(name: string, [program = "", ...args]: readonly string[], options: SpawnOptions = {}): void {
    const log = openSync(this.path(`${name}.log`), "a");
    this.children.set(name, spawn(program, args, { cwd: this.directory, stdio: ["ignore", log, log], ...options }));
    closeSync(log);
  }

  async startCluster(program: string, members: readonly number[], extra: readonly string[] = []): Promise<void> {
    for (const member of members) this.start(`m${member}`, [program, ...this.flags(member, members), ...extra]);
    for (const member of members) await this.untilHealthy(member);
  }

  untilReady(name: string, starts = 1): Promise<true> {
    return until(
      `${name} is ready`,
      async () => this.log(name).split("ready to serve client requests").length > starts,
    );
  }

  /** The TCP addresses on which the process listens. */
  async listening(name: string): Promise<string[]> {
    const lines = (await this.run("ss", "-Hltnp")).split("\n");
    const own = lines.filter((line) => line.includes(`pid=${this.children.get(name)?.pid},`));
    return own.map((line) => line.split(/\s+/)[3] ?? "").sort();
  }

  untilHealthy(member: number): Promise<true> {
    return until(`member ${member} is healthy`, async () => (await this.probe(member, "/health")).includes('"true"'));
  }

  /** Returns the exit status. */
  async stop(name: string, signal: NodeJS.Signals = "SIGKILL"): Promise<number | null> {
    const child = this.children.get(name);
    if (child?.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, "exit");
    return child?.exitCode ?? null;
  }

  /** Kills the leader and returns its number. */
  async killLeader(members: readonly number[]): Promise<number> {
    for (const member of members) {
      if (!(await this.probe(member, "/metrics")).includes("\netcd_server_is_leader 1\n")) continue;
      await this.stop(`m${member}`);
      return member;
    }
    throw new Error("no member is the leader");
  }

  log(name: string): string {
    return readFileSync(this.path(`${name}.log`), "utf8");
  }

  /** The response of the metrics listener; empty if there is none. */
  probe(member: number, path: string): Promise<string> {
    return fetch(`http://${this.host(member)}:2381${path}`, { keepalive: false, signal: AbortSignal.timeout(20_000) })
      .then((response) => response.text())
      .catch(() => "");
  }

  curl(...args: readonly string[]): Promise<Finished> {
    return this.attempt("curl", "-sS", "--noproxy", "*", "--max-time", "20", ...args);
  }

  etcdctl(member: number, ...args: readonly string[]): Promise<string> {
    const tls = ["--cacert=server-ca.crt", "--cert=client.crt", "--key=client.key"];
    const patience = ["--dial-timeout=20s", "--command-timeout=20s"];
    return this.run("etcdctl", `--endpoints=${this.clientUrl(member)}`, ...tls, ...patience, ...args);
  }

  attempt(program: string, ...args: readonly string[]): Promise<Finished> {
    return run(program, args, { cwd: this.directory });
  }

  /** Returns stdout. Throws if the program fails. */
  async run(program: string, ...args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.attempt(program, ...args);
    if (status !== 0) throw new Error(`${program} ${args.join(" ")} exited with ${status}: ${stderr}`);
    return stdout;
  }
}

export function siteTest(title: string, body: (site: Site) => Promise<void>, programs: string[] = []): void {
  const reason = missing(["etcdctl", "curl", "openssl", ...programs]);
  test.skipIf(reason !== null)(title + leftOut(reason), () => withSite(body));
}

/** The flags of curl, etcdctl and proa for the certificate `name`. */
export const as = (name: string): string[] => ["--cert", `${name}.crt`, "--key", `${name}.key`];
