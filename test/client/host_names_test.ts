/** A name with several addresses, in virtual time. The address 10.0.0.N leads to node N. */
import { expect, test } from "bun:test";
import { Client } from "../../src/client/client.ts";
import { ClusterChoice } from "../../src/client/cluster_choice.ts";
import { resolveEndpoints } from "../../src/client/host_names.ts";
import { HttpClient } from "../../src/client/http/client.ts";
import { type Platform, systemPlatform } from "../../src/runtime/platform.ts";
import { inVirtualTime, type VirtualCluster } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

const name = "kv.test:5001";
const put = { method: "PUT", path: "/v1/kv/a", body: "1", operationName: "put a" } as const;

/** Like the runtimes, it connects to the first address unless it is given one. */
function platformWith(cluster: VirtualCluster, ids: number[]): Platform {
  const route = (text: string, address?: string) =>
    text.replace(name, cluster.endpoint(Number(address?.at(-1) ?? ids[0])));
  return {
    ...systemPlatform,
    lookup: async (host) => (host === "kv.test" ? ids.map((id) => `10.0.0.${id}`) : []),
    fetch: (url, request) => systemPlatform.fetch(route(url, request.address), request),
    openWebSocket: (endpoint, path, options) =>
      systemPlatform.openWebSocket(route(endpoint, options.address), path, options),
  };
}

function httpClient(platform: Platform, endpoints = [name]): HttpClient {
  return new HttpClient({
    endpoints,
    platform,
    deadline: platform.clock.now() + 5000,
    clusters: new ClusterChoice(endpoints),
  });
}

test.each(["pause", "isolate"])("both clients use another address after %s of the first node", (fault) =>
  inVirtualTime(async ({ cluster, world, leader, follower, other }) => {
    const platform = platformWith(cluster, [follower.id, other.id, leader.id]);
    await cluster[fault](follower.id);
    await world.sleep(5000);
    await httpClient(platform).write(put);
    using client = new Client({ endpoints: [name] }, platform);
    expect((await client.get("a")).text).toBe("1");
  }),
);

test("an error lists each address under the name, and a client follows changed addresses", () =>
  inVirtualTime({ nodes: 5 }, async ({ cluster, world, leader, follower, other }) => {
    const ids = [follower.id, other.id];
    const platform = platformWith(cluster, ids);
    for (const id of ids) await cluster.kill(id);
    expect((await rejection(httpClient(platform).write(put))).attempts).toEqual(
      ids.map((id) => ({ endpoint: name, cause: "connection_refused", message: `connection refused at 10.0.0.${id}` })),
    );
    using client = new Client({ endpoints: [name], timeoutMs: 20_000 }, platform);
    const written = client.put("a", "1");
    await world.sleep(2000);
    ids.push(leader.id);
    await written;
  }));

test("a lookup that hangs does not keep a request from the other endpoints", () =>
  inVirtualTime(async ({ cluster, leader }) => {
    const platform = { ...platformWith(cluster, [leader.id]), lookup: () => new Promise<never>(() => undefined) };
    expect((await httpClient(platform, [leader.endpoint, name]).write(put)).status).toBe(200);
  }));

test("addresses and localhost are not looked up", async () => {
  const endpoints = ["127.0.0.1:5001", "[::1]:5001/proa", "localhost:5001"];
  const platform = { ...systemPlatform, lookup: () => Promise.reject(new Error("looked up")) };
  expect(await resolveEndpoints(endpoints, { platform })).toEqual(endpoints);
});

test("most addresses of a name choose the cluster, even if one address family is silent", async () => {
  const lookup = async () => ["10.0.0.1", "10.0.0.2", "10.0.0.3", "fd00::1", "fd00::2", "fd00::3"];
  const clusters = new ClusterChoice([name]);
  const pinned = await resolveEndpoints([name], { platform: { ...systemPlatform, lookup }, clusters });
  for (const [at, id] of ["other", "own", "own"].entries()) clusters.record(pinned[at], { cluster_id: id });
  expect([clusters.hasMajority, clusters.failureOf(pinned[0])?.cause]).toEqual([true, "other_cluster"]);
});

test("a link-local address fails with its reason, not with a timeout", async () => {
  const fetch = () => Promise.reject(Object.assign(new Error("connect"), { code: "EINVAL" }));
  const { exit, message } = await rejection(httpClient({ ...systemPlatform, fetch }, ["[fe80::10]:5001"]).write(put));
  expect([exit, message]).toEqual([3, expect.stringContaining("a link-local address needs a zone")]);
});
