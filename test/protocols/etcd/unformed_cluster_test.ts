/** A founding member whose peers have not started. */
import { expect, test } from "bun:test";
import { startEtcdServer } from "../../../src/protocols/etcd/mod.ts";
import { listen, serve, until, withCluster } from "../../service/service_cluster.ts";

test("a member of a cluster that never formed lists the members and reports that it has no leader", () =>
  withCluster(3, async (cluster) => {
    cluster.isolate(1);
    const service = cluster.one.service.context;
    const options = { service, runtime: { serve, listen }, hostname: "127.0.0.1", port: 0, address: "127.0.0.1:1" };
    const server = await startEtcdServer({ ...options, allowedHosts: [] });
    try {
      await until(() => service.access.freshness.isCutOff);
      const call = async (path: string): Promise<unknown> =>
        (await fetch(`http://127.0.0.1:${server.port}/v3/${path}`, { method: "POST", body: "{}" })).json();
      expect(cluster.one.node.catchUpOf(0)).toBe("founding");
      expect(await call("cluster/member/list")).toMatchObject({ members: [{ ID: "1" }, { ID: "2" }, { ID: "3" }] });
      expect(await call("maintenance/status")).toMatchObject({ errors: ["etcdserver: no leader"] });
    } finally {
      await server.stop();
    }
  }));
