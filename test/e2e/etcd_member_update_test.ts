/** Moves a member to another address with `member update`, over real connections. */
import { join } from "node:path";
import process from "node:process";
import { expect, test } from "bun:test";
import { connect, type NodeHandle, startNode } from "../../src/mod.ts";
import { post } from "../protocols/etcd/more_calls.ts";
import { proaAsEtcd, withSite } from "../helpers/etcd_site.ts";
import { freePorts } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

test("a running member follows a peer to its updated URL", () =>
  inTempDirectory(async (directory) => {
    const [etcd1 = 0, etcd2 = 0, ...ports] = await freePorts(7);
    const [peer1, service1, peer2 = "", service2, moved = ""] = ports.map((port) => `127.0.0.1:${port}`);
    const start = (id: number, peer: string): Promise<NodeHandle> =>
      startNode({
        id,
        servers: `1,${peer1},${service1};2,${peer},${service2}`,
        data: join(directory, String(id)),
        etcdPort: id === 1 ? etcd1 : etcd2,
        etcd: { name: `infra${id}` },
      });
    const first = { url: `http://127.0.0.1:${etcd1}` };
    const hasQuorum = async (): Promise<boolean> => "header" in (await post(first, "kv/put", { key: "YQ==" }));
    const nodes = [await start(1, peer2), await start(2, peer2)];
    try {
      await until("the cluster has a quorum", hasQuorum);
      await using client = connect({ endpoints: [service1 ?? ""], timeoutMs: 30_000 });
      await until("both names are stored", async () =>
        (await client.admin.members()).servers.every(({ name }) => name !== undefined),
      );
      expect(await client.admin.idsOf(["INFRA2", "infra1"])).toEqual([1, 2]);
      const peerURLs = [`http://${moved}`];
      expect(await post(first, "cluster/member/update", { ID: 2, peerURLs })).toMatchObject({
        members: [{ name: "infra1" }, { peerURLs }],
      });
      await nodes.pop()?.stop();
      nodes.push(await start(2, moved));
      await until("the cluster has a quorum again", hasQuorum);
    } finally {
      await Promise.all(nodes.map((node) => node.stop()));
    }
  }));

test.skipIf(process.platform !== "linux")("members that all move at once find each other at their updated URLs", () =>
  withSite(async (site) => {
    const members = [1, 2];
    const clientUrl = (member: number): string => `http://${site.host(member)}:2379`;
    const peerUrl = (member: number, port: number): string => `http://${site.host(member)}:${port}`;
    const start = (member: number, port: number): void =>
      site.start(`m${member}`, [
        proaAsEtcd,
        `--name=m${member}`,
        `--listen-client-urls=${clientUrl(member)}`,
        `--advertise-client-urls=${clientUrl(member)}`,
        `--listen-peer-urls=${peerUrl(member, port)}`,
        `--initial-advertise-peer-urls=${peerUrl(member, port)}`,
        `--initial-cluster=${members.map((each) => `m${each}=${peerUrl(each, 2380)}`).join()}`,
      ]);
    const call = (member: number, path: string, body: object) => post({ url: clientUrl(member) }, path, body);
    const untilQuorum = async (): Promise<void> => {
      for (const member of members)
        await until(
          `member ${member} writes`,
          async () => "header" in (await call(member, "kv/put", { key: "YQ==" }).catch(() => ({}))),
        );
    };
    for (const member of members) start(member, 2380);
    await untilQuorum();
    for (const { ID, peerURLs } of (await call(1, "cluster/member/list", {})).members) {
      const update = { ID, peerURLs: [peerURLs[0].replace(/2380$/, "2390")] };
      expect(await call(1, "cluster/member/update", update)).toHaveProperty("members");
    }
    await untilQuorum(); // so that both members have stored the updates as committed
    for (const member of members) await site.stop(`m${member}`, "SIGTERM");
    for (const member of members) start(member, 2390);
    await untilQuorum();
  }),
);
