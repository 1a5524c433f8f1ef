/** Commands beside a host that is switched off, and that is still among their endpoints. */
import { expect, test } from "bun:test";
import { survey } from "../../cli/client/survey.ts";
import { assessHealth } from "../../src/api/cluster_view.ts";
import { ClusterChoice } from "../../src/client/cluster_choice.ts";
import { HttpClient } from "../../src/client/http/client.ts";
import { putKey } from "../../src/client/http/kv_requests.ts";
import { collect } from "../../src/doctor/collect.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { keyBytes } from "../../src/wire/mod.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";

const off = "off:2";
const failures = ["silence", "EHOSTUNREACH", "ENETUNREACH", "ECONNREFUSED", "EAI_AGAIN"];

/** A client whose requests to `off` fail with `failure`. A diagnosis of certificates finds no server, and takes its time. */
function clientOf({ world }: Scene, endpoints: readonly string[], failure: string, timeoutMs: number) {
  world.sockets.names.set("off", "192.0.2.2");
  const { clock } = systemPlatform;
  const fetch: typeof systemPlatform.fetch = (url, request) =>
    url.includes(off) && failure !== "silence"
      ? Promise.reject(Object.assign(new Error(failure), { code: failure }))
      : systemPlatform.fetch(url, request);
  const lines: string[] = [];
  const client = new HttpClient({
    endpoints,
    platform: { ...systemPlatform, fetch },
    deadline: clock.now() + timeoutMs,
    clusters: new ClusterChoice(endpoints),
    security: { materialFor: () => null, explain: (_, limitMs) => world.sleep(limitMs).then(() => null) },
    trace: (line) => lines.push(line),
  });
  return { client, lines };
}

test("a former member takes no time from the members that the endpoints do not name", () =>
  inVirtualTime(async (scene) => {
    const [a, b] = scene.cluster.nodes.map(({ endpoint }) => endpoint);
    for (const failure of failures) {
      for (const endpoints of [
        [off, a, b],
        [a, off, b],
        [a, off],
      ]) {
        const found = await survey(clientOf(scene, endpoints, failure, 800).client, endpoints);
        expect([failure, endpoints, assessHealth(found).view.health]).toEqual([failure, endpoints, "healthy"]);
        expect(found.endpointOf.size).toBe(3);
      }
    }
  }));

test("a survey gives up a silent endpoint once every member has responded, but waits for a slow member", () =>
  inVirtualTime(async (scene) => {
    const { cluster, world, follower } = scene;
    const endpoints = [off, ...cluster.nodes.map(({ endpoint }) => endpoint)];
    const { client } = clientOf(scene, endpoints, "silence", 900);
    for (let surveys = 0; surveys < 3; surveys++) expect((await survey(client, endpoints)).endpointOf.size).toBe(3);
    cluster.pause(follower.id);
    void world.sleep(700).then(() => cluster.resume(follower.id));
    expect((await survey(clientOf(scene, endpoints, "silence", 5000).client, endpoints)).endpointOf.size).toBe(3);
  }));

test("a request goes to the first endpoint that responds, and is not tried on a silent one", () =>
  inVirtualTime(async (scene) => {
    const { follower, leader } = scene;
    const { client, lines } = clientOf(scene, [off, follower.endpoint, leader.endpoint], "silence", 5000);
    await putKey(client, { query: { key: keyBytes("k") }, body: keyBytes("v"), requestId: null });
    const requests = lines.filter((line) => !line.includes("/livez"));
    expect(requests.map((line) => line.split(" ")[0])).toEqual([follower.endpoint, follower.endpoint]);
  }));

test("the doctor keeps its first survey if there is no time for another", async () => {
  let first;
  await inVirtualTime(async (scene) => {
    const endpoints = [scene.leader.endpoint];
    first = await survey(clientOf(scene, endpoints, "silence", 5000).client, endpoints);
  });
  const surveys = [first];
  const { view } = await collect({
    deadline: performance.now(),
    survey: async () => surveys.shift() ?? { reports: [], silent: [] },
    get: async () => null,
  });
  expect(view.health).toBe("healthy");
});
