/**
 * Each kind of cluster is upgraded from the previous release one node at a time, and rolled back, without losing an
 * acknowledged write. raft_app/upgrade_test.ts does the same for `proa/raft`.
 */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as current from "../../src/connect.ts";
import { floorLevel } from "../../src/wire/level.ts";
import { Writers } from "../cluster/writers.ts";
import { type LocalHost, withHosts } from "../e2e/host.ts";
import { proaBinary } from "../helpers/binary.ts";
import { withSite } from "../helpers/etcd_site.ts";
import { obstacleToReleasedBuilds, releasedBinary, releasedSources } from "../helpers/released_build.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";

/** Large enough to be stored in a segment. */
const value = "v".repeat(2000);
/** Each build writes snapshots for the other build to read. */
const nodeFlags = "--snapshot-entries 20 --heartbeat 300ms --election-timeout 1s";

/** Three nodes of the previous release, with the ids 1 to 3. */
interface Nodes {
  stop(id: number): Promise<unknown>;
  /** Returns when the node is ready. */
  start(id: number, program: string): Promise<unknown>;
  transferLeadership(id: number): Promise<unknown>;
  status(id: number): Promise<{ leader: number; level: { agreed: number } }>;
  /** Uses the cluster while all nodes run this build, to leave state that the previous release must tolerate. */
  useUpgraded?(): Promise<unknown>;
}

/** In each direction, both builds lead a mixed cluster. The first new node must bring the cluster to the floor. */
async function upgradeAndRollBack(nodes: Nodes, writers: Writers): Promise<void> {
  await writers.progress();
  for (const program of [proaBinary(), releasedBinary()]) {
    for (const id of [1, 2, 3]) {
      await writers.during(nodes.stop(id));
      await writers.progress(); // the other nodes now have a leader, so this node returns as a follower
      await nodes.start(id, program);
      const { leader, level } = await nodes.status(id);
      expect(level.agreed).toBe(floorLevel);
      if (id === 1) expect(leader).not.toBe(1);
      await writers.progress();
      if (id < 3) await writers.during(nodes.transferLeadership(id === 1 ? 1 : 3)).then(() => writers.progress());
    }
    if (program === proaBinary()) await nodes.useUpgraded?.();
  }
}

/** The libraries of both builds write all the time, and the commands of both builds write after each start. */
async function upgradeHosts(hosts: readonly LocalHost[], useUpgraded: () => Promise<unknown>): Promise<void> {
  const [operator] = hosts;
  const programs = [releasedBinary(), "proa"];
  const released: typeof current = await import(join(releasedSources(), "src/connect.ts"));
  const options = { env: operator.options.env, timeoutMs: 60_000 };
  await using oldClient = released.connectFromEnv(options);
  await using newClient = current.connectFromEnv(options);
  await using writers = new Writers([oldClient, newClient].map((client) => (key) => client.put(key, value)));
  const at = (id: number): string => `-e ${hosts[id - 1].service}`;
  let starts = 0;
  const nodes: Nodes = {
    stop: (id) => hosts[id - 1].kill("SIGTERM"),
    start: async (id, program) => {
      await hosts[id - 1].start(`${program} node start --existing`);
      await operator.ok(`proa wait ready ${at(id)}`);
      for (const client of programs) expect(await operator.ok(`${client} kv incr n ${at(id)}`)).toBe(`${++starts}`);
    },
    transferLeadership: (id) => operator.ok(`proa leader transfer --to ${id}`),
    status: async (id) => JSON.parse(await operator.ok(`proa node status --json ${at(id)}`)),
    useUpgraded,
  };
  await upgradeAndRollBack(nodes, writers);
  const acknowledged = await writers.stop();
  const { revision } = await oldClient.put("last", "");
  for (const { service } of hosts) {
    await using client = released.connectFromEnv({ ...options, endpoints: [service] });
    const read = () => client.range({ prefix: "key/" }, { consistency: "stale", limit: 10_000 });
    await until("the node has caught up", async () => (await read()).revision >= revision);
    const stored = new Map((await read()).items.map(({ keyText, text }) => [keyText, text]));
    expect(acknowledged.filter((key) => stored.get(key) !== value)).toEqual([]);
  }
}

