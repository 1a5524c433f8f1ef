/** `proa kv import --from etcd` against a real etcd with TLS and users, where etcd is installed. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { type LocalHost, withHosts } from "../e2e/host.ts";
import { type ChildProcess, spawn, spawnSync } from "../helpers/child_process.ts";
import { until } from "../helpers/until.ts";

const hasEtcd = spawnSync("etcd", ["--version"]).status === 0 && spawnSync("etcdctl", ["version"]).status === 0;
const trust = "ETCDCTL_CACERT=tls/ca.crt";
const identity = "ETCDCTL_CERT=tls/root.crt ETCDCTL_KEY=tls/root.key";

/** An etcd at the addresses of `at`, and a proa node to import into. Both keep their files on `host`. */
class Migration {
  readonly proa: string;
  readonly importAll: string;
  private etcd: ChildProcess | null = null;

  constructor(
    readonly host: LocalHost,
    private readonly at: LocalHost,
  ) {
    this.proa = `proa -e ${host.service}`;
    this.importAll = `${this.proa} kv import --from etcd https://${at.service}`;
  }

  /** `directory` holds the server's certificate and its CA. */
  async startEtcd(flags = "", directory = "tls"): Promise<void> {
    const [client, peer] = [`https://${this.at.service}`, `http://${this.at.peer}`];
    const urls = `--listen-client-urls ${client} --advertise-client-urls ${client} --listen-peer-urls ${peer}`;
    const member = `--initial-advertise-peer-urls ${peer} --initial-cluster default=${peer} --bcrypt-cost 4`;
    const tls = `--cert-file ${directory}/etcd.crt --key-file ${directory}/etcd.key`;
    const line = `exec etcd ${urls} ${member} ${tls} ${flags}`;
    this.etcd = spawn("sh", ["-c", line], { ...this.host.options, stdio: "ignore" });
    const health = `curl -sf --cacert ${directory}/ca.crt --cert tls/root.crt --key tls/root.key ${client}/health`;
    await until("etcd is healthy", async () => (await this.host.run(health)).status === 0);
  }

  async stopEtcd(signal: NodeJS.Signals): Promise<void> {
    const { etcd } = this;
    this.etcd = null;
    if (etcd?.kill(signal) === true) await once(etcd, "exit");
  }

  async etcdctl(...lines: readonly string[]): Promise<void> {
    for (const line of lines) await this.host.ok(`${trust} etcdctl --endpoints https://${this.at.service} ${line}`);
  }

  async errorOf(variables: string): Promise<unknown> {
    const { stderr } = await this.host.run(`${variables} ${this.importAll} --json`);
    return (JSON.parse(stderr) as { error: unknown }).error;
  }
}

function withMigration(body: (migration: Migration) => Promise<void>): () => Promise<void> {
  return withHosts(async (host, at) => {
    await host.ok("proa cert ca && proa cert node 127.0.0.1 --name etcd && proa cert client root");
    await host.ok("mkdir other && cd other && proa cert ca && proa cert node 127.0.0.1 --name etcd");
    await host.start(`proa node start --id 1 --servers 1,${host.at} --data n1`);
    const migration = new Migration(host, at);
    await body(migration).finally(() => migration.stopEtcd("SIGKILL"));
  });
}

