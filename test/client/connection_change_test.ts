/** When a client reports that it has lost the cluster, and regained it. All times are virtual. */
import { expect, test } from "bun:test";
import { type Client, connect, type ConnectOptions } from "../../src/connect.ts";
import { transferLeader } from "../../src/sim/faults/leadership_faults.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { enableUsers } from "../service/users.ts";

type Fault = (scene: Scene) => unknown;

/** The reports of a client that watches a key while `fault` lasts for half a minute, and after the repair. */
async function reportsDuring(fault: Fault, repair: Fault = () => undefined): Promise<readonly (string | null)[][]> {
  const reports: (string | null)[][] = [[], []];
  await inVirtualTime({ heartbeatMs: 300 }, async (scene) => {
    let phase = 0;
    using client = connect({
      endpoints: scene.cluster.nodes.map(({ endpoint }) => endpoint),
      onConnectionChange: (error) => reports[phase]?.push(error?.code ?? null),
    });
    const change = client.watch({ key: "k" }).next();
    await scene.world.sleep(1000);
    await fault(scene);
    await scene.world.sleep(30_000);
    phase = 1;
    await repair(scene);
    await scene.client.put("k", "v");
    await change;
  });
  return reports;
}

const onAll =
  (action: "kill" | "start" | "pause" | "resume"): Fault =>
  ({ cluster }) =>
    cluster.ids.forEach((id) => cluster[action](id));

test("a client reports an outage once, and its end once", async () => {
  expect(await reportsDuring(onAll("kill"), onAll("start"))).toEqual([["UNREACHABLE"], [null]]);
  expect(await reportsDuring(onAll("pause"), onAll("resume"))).toEqual([["UNREACHABLE"], [null]]);
});

test("a watch on a node without a majority reports an outage", async () => {
  const split: Fault = ({ cluster, leader, follower }) => [leader, follower].map(({ id }) => cluster.isolate(id));
  expect(await reportsDuring(split, ({ cluster }) => cluster.heal())).toEqual([["NO_LEADER"], [null]]);
});

test("a client reports nothing when the leader changes, crashes, freezes or is cut off", async () => {
  const faults: Fault[] = [
    ({ leader, follower }) => transferLeader(leader, follower.id),
    ({ cluster, leader }) => cluster.kill(leader.id),
    ({ cluster, leader }) => cluster.pause(leader.id),
    ({ cluster, leader }) => cluster.isolate(leader.id),
  ];
  for (const fault of faults) expect(await reportsDuring(fault)).toEqual([[], []]);
});

function reportingClient({ leader }: Scene, options: ConnectOptions = {}) {
  const reports: (string | null)[] = [];
  const onConnectionChange: ConnectOptions["onConnectionChange"] = (error) => reports.push(error?.code ?? null);
  return { reports, client: connect({ endpoints: [leader.endpoint], onConnectionChange, ...options }) };
}

test("a client reports an outage before its first connection, and each lasting change of the cause", () =>
  inVirtualTime(async (scene) => {
    const { cluster, leader, follower } = scene;
    onAll("kill")(scene);
    const { client, reports } = reportingClient(scene);
    const put = client.put("k", "v", { timeoutMs: 100_000 });
    await until(() => reports.length === 1);
    cluster.start(leader.id);
    await until(() => reports.length === 2);
    cluster.start(follower.id);
    await put;
    client.close();
    expect(reports).toEqual(["UNREACHABLE", "NO_LEADER", null]);
  }));

test("a client reports that the cluster rejects it after an outage, and reports nothing once it is closed", () =>
  inVirtualTime({ nodes: 1 }, async (scene) => {
    const { cluster, leader, world } = scene;
    await enableUsers(leader);
    const own = cluster.handlersOf(1);
    await cluster.setHandlers(1, null);
    const denied = reportingClient(scene, { credentials: { user: "root", password: "wrong" } });
    const closed = reportingClient(scene);
    const errors = [denied, closed].map(({ client }) => rejection(client.waitFor({ key: "k" })));
    await world.sleep(4000);
    closed.client.close();
    await cluster.setHandlers(1, own);
    expect((await Promise.all(errors)).map(({ code }) => code)).toEqual(["UNAUTHORIZED", "STOPPING"]);
    expect([denied.reports, closed.reports]).toEqual([["UNREACHABLE", "UNAUTHORIZED"], ["UNREACHABLE"]]);
  }));

const limit = { timeoutMs: 2000 };
const calls: ((client: Client) => Promise<unknown>)[] = [
  (client) => client.put("k", "v"),
  (client) => client.watch({}).next(),
  (client) => client.put("after/watch", "v"),
  (client) => client.mirror({}).next(),
  (client) => client.waitFor({ key: "k" }, { timeoutMs: 1500 }),
  (client) => client.lock("l", limit),
  (client) => client.register("k", "v"),
  (client) => client.update("k", () => "first"),
  (client) => client.update("k", () => "queued"),
];

const causes: Record<string, [RegExp, ConnectOptions, Fault]> = {
  "a refused port": [/refused/, {}, onAll("kill")],
  "a missing leader": [/knows no leader/, {}, ({ cluster }) => cluster.loseLeader(...cluster.ids)],
  "a wrong password": [
    /UNAUTHORIZED/,
    { credentials: { user: "root", password: "x" } },
    ({ leader }) => enableUsers(leader),
  ],
  "a missing permission": [
    /FORBIDDEN/,
    { credentials: { user: "nobody", password: "nnn" } },
    ({ leader }) => enableUsers(leader),
  ],
  "a missing space": [/NO_SPACE/, { space: "missing" }, () => undefined],
};

for (const [name, [cause, options, fault]] of Object.entries(causes)) {
  test(`every call names ${name} as its cause`, () =>
    inVirtualTime(async (scene) => {
      await fault(scene);
      using client = reportingClient(scene, { ...options, ...limit }).client;
      const texts = calls.map(async (call) => `${call}: ${JSON.stringify(await rejection(call(client)))}`);
      expect((await Promise.all(texts)).filter((text) => !cause.test(text))).toEqual([]);
    }));
}

test("a wait that times out and a lock that is lost name an outage that began after the call", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, cluster, world }) => {
    const { lost } = await client.lock("l", { ttlMs: 2000 });
    const waits = [client.waitFor({ key: "k" }, limit), client.lock("l", limit)].map(rejection);
    await world.sleep(100);
    cluster.kill(1);
    const errors = [...(await Promise.all(waits)), lost.reason];
    expect(errors.map(({ code, attempts }) => `${code} ${attempts[0]?.cause}`)).toEqual([
      "WAIT_TIMEOUT connection_refused",
      "WAIT_TIMEOUT connection_refused",
      "LOCK_LOST connection_refused",
    ]);
  }));
