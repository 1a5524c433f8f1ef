/** Spaces on real nodes: they survive the loss of their leader, and are restored from a backup. */
import { expect, test } from "bun:test";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { withCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { until } from "../helpers/until.ts";

const onCluster = shareCluster();

test(
  "each space elects its own leader, and a full backup restores all spaces",
  onCluster(async (cluster) => {
    for (const space of ["a", "b"]) {
      expect(await cluster.ok("space", "create", space)).toBe(`ok space ${space} voters=1,2,3\n`);
      for (const value of ["1", "2"]) {
        const url = `http://${cluster.endpoint(1)}/v1/spaces/${space}/kv/k`;
        expect((await fetch(url, { method: "PUT", body: space + value })).status).toBe(200);
      }
    }
    const { leader } = JSON.parse(await cluster.ok("leader", "show", "--space", "a", "--json")) as {
      readonly leader: number;
    };
    await cluster.kill(leader);
    expect(await cluster.ok("kv", "put", "--space", "a", "k", "a3")).toBe("ok rev=4\n");
    expect(await cluster.ok("kv", "get", "--space", "b", "k")).toBe("b2");
    cluster.start(leader);
    await cluster.caughtUp();

    const backup = join(cluster.directory, "backup");
    await cluster.ok("snapshot", "save", "--all", backup, "--quiet");
    await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
    const [one, two] = [cluster.data(1), cluster.data(2)];
    const log = JSON.parse(await cluster.ok("log", "show", one, "--space", "b", "--json")) as {
      readonly group: number;
    };
    expect(log.group).toBe(2);
    expect(await cluster.ok("log", "diff", one, two, "--space", "b")).toContain("same from 1 to ");
    expect((await cluster.proa(["log", "show", one, "--space", "c"])).stderr).toContain(
      "the node knew the spaces default, a, b",
    );
    await Promise.all(
      cluster.ids.map((id) => {
        renameSync(cluster.data(id), join(cluster.directory, `old${id}`));
        const where = ["--id", `${id}`, "--servers", cluster.servers, "--data", cluster.data(id)];
        return cluster.ok("snapshot", "restore", backup, ...where, "--quiet");
      }),
    );
    for (const id of cluster.ids) cluster.start(id);
    await cluster.leader();
    expect(await cluster.ok("kv", "history", "--space", "a", "k")).toBe("4\tput\ta3\n3\tput\ta2\n2\tput\ta1\n");
    expect(await cluster.ok("kv", "put", "--space", "b", "k", "b3")).toBe("ok rev=1000000004\n");
    expect((await fetch(`http://${cluster.endpoint(1)}/v1/kv/k`)).status).toBe(404);

    // And what is on one disk makes a cluster of that node alone.
    await Promise.all(cluster.ids.map((id) => cluster.kill(id, "SIGTERM")));
    await cluster.ok("node", "recover", "--data", cluster.data(1), "--yes", "--quiet");
    const [, endpoint] = cluster.addresses(1);
    cluster.start(1);
    expect((await cluster.proa(["wait", "ready"], { endpoints: endpoint })).status).toBe(0);
    const alone = await cluster.proa(["kv", "get", "--space", "a", "k"], { endpoints: endpoint });
    expect([alone.stdout, alone.stderr]).toEqual(["a3", ""]);
  }),
);

test("a node that relays a stream ends it when the host of the space crashes, and keeps running", () =>
  withCluster(async (cluster) => {
    await cluster.ok("space", "create", "alone", "--voters", "2");
    const streams = await Promise.all(["watch", "events"].map((path) => cluster.fetch(1, `/v1/spaces/alone/${path}`)));
    expect(streams.map(({ status }) => status)).toEqual([200, 200]);
    const ends = Promise.allSettled(streams.map((response) => response.text()));
    await cluster.kill(2);
    expect((await ends).map(({ status }) => status)).toEqual(["rejected", "rejected"]);
    expect((await cluster.proa(["kv", "put", "k", "v"], { endpoints: cluster.endpoint(1) })).status).toBe(0);
  }));

test("a space that waits for a voter of the cluster is shown as moving", () =>
  withCluster(async (cluster) => {
    await cluster.ok("space", "create", "a", "--voters", "1");
    await cluster.kill(3);
    await cluster.leader();
    const { status, stdout } = await cluster.proa(["space", "set", "a", "--voters", "all", "--timeout", "5s"]);
    expect([status, stdout]).toEqual([0, expect.stringContaining(" → 1,2,3 ")]);
    expect(await cluster.ok("space", "show", "a")).toMatch(/^voters +[\d,]+ → 1,2,3, as the cluster$/m);
    expect(await cluster.ok("space", "ls")).toMatch(/^a\s.* → 1,2,3\s/m);
    cluster.start(3);
    await until("the end of the move", async () =>
      (await cluster.ok("space", "show", "a")).includes("voters    1,2,3, as the cluster"),
    );
  }));
