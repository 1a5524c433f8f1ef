/** The executable derives the room for idle clients from its memory limit. */
import { expect, test } from "bun:test";
import { IdleClient, idleKinds, openMany } from "../helpers/idle_clients.ts";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";

test("a node with 192 MiB refuses further watches, and still takes writes and the lock of a new client", () =>
  withEmbedded({ nodes: 1, flags: ["--memory-limit", "192MiB"], programs: { 1: [proaBinary()] } }, async (cluster) => {
    const { url } = await cluster.fetch(1, "/livez");
    using client = new IdleClient({ service: Number(new URL(url).port), etcd: 0 }, null);
    const { count, refusal } = await openMany(await idleKinds["rpc-watches"](client), 6000);
    expect(refusal?.message).toContain("memory limit of 192 MiB");
    expect(count).toBeGreaterThan(5000);
    await cluster.exits(0, "put a 1");
    expect((await cluster.proa("doctor --json")).stdout).toContain("connections, streams and watches take");
    await (await cluster.client().lock("job")).release();
    expect(await (await cluster.fetch(1, "/metrics")).text()).toMatch(/^proa_open_refusals_total [1-9]/m);
  }));

test("a node forwards hundreds of HTTP watches for a space that it does not host", () =>
  withEmbedded({ nodes: 2, programs: { 1: [proaBinary()] } }, async (cluster) => {
    await cluster.exits(0, "space create side --voters 2");
    const { url } = await cluster.fetch(1, "/livez");
    using client = new IdleClient({ service: Number(new URL(url).port), etcd: 0 }, null);
    const { refusal } = await openMany(() => client.request("service", "GET /v1/spaces/side/watch"), 300);
    expect(refusal).toBeNull();
  }));