const obstacle = obstacleToReleasedBuilds();

test.skipIf(obstacle !== null)(
  `a static cluster below the floor, with TLS and users, is upgraded and rolled back${leftOut(obstacle)}`,
  withHosts(async (...hosts) => {
    const [old, [operator]] = [releasedBinary(), hosts];
    const material = await (await TestAuthority.make()).issue("node", localNode);
    const security = (["ca", "cert", "key"] as const).map((name) => {
      writeFileSync(join(operator.home, name), material[name], { mode: 0o600 });
      return `--${name} ${join(operator.home, name)}`;
    });
    const backup = join(import.meta.dirname, "../released/0.7.0/unraised.snapshot");
    const servers = hosts.map(({ at }, index) => `${index + 1},${at}`).join(";");
    for (const [index, host] of hosts.entries()) {
      await host.ok(
        `${old} backup restore ${backup} --id ${index + 1} --servers '${servers}' --data ~/.local/state/proa/node`,
      );
      await host.start(`${old} node start --existing ${security.join(" ")} --client-certs optional ${nodeFlags}`);
    }
    const { env } = operator.options;
    Object.assign(env, { PROA_ENDPOINTS: hosts.map(({ service }) => service).join(), PROA_CA: `${operator.home}/ca` });
    await operator.ok(`echo secret-word | ${old} user add root && ${old} auth enable`);
    Object.assign(env, { PROA_USER: "root:secret-word" });
    expect(JSON.parse(await operator.ok(`${old} node status --json`)).level.agreed).toBeLessThan(floorLevel);
    const restored = await operator.ok(`${old} kv ls conf/ --values`);

    await upgradeHosts(hosts, () => operator.ok("echo 'a: 1' | proa kv apply - --prefix new/ -m why"));
    expect(await operator.ok(`${old} kv ls conf/ --values`)).toBe(restored);
    expect(await operator.ok(`${old} kv history new/a --json`)).toContain('"message":"why"');
  }),
);

test.skipIf(obstacle !== null)(
  `a cluster with its own CA keeps a lock while it is upgraded and rolled back${leftOut(obstacle)}`,
  withHosts(async (...hosts) => {
    const [old, [first, ...others]] = [releasedBinary(), hosts];
    await first.start(`${old} node start --init --advertise ${first.at} ${nodeFlags}`);
    const joining = `--join ${first.service} --token ${await first.token()} ${nodeFlags}`;
    for (const host of others) await host.start(`${old} node start --advertise ${host.at} ${joining}`, "is a voter");
    Object.assign(first.options.env, { PROA_ENDPOINTS: hosts.map(({ service }) => service).join() });
    await first.ok(`${old} space create team && ${old} kv put --space team kept yes`);
    await first.ok(`${old} user add ada --role root --no-password && mkfifo release`);

    await first.ok("proa context export early.json --for ada --lifetime 1h");
    await first.fails("proa context export --for ada --no-renew", 3, "proa cluster upgrade");
    expect(await first.ok("proa context export guest.json --for ada --days 1 --no-renew")).toContain("(not renewable)");
    await first.ok("proa cert revoke guest.json");

    const jobs = join(first.home, "jobs");
    const holder = first.run(`${old} lock job -- sh -c 'echo holder >>jobs; cat release; echo released >>jobs'`);
    await until("the lock is held", () => existsSync(jobs));
    const waiter = first.run("proa lock job --timeout 10m -- sh -c 'echo waiter >>jobs'");
    const useUpgraded = () => first.ok("proa doctor --scrub --timeout 1m; proa context export ada.json --for ada");
    await upgradeHosts(hosts, useUpgraded).finally(() => first.run("true 1<>release"));

    expect([await holder, await waiter]).toMatchObject([{ status: 0 }, { status: 0 }]);
    expect(readFileSync(jobs, "utf8")).toBe("holder\nreleased\nwaiter\n");
    await first.ok(`${old} context import ada.json --name ada`);
    expect(await first.ok(`${old} kv get kept --space team --context ada`)).toBe("yes");
    await first.ok(`${old} cluster status --check`);

    // The level of this build waits for the operator, who can raise it only after the last node.
    for (const host of hosts) {
      await first.run("proa cluster upgrade --yes");
      expect(JSON.parse(await first.ok("proa node status --json")).level.agreed).toBe(floorLevel);
      await host.kill("SIGTERM");
      await host.start("proa node start --existing");
      await first.ok(`proa wait ready -e ${host.service}`);
    }
    await first.fails("proa context export --for ada --context ada", 3, "proa cluster upgrade");
    const refusal = await first.run("proa space rm team --yes");
    expect(refusal.stderr).toContain("proa cluster upgrade");
    const last = JSON.parse(await first.ok("proa kv put --space team last 1 --json")).revision;
    await first.ok("proa cluster upgrade --yes");
    await first.ok("proa context export late.json --for ada --context ada --no-renew");
    await first.ok(`${old} context import late.json --name late && ${old} kv get kept --space team`);
    await first.ok(`${old} space rm team --yes && ${old} space create team`);
    expect(JSON.parse(await first.ok(`${old} kv put --space team next 1 --json`)).revision).toBeGreaterThan(last);
  }),
);

