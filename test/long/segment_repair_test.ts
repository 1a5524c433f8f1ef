/** Corrupt and lost segments, first in virtual time and then on a real file system. test/service has the short cases. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { connect } from "../../src/connect.ts";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { connectGrpc } from "../cluster/virtual_network.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { EtcdClient } from "../protocols/etcd/etcd_cluster.ts";
import { range } from "../protocols/etcd/kv_calls.ts";

/** Large enough for its log payload to go to a segment. */
const valueOf = (key: string): string => `<${key}>`.padEnd(40_000, key);
const smallValueOf = (key: string): string => valueOf(key).slice(0, 1000);
/** No value is cached, so every read checks a segment. */
const values = { cacheBytes: 0, limits: { segmentBytes: 4000, payloadBytesMin: 500, valueBytesMin: 100 } };

/** Damages the segment of a value, and returns its name. */
function damage({ disk }: VirtualNode, key: string, fault: "flipped" | "truncated" | "deleted" = "flipped"): string {
  const offsetIn = (name: string): number => Buffer.from(disk.folder.contentOf(name)).indexOf(`<${key}>`);
  const name = [...disk.folder.list().keys()].findLast((each) => offsetIn(each) !== -1);
  disk.hasCorruptValues = true;
  if (fault === "flipped") disk.folder.corrupt(name, offsetIn(name) + 100);
  else disk.folder.truncate(name, fault === "truncated" ? offsetIn(name) + 100 : null);
  return name;
}

async function expectIntact({ client }: Scene): Promise<void> {
  for (const node of (await client.admin.scrub()).nodes)
    expect(node).toMatchObject({ state: "done", pass: { repaired: 0, unrepaired: 0 } });
}

for (const [group, space] of ["default", "app"].entries())
  test(`V6 a replica of ${space} serves a lost value from a peer, and is repaired under writes`, () =>
    inVirtualTime({ values }, async (scene) => {
      const { cluster, world, follower: host, other } = scene;
      if (group > 0) await scene.client.admin.createSpace({ name: space });
      const { library } = scene.newSession({ space });
      for (const role of ["leader", "follower", "starting node"])
        for (const fault of ["truncated", "deleted"] as const) {
          const key = `${fault}-${role[0]}`;
          await library.put(key, smallValueOf(key));
          await world.sleep(100);
          await library.put("last", ""); // its write records durably that the first one is committed
          if (role !== "starting node") host.node.compactLog(group);
          await world.sleep(100);
          cluster.kill(host.id); // closes the segment
          if (role !== "starting node") {
            cluster.start(host.id);
            await until("the replica is ready", () => host.node.view(group).ready);
            const { id } = role === "leader" ? host : other;
            if (host.node.view(group).leader !== id) await library.admin.transferLeadership(id);
          }
          const name = damage(host, key, fault);
          if (role === "starting node") cluster.start(host.id);
          await world.sleep(0);
          const read = cluster.fetch(host.id, `/v1/spaces/${space}/kv/${key}`);
          await until(`${name} is gone`, async () => {
            await library.put("written", smallValueOf("written"));
            const names = [...host.disk.folder.list().keys()];
            // A node that was killed during the previous repair finds that segment again first.
            const found = host.node.eventsOf(group).read({ after: 0, wanted: new Set(["corruption-found"]), max: 100 });
            return JSON.stringify(found).includes(name) && !names.includes(name) && !names.includes(`${group}.corrupt`);
          });
          expect([key, await (await read).text()]).toEqual([key, smallValueOf(key)]);
        }
      await expectIntact(scene);
    }));

test("V6 a leader that meets a truncated value in a snapshot hands over, and both replicas catch up", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client, world, leader, follower } = scene;
    for (const key of ["a", "b"]) await client.put(key, smallValueOf(key));
    await cluster.caughtUp();
    for (const { node } of cluster.nodes) node.compactLog(0);
    await world.sleep(500);
    cluster.kill(follower.id);
    const lost = [
      [leader, damage(leader, "b", "truncated")],
      [follower, damage(follower, "a", "deleted")],
    ] as const;
    cluster.start(follower.id); // notices the missing file without a read
    await world.sleep(0);
    for (const [host, name] of lost)
      await until(
        `${name} is replaced`,
        () => !host.disk.folder.list().has(name) && host.node.corruptionOf(0) === null,
      );
    await expectIntact(scene);
  }));

