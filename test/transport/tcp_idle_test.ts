/** Idle TCP peers stay connected, and reconnects do not flood the log. */
import { expect, test } from "bun:test";
import type { Logger } from "../../src/lib/logger.ts";
import { ClusterKey } from "../../src/transport/mod.ts";
import { freePort } from "../helpers/free_port.ts";
import { heartbeat } from "./frames.ts";
import { listenRaw, pause, portOf, tcpNode, until } from "./tcp_world.ts";

function logInto(events: string[]): Logger {
  return {
    log(level, event) {
      if (level !== "debug") events.push(event);
    },
  };
}

for (const [name, secret] of [
  ["without a key", null],
  ["with a key", "a secret of more than thirty-two bytes"],
] as const) {
  test(`idle peers ${name} stay connected beyond the silence timeout`, async () => {
    const ports = { 1: await freePort(), 2: await freePort() };
    const events: string[] = [];
    const key = secret === null ? {} : { key: new ClusterKey(new TextEncoder().encode(secret)) };
    const shared = { limits: { silenceTimeoutMs: 40 }, logger: logInto(events), ...key };
    const one = tcpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, ...shared });
    const two = tcpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, ...shared });
    await two.listen();
    await one.listen();
    await until(() => one.connected(2) && two.connected(1));
    await pause(300);
    expect(events).toEqual(["peer connected", "peer connected"]);
    expect([one.counters.connectionsOpened, two.counters.connectionsOpened]).toEqual([1, 1]);
    one.close();
    two.close();
  });
}

test("peers complete the key handshake even if their turns exceed the silence timeout", async () => {
  const ports = { 1: await freePort(), 2: await freePort() };
  const key = new ClusterKey(new TextEncoder().encode("a secret of more than thirty-two bytes"));
  const shared = { limits: { silenceTimeoutMs: 40 }, key };
  const one = tcpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, ...shared });
  const two = tcpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, ...shared });
  await two.listen();
  await one.listen();
  await until(() => {
    const startedAt = performance.now();
    while (performance.now() - startedAt < 60); // nothing else runs meanwhile, as on a busy machine
    return one.connected(2) && two.connected(1);
  });
  expect([one.counters.connectionsRefused, two.counters.connectionsRefused]).toEqual([0, 0]);
  one.close();
  two.close();
});

test("a peer that closes idle connections is redialled silently, and its shutdown is logged", async () => {
  const events: string[] = [];
  let accepted = 0;
  const server = await listenRaw({
    port: 0,
    onSocket: (socket) => {
      accepted++;
      setTimeout(() => socket.destroy(), 20);
    },
  });
  const node = tcpNode({ self: 1, port: await freePort(), peers: { 2: portOf(server) }, logger: logInto(events) });
  await node.listen();
  await until(() => accepted === 5);
  expect(events).toEqual(["peer connected"]);
  server.close();
  await until(() => events.length === 2);
  expect(events).toEqual(["peer connected", "peer disconnected"]);
  node.close();
});

test("a node with the wrong key is rejected on every attempt and logged once on each side", async () => {
  const events: string[] = [];
  const ports = { 1: await freePort(), 2: await freePort() };
  const limits = { reconnectMinMs: 1, reconnectMaxMs: 1, drainTimeoutMs: 40 };
  const keyOf = (text: string): ClusterKey => new ClusterKey(new TextEncoder().encode(text.repeat(40)));
  const shared = { limits, logger: logInto(events) };
  const one = tcpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, key: keyOf("a"), ...shared });
  const two = tcpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, key: keyOf("b"), ...shared });
  await two.listen();
  await one.listen();
  await until(() => one.counters.framesForeign >= 20 && two.counters.framesForeign >= 20);
  expect(events.filter((event) => event !== "foreign connection")).toEqual(["peer refused", "peer refused"]);
  expect(events.length).toBeLessThanOrEqual(4);
  one.close();
  two.close();
});

test("a peer that disconnects on every message does not flood the log", async () => {
  const events: string[] = [];
  const ports = { 1: await freePort(), 2: await freePort() };
  const limits = { reconnectMinMs: 1, reconnectMaxMs: 1, drainTimeoutMs: 40 };
  const shared = { limits, logger: logInto(events) };
  const one = tcpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, clusterId: "0".repeat(32), ...shared });
  const two = tcpNode({ self: 2, port: ports[2], peers: {}, ...shared });
  await two.listen();
  await one.listen();
  await until(() => {
    if (one.connected(2)) one.send([heartbeat({ to: 2, round: 1 })]);
    return two.counters.framesForeign >= 20;
  });
  expect(events.toSorted()).toEqual(["foreign frame", "peer connected", "peer disconnected"]);
  one.close();
  two.close();
});
