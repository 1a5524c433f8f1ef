/** A founding member whose peers have not started. */
import { expect, test } from "bun:test";
import { post } from "./more_calls.ts";
import { beforeFirstElection } from "../../cluster/virtual_cluster.ts";
import { until } from "../../helpers/until.ts";

test("a member of a cluster that never formed lists the members and reports that it has no leader", () =>
  beforeFirstElection(async (cluster) => {
    await cluster.isolate(1);
    await until(() => cluster.at(1).service.context.access.freshness.isCutOff);
    const call = (path: string) => post({ url: "http://n1:3" }, path);
    expect(cluster.at(1).node.catchUpOf(0)).toBe("founding");
    expect(await call("cluster/member/list")).toMatchObject({ members: [{ ID: "1" }, { ID: "2" }, { ID: "3" }] });
    expect(await call("maintenance/status")).toMatchObject({ errors: ["etcdserver: no leader"] });
  }));