test("V7 corrupt values reach a follower's log, a watch, a transaction and etcd's ranges intact", () =>
  inVirtualTime({ values }, async (scene) => {
    const { cluster, client, world, leader, follower } = scene;
    const keys = Array.from({ length: 40 }, (_, at) => `k${10 + at}`); // more than the log keeps in memory
    cluster.kill(follower.id);
    for (const key of keys) await client.put(key, valueOf(key));
    const repairs = (): number => leader.node.integrity.status().repairs;
    damage(leader, "k11");
    cluster.start(follower.id);
    await cluster.caughtUp();
    expect(repairs()).toBe(1);

    leader.node.compactLog(0);
    await world.sleep(500);
    const library = connect({ endpoints: [leader.endpoint] });
    const dial = connectGrpc.bind(null, world, world.newClient("etcd"));
    const etcd = await EtcdClient.connect(3, { host: `n${leader.id}`, dial });
    const reads = {
      k12: async () => (await library.watch({ key: "k12" }, { from: 1 }).next()).value.events[0].now.text,
      k13: async () =>
        (await library.txn({ if: [{ key: "k13", value: valueOf("k13") }], then: [] })).succeeded && valueOf("k13"),
      k14: () => range(etcd, "k14"),
      // The first value of a response is read before the response begins, and the last one after.
      k10: () => range(etcd, "k", "l"),
      k49: () => range(etcd, "k", "l"),
    };
    for (const [key, read] of Object.entries(reads)) {
      const before = repairs();
      damage(leader, key);
      const text = JSON.stringify(await read());
      expect([key, text.split(/[ ="]/).includes(valueOf(key)), repairs()]).toEqual([key, true, before + 1]);
    }
    await library.close();
    expect(cluster.nodes.map(({ node }) => node.view(0).term)).toEqual([1, 1, 1]);
  }));

test("the only voter starts again although a corrupt value was also the payload of a log entry", () =>
  inVirtualTime({ values, nodes: 1 }, async (scene) => {
    const { cluster, client, world, leader } = scene;
    const restart = async (): Promise<void> => {
      await world.sleep(500);
      cluster.kill(1);
      cluster.start(1);
      await cluster.agreedLeader();
    };
    for (const key of ["a", "b", "c"]) await client.put(key, smallValueOf(key));
    damage(leader, "b");
    expect((await rejection(client.get("b"))).code).toBe("DATA_CORRUPT");
    await restart();
    expect((await rejection(client.get("b"))).code).toBe("DATA_CORRUPT");
    await client.put("b", "new");
    await client.admin.compact();
    await until(
      "a snapshot without the value",
      () => leader.node.status(0).snapshot_index === leader.node.view(0).appliedIndex,
    );
    await restart();
    expect((await client.get("c")).text).toBe(smallValueOf("c"));
    await expectIntact(scene);
  }));

function withValues(nodes: number, body: (cluster: EmbeddedCluster) => Promise<void>): Promise<void> {
  return withEmbedded({ nodes }, async (cluster) => {
    const client = cluster.client();
    for (const key of ["a", "b", "c"]) await client.put(key, valueOf(key));
    await cluster.caughtUp();
    await body(cluster);
  });
}

/** Changes a file in place. */
function edit(path: string, change: (bytes: Buffer) => Buffer): void {
  writeFileSync(path, change(readFileSync(path)), { flag: "r+" });
}

/** Flips a byte of the value `b` on a node, and returns the path of its segment. */
function corrupt(cluster: EmbeddedCluster, id: number): string {
  const directory = join(cluster.data(id), "segments");
  const paths = readdirSync(directory).map((name) => join(directory, name));
  const path = paths.find((candidate) => readFileSync(candidate).includes("<b>"));
  edit(path, (bytes) => bytes.fill("!", bytes.indexOf("<b>") + 100, bytes.indexOf("<b>") + 101));
  return path;
}

test("the only voter names a corrupt value, completes no backup, and recovers when the key is overwritten", () =>
  withValues(1, async (cluster) => {
    await cluster.compactLogs(1);
    await cluster.restart(1);
    const name = basename(corrupt(cluster, 1));
    expect(await cluster.exits(9, "backup save backup")).toContain("corrupt");
    expect(readdirSync(cluster.directory).filter((file) => file.startsWith("backup"))).toEqual([]);
    for (const line of ["get b", "kv watch b --from 1"]) expect(await cluster.exits(9, line)).toContain(name);
    await cluster.alarmsAre(1, ["CORRUPT 1"]);
    expect(await (await cluster.fetch(1, "/metrics")).text()).toContain('proa_alarm{kind="CORRUPT"} 1');
    const alarm = "node 1 has corrupt data in space default";
    expect((await cluster.proa("cluster status")).stdout).toContain(alarm);
    expect(await cluster.exits(7, "doctor")).toMatch(
      new RegExp(`(?=.*${alarm}).*intact copy of b \\(revision 3\\)`, "s"),
    );
    expect(await cluster.ok("get", "a")).toBe(valueOf("a"));
    for (const line of ["put b new", "cluster compact"]) await cluster.exits(0, line);
    await cluster.alarmsAre(1, []);
    await cluster.exits(0, "backup save backup");
    expect(cluster.log(1)).not.toContain("internal error");
  }));

test("the only voter exits if it cannot apply a corrupt entry", () =>
  withValues(1, async (cluster) => {
    await cluster.kill(1);
    const name = basename(corrupt(cluster, 1));
    const { status, stderr } = await cluster.host.run(`proa node start --id 1 --servers ${cluster.servers} --data n1`);
    expect(stderr).toMatch(new RegExp(`cannot apply entry .*${name}.*proa backup save`, "s"));
    expect(status).toBe(9);
  }));

test("a node that starts with a truncated segment replaces it", () =>
  withValues(3, async (cluster) => {
    await cluster.kill(2);
    const path = corrupt(cluster, 2);
    truncateSync(path, 50_000);
    await cluster.restart(2);
    await until("the replica is repaired", () => cluster.log(2).includes("replica repaired"));
    await until("the segment is deleted", () => !readdirSync(join(path, "..")).includes(basename(path)));
    expect(cluster.log(2)).toContain(basename(path));
    await cluster.restart(2);
    expect(await cluster.client("default", [2]).get("b")).toMatchObject({ text: valueOf("b") });
  }));

test("nodes that all start with the same corrupt entry name its keys", () =>
  withValues(2, async (cluster) => {
    for (const id of cluster.ids) await cluster.kill(id);
    for (const id of cluster.ids) corrupt(cluster, id);
    for (const id of cluster.ids) cluster.start(id);
    await until("a node names the key", () =>
      /entry cannot be fetched .*keys=b /.test(cluster.log(1) + cluster.log(2)),
    );
  }));

test("a scrub replaces lost folders, and raises the alarm for a database that it cannot repair", () =>
  withValues(3, async (cluster) => {
    const { admin } = cluster.client();
    await cluster.makeLeader(1);
    await admin.erase();
    await admin.scrub(); // opens the segments
    for (const name of ["segments", "snapshots"]) rmSync(join(cluster.data(2), name), { recursive: true });
    edit(join(cluster.data(3), "raft.db"), (bytes) => bytes.fill(0, 4096, 8192));
    const report = await cluster.exits(7, "doctor --scrub");
    expect(report).toMatch(/node 2 checked .* [12] repaired, 0 not repaired/);
    expect(report).toMatch(/node 3 checked .* 0 repaired, 1 not repaired/);
    await cluster.alarmsAre(1, ["CORRUPT 3"]);
    expect(await cluster.exits(7, "doctor")).toMatch(
      /corrupt raft.db, and cannot start again; it may exit.*proa node repair --data/,
    );
    expect(await (await cluster.fetch(2, "/metrics")).text()).toMatch(/^proa_repairs_total [12]$/m);
    await cluster.restart(2);
    expect(await cluster.client("default", [2]).get("b")).toMatchObject({ text: valueOf("b") });
  }));

const corruptLogs = {
  async "a corrupt page of its log"(cluster: EmbeddedCluster): Promise<void> {
    const client = cluster.client();
    for (let at = 0; at < 60; at++) await client.put(`k${at}`, `<row ${at}>`.padEnd(400));
    await cluster.caughtUp();
    await cluster.restart(3); // moves the rows from the write-ahead log into the database
    await cluster.caughtUp();
    edit(join(cluster.data(3), "raft.db"), (bytes) => {
      const [pageBytes, row] = [bytes.readUInt16BE(16), bytes.indexOf("<row 30>")];
      return bytes.fill(0, row - (row % pageBytes), row - (row % pageBytes) + pageBytes);
    });
  },
  async "an empty log in a corrupt table"(cluster: EmbeddedCluster): Promise<void> {
    await cluster.client().admin.erase();
    edit(join(cluster.data(3), "raft.db"), (bytes) => {
      const rootOfEntries = 4 * bytes.readUInt16BE(16);
      return bytes.fill(0xa5, rootOfEntries, rootOfEntries + 1);
    });
  },
};

for (const [title, damage] of Object.entries(corruptLogs))
  test(`a node with ${title} does not count as verified`, () =>
    withValues(3, async (cluster) => {
      await cluster.makeLeader(1);
      await damage(cluster);
      const report = await cluster.exits(0, "cluster remove 2 --dry-run");
      expect(report).toContain("node 3 was not verified (corrupt data is not repaired)");
    }));
