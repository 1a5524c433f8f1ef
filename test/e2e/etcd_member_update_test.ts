/** Moves a member to another address with `member update`, over real connections. */
import { join } from "node:path";
import { expect, test } from "bun:test";
import { connect, type NodeHandle, startNode } from "../../src/mod.ts";
import { post } from "../protocols/etcd/more_calls.ts";
import { freePorts } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

test.each([{ ids: [2] }, { ids: [1, 2] }])("the members follow the updated URLs of $ids", ({ ids }) =>
  inTempDirectory(async (directory) => {
    const [etcd1 = 0, etcd2 = 0, ...ports] = await freePorts(8);
    const [peer1, service1, peer2, service2, ...moved] = ports.map((port) => `127.0.0.1:${port}`);
    /** A member is told only its own new address. */
    const start = (id: number, own?: string): Promise<NodeHandle> =>
      startNode({
        id,
        servers: `1,${(id === 1 && own) || peer1},${service1};2,${(id === 2 && own) || peer2},${service2}`,
        data: join(directory, String(id)),
        etcdPort: id === 1 ? etcd1 : etcd2,
        etcd: { name: `infra${id}` },
      });
    const first = { url: `http://127.0.0.1:${etcd1}` };
    const hasQuorum = async (): Promise<boolean> => "header" in (await post(first, "kv/put", { key: "YQ==" }));
    const nodes = [await start(1), await start(2)];
    try {
      await until("the cluster has a quorum", hasQuorum);
      await using client = connect({ endpoints: [service1 ?? ""], timeoutMs: 30_000 });
      await until("both names are stored", async () =>
        (await client.admin.members()).servers.every(({ name }) => name !== undefined),
      );
      expect(await client.admin.idsOf(["INFRA2", "infra1"])).toEqual([1, 2]);
      for (const ID of ids) {
        const peerURLs = [`http://${moved[ID - 1]}`];
        const { members } = await post(first, "cluster/member/update", { ID, peerURLs });
        expect(members[ID - 1]).toMatchObject({ name: `infra${ID}`, peerURLs });
      }
      for (const id of ids) await nodes[id - 1]?.stop();
      for (const id of ids) nodes[id - 1] = await start(id, moved[id - 1]);
      await until("the cluster has a quorum again", hasQuorum);
    } finally {
      await Promise.all(nodes.map((node) => node.stop()));
    }
  }),
);