const noEtcd = obstacle ?? missing(["etcd", "etcdctl", "curl"]);

test.skipIf(noEtcd !== null)(
  `members of proa etcd are upgraded and rolled back after a restore${leftOut(noEtcd)}`,
  () =>
    withSite(async (site) => {
      const [old, members] = [releasedBinary(), [1, 2, 3]];
      await site.startCluster("etcd", [4]);
      await site.etcdctl(4, "put", "restored", value);
      await site.etcdctl(4, "snapshot", "save", "etcd.db");
      await site.stop("m4");
      const start = (id: number, program: string): void =>
        site.start(`m${id}`, [program, "etcd", ...site.flags(id, members), "--snapshot-count=20"]);
      for (const id of members) {
        await site.run(old, "snapshot", "restore", "etcd.db", ...site.identityFlags(id, members));
        start(id, old);
      }
      for (const id of members) await site.untilHealthy(id);

      const read = (name: string): string => readFileSync(site.path(name), "utf8");
      const tlsOf = (ca: string, own: string) => ({
        ca: read(`${ca}.crt`),
        cert: read(`${own}.crt`),
        key: read(`${own}.key`),
      });
      const [clientTls, peerTls] = [tlsOf("server-ca", "client"), tlsOf("peer-ca", "peer")];
      const status = async (id: number) => (await fetch(`${site.peerUrl(id)}/api/status`, { tls: peerTls })).json();
      expect((await status(1)).level.agreed).toBeLessThan(floorLevel);

      let turn = 0;
      const put = async (key: string): Promise<boolean> => {
        const body = JSON.stringify({ key: btoa(key), value: btoa(value) });
        const request = { method: "POST", body, tls: clientTls, signal: AbortSignal.timeout(10_000) };
        const response = await fetch(`${site.clientUrl(1 + (turn++ % 3))}/v3/kv/put`, request).catch(() => null);
        return response?.ok === true;
      };
      await using writers = new Writers([put]);
      const nodes: Nodes = {
        stop: (id) => site.stop(`m${id}`, "SIGTERM"),
        start: async (id, program) => {
          start(id, program);
          await site.untilHealthy(id);
        },
        transferLeadership: async (id) => site.etcdctl((await status(id)).leader, "move-leader", String(id)),
        status,
      };
      await upgradeAndRollBack(nodes, writers);
      const acknowledged = ["restored", ...(await writers.stop())];
      for (const id of members) {
        const { kvs } = JSON.parse(await site.etcdctl(id, "get", "", "--prefix", "-w", "json"));
        const stored = new Map(kvs.map((kv) => [atob(kv.key), atob(kv.value)]));
        expect(acknowledged.filter((key) => stored.get(key) !== value)).toEqual([]);
      }
    }),
);
