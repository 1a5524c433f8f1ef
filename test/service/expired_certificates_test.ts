/** A certificate that expires while its connections are open, in virtual time. The ports with real TLS have their own test. */
import { expect, test } from "bun:test";
import { RpcConnection } from "../../src/client/rpc/connection.ts";
import type { ClientMaterial } from "../../src/net/tls/credentials.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { namesMember } from "../../src/service/access/node_certificates.ts";
import { keyBytes, writeGet } from "../../src/wire/mod.ts";
import { inVirtualTime, type Scene, type VirtualNode } from "../cluster/virtual_cluster.ts";
import { virtualTls } from "../cluster/virtual_tls.ts";
import { until } from "../helpers/until.ts";
import { encoded } from "./policy_cluster.ts";
import { ask, rpcRequest } from "./rpc_calls.ts";
import { basic, enableUsers } from "./users.ts";

const yearMs = 365 * 86_400_000;

/** Collects a response as it arrives. */
function open({ endpoint }: VirtualNode, path: string, tls: ClientMaterial, headers = {}) {
  const stream = { text: "", hasEnded: false };
  const read = async (): Promise<void> => {
    const request = { method: "GET", headers, tls, signal: new AbortController().signal };
    const response = await systemPlatform.fetch(`http://${endpoint}${path}`, request);
    for await (const chunk of response.body ?? [new Uint8Array(await response.arrayBuffer())])
      stream.text += new TextDecoder().decode(chunk);
  };
  const end = (): void => void (stream.hasEnded = true);
  read().then(end, end);
  return stream;
}

function rpcTo({ endpoint }: VirtualNode, material: ClientMaterial, headers = {}) {
  const security = { materialFor: () => material, explain: () => Promise.resolve(null) };
  const options = { endpoint, timers: systemPlatform.clock, connectTimeoutMs: 1000, security };
  const connection = new RpcConnection({ ...options, headers: () => headers });
  const body = encoded((writer) => writeGet(writer, keyBytes("k")));
  return { connection, read: () => ask(connection, rpcRequest("read", body)) };
}

/** A space that only `other` hosts, so that `follower` forwards its requests. */
async function remoteSpace({ client, other }: Scene) {
  await client.admin.createSpace({ name: "team", voters: [other.id] });
  return (value: string) =>
    fetch(`${other.url}/v1/spaces/team/kv/k`, { method: "PUT", body: value, headers: basic("root") });
}

test.each(["without users", "beside a password"])("streams end with their certificate %s", (setup) =>
  inVirtualTime(async (scene) => {
    const { world, leader, follower, other } = scene;
    const put = await remoteSpace(scene);
    if (setup !== "without users") await enableUsers(leader, follower, other);
    const material = await (await virtualTls(scene)).issue("ada", 3000);
    const expiry = world.sleep(3001);
    const watches = [other, follower].map((node) =>
      open(node, "/v1/spaces/team/watch?key=k&from=1", material, basic("root")),
    );
    const events = open(follower, "/v1/events?follow=true", material, basic("root"));
    await put("before");
    await until(() => watches.every(({ text }) => text.includes("before")));
    expect(events.hasEnded).toBe(false);
    await expiry;
    const streams = [...watches, events];
    await put("after");
    await until(() => streams.every(({ hasEnded }) => hasEnded));
    expect(streams.filter(({ text }) => text.includes("after"))).toEqual([]);
    expect(watches[0].text).toContain("the certificate of ada expired");
  }),
);

test("a jump of the wall clock ends a certificate that had years left", () =>
  inVirtualTime(async (scene) => {
    const { follower, world } = scene;
    const material = await (await virtualTls(scene)).issue("ada", 30 * yearMs);
    const { connection, read } = rpcTo(follower, material);
    expect((await read()).kind).toBe("done");
    await world.sleep(3000);
    expect(connection.isOpen).toBe(true);
    follower.wallOffsetMs = 31 * yearMs;
    await until(() => !connection.isOpen);
  }));

test("a client cannot keep its connection by claiming to be a node", () =>
  inVirtualTime(async (scene) => {
    const tls = await virtualTls(scene);
    for (const hosts of [[], ["app.example"]]) {
      const material = await tls.issue("ada", 1000, hosts);
      const { connection, read } = rpcTo(scene.follower, material, { "x-proa-peer": "yes", "x-proa-hops": "0" });
      expect((await read()).kind).toBe("done");
      await scene.world.sleep(1000);
      expect(await read()).toMatchObject({ error: { message: expect.stringContaining("of ada expired") } });
      await until(() => !connection.isOpen);
    }
  }));

test.each([
  ["DNS:a.db.example", true],
  ["DNS:*.db.example", true],
  ["IP:fd00::1", true],
  ["DNS:b.db.example", false],
  ["DNS:*.example", false],
])("a certificate for %s names a member: %p", (name, expected) => {
  const certificate = { isServer: true, commonName: "a.db.example", organizations: [], alternativeNames: [name] };
  expect(namesMember(certificate, [{ id: 1, replicate: "a.db.example:4001", service: "[fd00::1]:5001" }])).toBe(
    expected,
  );
});

test("a lock is lost with its certificate", () =>
  inVirtualTime(async (scene) => {
    const tls = await virtualTls(scene);
    const material = await tls.issue("ada", 3000);
    using holder = tls.connect(() => material);
    const lock = await holder.lock("job", { ttlMs: 3000 });
    const next = await scene.client.lock("job");
    expect(lock.lost.aborted).toBe(true);
    await next.release();
  }));

test.each(["without users", "with users"])("a node forwards across the expiry of its old certificate %s", (setup) =>
  inVirtualTime(async (scene) => {
    const { world, leader, follower, other } = scene;
    await remoteSpace(scene);
    if (setup === "with users") await enableUsers(leader, follower, other);
    const tls = await virtualTls(scene);
    const host = `n${follower.id}`;
    let own = await tls.issue(host, 2000, [host]);
    tls.processOf(follower).material = () => own;
    for (const { client } of tls.processOf(follower).connections) client.destroy();
    const watch = open(follower, "/v1/spaces/team/watch?key=k&from=1", await tls.issue("ada", yearMs), basic("root"));
    const put = (body: string) =>
      fetch(`${follower.url}/v1/spaces/team/kv/k`, { method: "PUT", body, headers: basic("root") });
    expect((await put("before")).status).toBe(200);
    await until(() => watch.text.includes("before"));
    own = await tls.issue(host, yearMs, [host]);
    for (const endsAt = world.wallTime() + 4000; world.wallTime() < endsAt; await world.sleep(50))
      expect((await put("during")).status).toBe(200);
    await put("after");
    await until(() => watch.text.includes("after") || watch.hasEnded);
    expect(watch.hasEnded).toBe(false);
  }),
);

test("a node replaces its forwarding connections without failing a request", () =>
  inVirtualTime({ writeMs: 100 }, async (scene) => {
    const { follower, leader } = scene;
    const tls = await virtualTls(scene);
    const put = async () => (await fetch(`${follower.url}/v1/kv/k`, { method: "PUT", body: "v" })).status;
    const { router } = follower.service.context;
    await put();
    const inFlight = put();
    await until(() => !router.isIdle);
    router.reconnect();
    expect([await put(), await inFlight]).toEqual([200, 200]);
    await until(
      () =>
        tls
          .processOf(follower)
          .connections.values()
          .filter(({ client }) => client.peer?.process === tls.processOf(leader))
          .toArray().length === 1,
    );
  }));
