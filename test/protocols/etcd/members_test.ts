/** The member list, and members that are added through the etcd API. */
import { expect, test } from "bun:test";
import { silentLogger } from "../../../src/lib/logger.ts";
import { startEtcdServer } from "../../../src/protocols/etcd/mod.ts";
import { listen, serve, until } from "../../service/service_cluster.ts";
import { withEtcd } from "./etcd_cluster.ts";
import { post } from "./more_calls.ts";

test("an unreachable member is listed with its name and URLs, and can be updated", () =>
  withEtcd(
    3,
    async (client, { cluster, clients }) => {
      await until(() => cluster.nodes.every(({ node }) => node.records.list("etcd/").length === 3));
      const ID = 6 - (await cluster.leader()).id - (clients.indexOf(client) + 1);
      cluster.isolate(ID);
      const peerURLs = ["http://127.0.0.1:7001"];
      const { members } = await post(client, "cluster/member/update", { ID, peerURLs });
      expect((members as unknown[])[ID - 1]).toEqual({
        ID: String(ID),
        name: "infra",
        peerURLs,
        clientURLs: ["https://etcd.test:2379"],
      });
      expect(await post(client, "cluster/member/list")).toMatchObject({ members });
      expect(await post(client, "cluster/member/update", { ID: (ID % 3) + 1, peerURLs })).toMatchObject({
        message: "etcdserver: Peer URLs already exists",
      });
      expect(
        await post(client, "cluster/member/add", { peerURLs: ["http://127.0.0.1:7002"], isLearner: true }),
      ).toMatchObject({ message: "etcdserver: too many learner members in cluster" });
    },
    { name: "infra", clientUrls: ["https://etcd.test:2379"], learnersMax: 0 },
  ));

for (const isLearner of [false, true])
  test(
    isLearner
      ? "a learner serves only serializable reads until it is promoted"
      : "an added member votes once it has started",
    () =>
      withEtcd(3, async (client, { cluster }) => {
        const { node, service } = await cluster.join(4);
        await post(client, "cluster/member/add", { peerURLs: ["http://127.0.0.1:7777"], isLearner });
        const server = await startEtcdServer({
          service: service.context,
          runtime: { serve, listen },
          logger: silentLogger,
          hostname: "127.0.0.1",
          port: 0,
          address: "127.0.0.1:2379",
          allowedHosts: [],
          spareDescriptors: 1000,
        });
        const added = { url: `http://127.0.0.1:${server.port}` };
        try {
          await until(() => node.records.get("etcd/members/4")?.value.includes("test-4") === true);
          if (isLearner) {
            expect(await post(added, "kv/put", { key: "YQ==" })).toMatchObject({
              message: "etcdserver: rpc not supported for learner",
            });
            expect(await post(added, "kv/range", { key: "YQ==", serializable: true })).toMatchObject({
              header: { revision: "1" },
            });
            await post(client, "cluster/member/promote", { ID: 4 });
          }
          await until(() => node.status(0).members.voters.includes(4));
          expect(await post(added, "kv/put", { key: "YQ==" })).toMatchObject({ header: { revision: "2" } });
        } finally {
          await server.stop();
        }
      }),
  );
