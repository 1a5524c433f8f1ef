/** Two Patroni nodes use proa with TLS and a password. They survive the loss of each member, then fail over. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { proaAsEtcd, type Site } from "../helpers/etcd_site.ts";
import { eventually, members, type Scenario } from "./scenario.ts";

const ttlSeconds = 20;
const tokenTtlSeconds = 15;
const flags = [`--auth-token-ttl=${tokenTtlSeconds}`];
const password = crypto.randomUUID();

export const patroni: Scenario = {
  programs: ["patroni", "psql", "pg_config"],
  async run(site, report) {
    await site.startCluster(proaAsEtcd, members, flags);
    for (const command of [
      "role add patroni",
      "role grant-permission patroni readwrite /service/ --prefix",
      `user add patroni:${password}`,
      "user grant-role patroni patroni",
      "user add root --no-password",
      "auth enable",
    ])
      await site.etcdctl(1, ...command.split(" "));
    try {
      await failOver(site, report);
    } finally {
      for (const node of [1, 2]) await crash(site, node);
    }
  },
};

async function failOver(site: Site, report: (result: string) => void): Promise<void> {
  const sql = async (node: number, query: string): Promise<string> =>
    (
      await site.attempt("psql", `postgresql://postgres:${password}@${site.host(node)}:15432`, "-XAtc", query)
    ).stdout.trim();
  const untilPrimary = (node: number): Promise<void> =>
    eventually(`pg${node} is the primary`, async () => {
      const { status } = await site.curl("--fail", `http://${site.host(node)}:8008/primary`);
      return status === 0 && (await sql(node, "select pg_is_in_recovery()")) === "f";
    });
  const insert = async (node: number, row: number): Promise<void> => {
    assert.equal(await sql(node, `insert into t values (${row})`), "INSERT 0 1");
    await eventually(`pg2 has ${row} rows`, async () => (await sql(2, "select count(*) from t")) === String(row));
  };
  const leaderKey = async (member: number): Promise<string> => {
    const fields = await site.etcdctl(member, `--user=patroni:${password}`, "get", "/service/db/leader", "-w=fields");
    return fields.match(/^"(?:CreateRevision|Value|Lease)".*/gm)?.join() ?? "";
  };

  await start(site, 1);
  await untilPrimary(1);
  await start(site, 2);
  await sql(1, "create table t (n int)");
  await insert(1, 1);
  const before = await leaderKey(1);
  assert.match(before, /pg1/);
  report("pg1 is the primary and pg2 replicates");

  await setTimeout(1500 * tokenTtlSeconds); // From here on, a token is valid only because it is in use.
  for (const member of members) {
    await site.stop(`m${member}`);
    await setTimeout(1500 * ttlSeconds);
    site.start(`m${member}`, [proaAsEtcd, ...site.flags(member, members), ...flags]);
    await site.untilHealthy(member);
    assert.equal(await leaderKey(member), before);
    assert.doesNotMatch(site.log("pg1"), /demot|invalid auth token/i);
    report(`killed and restarted m${member}; pg1 stayed signed in and the primary`);
  }

  const killed = await site.killLeader(members);
  const survivor = (killed % members.length) + 1;
  await setTimeout(1500 * ttlSeconds); // Only renewals through the new leader keep the key for this long.
  assert.equal(await leaderKey(survivor), before);
  assert.doesNotMatch(site.log("pg1"), /demot/i);
  await insert(1, 2);
  report(`killed leader m${killed}; pg1 kept its lease and stayed the primary`);

  await crash(site, 1);
  await untilPrimary(2);
  await insert(2, 3);
  assert.match(await leaderKey(survivor), /pg2/);
  report("killed pg1; pg2 took over with all rows");
}

async function start(site: Site, node: number): Promise<void> {
  const [name, host] = [`pg${node}`, site.host(node)];
  const config = {
    scope: "db",
    name,
    restapi: { listen: `${host}:8008`, connect_address: `${host}:8008` },
    watchdog: { mode: "off" },
    etcd3: {
      hosts: members.map((member) => new URL(site.clientUrl(member)).host),
      ...{ protocol: "https", cacert: "server-ca.crt", cert: "client.crt", key: "client.key" },
      ...{ username: "patroni", password },
    },
    bootstrap: { dcs: { ttl: ttlSeconds, loop_wait: 2, retry_timeout: 9 }, initdb: ["no-sync"] },
    postgresql: {
      listen: `${host}:15432`,
      connect_address: `${host}:15432`,
      data_dir: site.path(name),
      bin_dir: (await site.run("pg_config", "--bindir")).trim(),
      pgpass: site.path(`${name}.pgpass`),
      authentication: { superuser: { username: "postgres", password }, replication: { username: "replica", password } },
      pg_hba: ["host all,replication all 127.0.0.0/8 md5"],
      basebackup: { checkpoint: "fast" },
      parameters: { unix_socket_directories: "" },
    },
  };
  writeFileSync(site.path(`${name}.yml`), JSON.stringify(config));
  const isRoot = process.getuid?.() === 0; // PostgreSQL does not run as root.
  if (isRoot) await site.run("chown", "postgres", site.directory);
  const asUser = isRoot ? ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] : [];
  site.start(name, [...asUser, "patroni", `${name}.yml`], { env: { PATH: process.env["PATH"], HOME: site.directory } });
}

/** Ends Patroni without releasing its lease, and PostgreSQL without a checkpoint. */
async function crash(site: Site, node: number): Promise<void> {
  await site.stop(`pg${node}`);
  const pidFile = site.path(`pg${node}/postmaster.pid`);
  const pid = existsSync(pidFile) ? parseInt(readFileSync(pidFile, "utf8")) : 0;
  if (!(pid > 0)) return;
  process.kill(pid, "SIGQUIT");
  await eventually("PostgreSQL has stopped", () => Promise.resolve(!existsSync(pidFile)));
}