test.skipIf(!hasEtcd)(
  "an import follows etcd through a graceful restart, and through a time with an untrusted certificate",
  withMigration(async (migration) => {
    const { host, proa, importAll } = migration;
    await migration.startEtcd();
    const follower = spawn("sh", ["-c", `exec env ${trust} ${importAll} --follow`], host.options);
    let notes = "";
    follower.stderr.on("data", (text) => (notes += String(text)));
    const copies = async (key: string): Promise<void> => {
      await migration.etcdctl(`put ${key} 1`);
      const isCopied = async (): Promise<boolean> => (await host.run(`${proa} get ${key}`)).status === 0;
      await until(`${key} is copied`, async () => follower.exitCode !== null || (await isCopied()));
      expect(follower.exitCode, notes).toBe(null);
    };
    try {
      await until("the import follows", () => notes.includes("following"));
      await copies("a");
      await migration.stopEtcd("SIGTERM");
      await migration.startEtcd("--log-level debug 2>untrusted.log", "other/tls");
      const hasTried = async (): Promise<boolean> => (await host.run("grep rejected untrusted.log")).status === 0;
      await until("the import has reconnected", async () => follower.exitCode !== null || (await hasTried()));
      await migration.stopEtcd("SIGKILL");
      await migration.startEtcd();
      await copies("b");
    } finally {
      follower.kill();
    }
  }),
);

test.skipIf(!hasEtcd)(
  "an import names a refused certificate, a wrong password and a missing permission",
  withMigration(async (migration) => {
    const error = (code: string, hint: string): object => ({ code, exit: 8, hint: expect.stringContaining(hint) });
    await migration.startEtcd("--client-cert-auth --trusted-ca-file tls/ca.crt");
    for (const ca of ["", "ETCDCTL_CACERT=other/tls/ca.crt"])
      expect(await migration.errorOf(`${ca} ${identity}`)).toMatchObject(error("TLS_FAILED", "ETCDCTL_CACERT"));
    for (const cert of ["", "ETCDCTL_CERT=other/tls/etcd.crt ETCDCTL_KEY=other/tls/etcd.key"])
      expect(await migration.errorOf(`${trust} ${cert}`)).toMatchObject(error("TLS_FAILED", "ETCDCTL_CERT"));
    await migration.stopEtcd("SIGKILL");
    expect(await migration.errorOf(trust)).toMatchObject({ code: "UNREACHABLE" });

    await migration.startEtcd();
    await migration.etcdctl("user add root:pw", "user grant-role root root", "user add ada:pw", "auth enable");
    for (const user of ["", "ETCDCTL_USER=ada:wrong", "ETCDCTL_USER=eve:pw"])
      expect(await migration.errorOf(`${trust} ${user}`)).toMatchObject(error("UNAUTHORIZED", "ETCDCTL_USER"));
    expect(await migration.errorOf(`${trust} ETCDCTL_USER=ada:pw`)).toMatchObject(error("FORBIDDEN", "permission"));
  }),
);

test.skipIf(!hasEtcd)(
  "an import does not blame its context for the certificate of etcd",
  withHosts(async (host, at, laptop) => {
    await host.ok("proa cert ca && proa cert node 127.0.0.1 --name etcd && proa cert client root");
    await host.start(`proa node start --init --advertise ${host.at}`);
    await host.ok("proa wait ready && proa context export root.json");
    await laptop.ok(`proa context import ${host.home}/root.json`);
    const migration = new Migration(host, at);
    try {
      await migration.startEtcd();
      await laptop.fails(`proa kv import --from etcd https://${at.service}`, 8, "hint: set ETCDCTL_CACERT");
    } finally {
      await migration.stopEtcd("SIGKILL");
    }
  }),
);

test.skipIf(!hasEtcd)(
  "an import that has lost its permission ends when it reconnects",
  withMigration(async (migration) => {
    const { host, proa, importAll } = migration;
    await migration.startEtcd();
    await migration.etcdctl("user add root:pw", "user grant-role root root", "user add ada:pw", "put a 1");
    await migration.etcdctl("user grant-role ada root", "auth enable");
    const ended = host.run(`${trust} ETCDCTL_USER=ada:pw ${importAll} --follow --json --timeout 1m`);
    await until("the key is copied", async () => (await host.run(`${proa} get a`)).status === 0);
    await migration.etcdctl("--user root:pw user revoke-role ada root");
    await migration.stopEtcd("SIGTERM");
    await migration.startEtcd();
    expect((await ended).stderr).toContain('"code":"FORBIDDEN"');
  }),
);
