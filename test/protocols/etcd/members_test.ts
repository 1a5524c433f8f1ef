/** The member list, and members that are added through the etcd API. */
import { expect, test } from "bun:test";
import { withEtcdCluster } from "./etcd_cluster.ts";
import { post } from "./more_calls.ts";
import { until } from "../../helpers/until.ts";

test("an unreachable member is listed with its name and URLs, and can be updated", () =>
  withEtcdCluster(
    async (client, { cluster, other: { id: ID } }) => {
      await cluster.isolate(ID);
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
      withEtcdCluster(async (client, { cluster }) => {
        const { node } = await cluster.join(4);
        await post(client, "cluster/member/add", { peerURLs: ["http://n4:1"], isLearner });
        const added = { url: "http://n4:3" };
        await until(() => node.records.get("etcd/members/4")?.value.includes("sim-4") === true);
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
      }),
  );
