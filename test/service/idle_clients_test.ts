/** What a client keeps open is refused when its memory is used up, and the node keeps serving other clients. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:http2";
import { IdleClient, idleKinds, openMany } from "../helpers/idle_clients.ts";
import { ByteWriter } from "../../src/lib/bytes/byte_writer.ts";
import { Holdings } from "../../src/lib/memory/mod.ts";
import { resetOutput } from "../../src/net/http/output_buffers.ts";
import { OpenPolls } from "../../src/protocols/rpc/open_polls.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";
import { VirtualClock } from "../helpers/virtual_clock.ts";
import { bytes } from "../protocols/etcd/etcd_cluster.ts";
import { keys, value, withSmallNode } from "./small_node.ts";
import { diagnose } from "../../src/client/http/diagnose.ts";
import { plainHttp } from "../../src/client/security.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

const limits = { memoryLimitBytes: 64 * 2 ** 20, sharedBytesMax: 2 ** 19, keptBytesMax: 2 ** 20 };
const noRoom = { ...limits, memoryLimitBytes: 1024, sharedBytesMax: 0 };
const namesTheLimit = /memory limit of \d+ .iB leaves no room/;
const grpcHeaders = { ":method": "POST", ":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc" };

function withLimits(body): Promise<void> {
  return withSmallNode(async (node) => {
    const { holdings } = node.service.context.memory;
    const ports = { service: node.service.port, etcd: Number(new URL(node.etcd.url).port) };
    holdings.setLimits(limits);
    await body({ ...node, holdings, newClient: () => new IdleClient(ports, null) });
  });
}

test("each kind of stream and watch is refused with the limit, leaves room for new clients, and returns its memory", () =>
  withLimits(async ({ holdings, newClient }) => {
    const bytesBefore = holdings.bytes;
    for (const kind of Object.keys(idleKinds).filter((name) => !/(http|grpc)-connections/.test(name))) {
      {
        using client = newClient();
        const { count, refusal } = await openMany(await idleKinds[kind](client), 1000);
        expect([kind, count > 20, refusal?.message]).toEqual([kind, true, expect.stringMatching(namesTheLimit)]);
        await client.request("service", "PUT /v1/kv/a");
        await (
          await idleKinds["grpc-connections"](client)
        )();
      }
      await until(`the memory of ${kind} is returned`, () => holdings.bytes === bytesBefore);
    }
  }));

test("streams whose clients have left without a reset keep at most half of the room", () =>
  withLimits(async ({ holdings, newClient }) => {
    using client = newClient();
    const openOne = await idleKinds["gateway-watches"](client);
    const sockets = []; // the memory of a connection depends on the runtime
    while (holdings.bytes < 0.75 * limits.sharedBytesMax) sockets.push(await openOne());
    for (const socket of sockets) socket.end();
    await until(() => holdings.bytes <= limits.sharedBytesMax / 2);
    expect(holdings.bytes).toBeGreaterThan(limits.sharedBytesMax / 4);
  }));

test("a flood of connections closes only its own idle connections", () =>
  withLimits(async ({ holdings, newClient, service, etcd }) => {
    service.connectionLimit.idleMsMin = 0;
    const earlier = connect(etcd.url);
    await once(earlier, "remoteSettings");
    using client = newClient();
    for (let count = 0; count < 300; count++) await client.request("service", "GET /livez");
    expect(holdings.bytes).toBeLessThanOrEqual(limits.sharedBytesMax + 2 ** 20);
    expect((await once(earlier.request({ ":path": "/version" }), "response"))[0][":status"]).toBe(200);
    earlier.destroy();
  }));

test("without any room, connections, locks and new watches are refused with the limit", () =>
  withLimits(async ({ holdings, newClient, etcd, client }) => {
    holdings.setLimits(noRoom);
    using idle = newClient();
    const errors = await Promise.all(
      [
        idle.request("service", "GET /livez"),
        etcd.invoke("Lock/Lock", { name: bytes("lock") }),
        etcd.invoke("Election/Campaign", { name: bytes("election") }),
        client.watch({ prefix: "k" }).next(),
      ].map((call) => rejection(call)),
    );
    for (const { message } of errors) expect(message).toMatch(namesTheLimit);
    const session = connect(etcd.url).on("error", () => undefined);
    expect(String((await once(session, "goaway"))[2])).toMatch(namesTheLimit);
    await client.put("a", "1");
    await etcd.invoke("KV/Put", { key: bytes("a") });
  }));

test("the library names the limit when its WebSocket is refused", () =>
  withLimits(async ({ newClient, service }) => {
    using idle = newClient();
    await openMany(await idleKinds["rpc-connections"](idle), 1000);
    const sender = { platform: systemPlatform, clock: systemPlatform.clock, security: plainHttp };
    expect((await diagnose(`127.0.0.1:${service.port}`, sender, 30_000)).reason).toMatch(namesTheLimit);
  }));

test("incomplete calls and large request heads count", () =>
  withLimits(async ({ etcd, newClient }) => {
    const session = connect(etcd.url);
    const responses = Array.from({ length: 300 }, () => once(session.request(grpcHeaders), "response"));
    expect((await Promise.race(responses))[0]).toMatchObject({
      "grpc-status": "8",
      "grpc-message": expect.stringMatching(namesTheLimit),
    });
    await etcd.invoke("KV/Put", { key: bytes("a") });
    using client = newClient();
    const headers = `x-padding: ${"x".repeat(60_000)}\r\n`;
    const watch = () => client.request("service", "GET /v1/watch", { headers });
    for (let count = 0; count < 4; count++) await watch();
    expect((await rejection(watch())).message).toMatch(namesTheLimit);
    session.destroy();
  }));

test("when the data needs the room, the largest connection is closed and the others stay", () =>
  withLimits(async ({ holdings, newClient, service: { context } }) => {
    using client = newClient();
    await client.request("service", "GET /v1/watch");
    await openMany(await idleKinds["grpc-watches"](client), 150);
    await client.request("service", "GET /v1/watch");
    holdings.setLimits({ ...limits, keptBytesMax: 2 ** 18 });
    await until(() => context.watches.count === 2);
    expect(holdings.excessBytes).toBeLessThan(0);
  }));

test("a candidate waits behind candidates whose values exceed a response", () =>
  withSmallNode(async ({ client, etcd, service }) => {
    for (const key of keys.slice(0, 12)) await client.put(`election/${key}`, value);
    const elected = etcd.invoke("Election/Campaign", { name: bytes("election") });
    await Promise.race([elected, until(() => service.context.watches.count === 1)]);
    expect((await etcd.invoke("Election/Leader", { name: bytes("election") })).kv.value).toHaveLength(value.length);
    await client.deleteRange({ start: "election/k", end: "election/l" });
    expect((await elected).leader.name).toEqual(bytes("election"));
  }));

test("a waiting candidate counts with its value, and returns that memory when it is elected", () =>
  withLimits(async ({ client, etcd, holdings, service: { context } }) => {
    await client.put("election/first", "");
    await etcd.invoke("KV/Range", { key: bytes("a") });
    const bytesBefore = holdings.bytes;
    const elected = etcd.invoke("Election/Campaign", { name: bytes("election"), value: bytes(value) });
    await until(() => context.watches.count === 1);
    expect(holdings.bytes - bytesBefore).toBeGreaterThan(value.length);
    await client.delete("election/first");
    await elected;
    expect(holdings.bytes - bytesBefore).toBeLessThan(value.length);
  }));

test("a waiter holds no memory for work while it waits", () =>
  withSmallNode(async ({ client, etcd, service: { context } }) => {
    await Promise.all(Array.from({ length: 1000 }, (_, at) => client.put(`lock/k${at}`, "")));
    const locked = etcd.invoke("Lock/Lock", { name: bytes("lock") });
    await until(() => context.watches.count === 1 && context.memory.usedBytes === 0);
    await client.deleteRange({ start: "lock/k", end: "lock/l" });
    await locked;
  }));

test("a watch moves to a node with room, and a running watch outlasts a shortage on all nodes", () =>
  inVirtualTime(async ({ cluster, world, leader, client }) => {
    const fill = ({ service }) => {
      const { holdings } = service.context.memory;
      const held = [holdings.open("watches", { owner: "", connection: {} })];
      held[0].resize(holdings.limits.sharedBytesMax);
      for (const size of [2 ** 20, 1])
        for (let next; (next = holdings.tryHold("watches", { owner: `${held.length}`, connection: {} }, size));)
          held.push(next);
      return held;
    };
    const { revision } = await client.put("a", "1");
    fill(leader);
    const watch = client.watch({ key: "a" }, { from: revision });
    expect((await watch.next()).value.revision).toBe(revision);
    await world.sleep(15_000); // a watch that is not read returns its memory
    const held = cluster.nodes.filter((node) => node !== leader).flatMap(fill);
    await client.put("a", "2");
    const next = watch.next();
    expect(await Promise.race([next, world.sleep(15_000).then(() => "refused")])).toBe("refused");
    for (const holding of held) holding.resize(0);
    expect((await next).value.revision).toBe(revision + 1);
  }));

test("a running watch keeps its memory between two polls, and returns it after its last poll", () => {
  const [clock, holdings] = [new VirtualClock(), new Holdings()];
  const polls = new OpenPolls(holdings.open("watches", { owner: "", connection: {} }), clock);
  let poll = polls.add(10);
  holdings.setLimits(noRoom);
  for (let count = 0; count < 20; count++) {
    polls.delete(poll);
    clock.advance(1000);
    expect((poll = polls.add(10))).not.toBeNull();
  }
  expect(polls.add(10)).toBeNull();
  polls.delete(poll);
  for (let count = 0; count < 2; count++) clock.advanceToNextTimer();
  expect(holdings.bytes).toBe(0);
});

test("idle connections do not keep their largest output buffers, and lose no pending output", () => {
  const writers = Array.from({ length: 100 }, (_, at) => {
    const writer = new ByteWriter(128 * 1024);
    resetOutput(writer);
    writer.u8(at);
    return writer;
  });
  expect(writers.filter(({ capacity }) => capacity > 1)).toHaveLength(32);
  expect(writers.map((writer) => writer.peek()[0])).toEqual([...writers.keys()]);
});
