import { describe, expect, test } from "bun:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { ProaError } from "../../../src/lib/errors.ts";
import { appendOf, clusterId } from "../../wire/sample_messages.ts";
import { freePort } from "../../helpers/free_port.ts";
import { openUdp } from "../../helpers/runtime.ts";
import { collect, transportConformance } from "../../transport/conformance.ts";
import { heartbeat, roundOf } from "../../transport/frames.ts";
import { until } from "../../transport/tcp_world.ts";
import { datagramOf, host, throwAt, udpNode } from "../../transport/udp_world.ts";

/** The suite expects every message, so none may expire while a busy machine pauses the test. */
const limits = { urgentTtlMs: 60_000, bulkTtlMs: 60_000, gapMs: 60_000, assemblyMs: 60_000, silenceMs: 60_000 };

for (const mtu of [16 * 1024, 1200]) {
  transportConformance(`UDP, datagrams of ${mtu} bytes`, async ({ clusterIdOf1 }) => {
    const ports = { 1: await freePort(), 2: await freePort() };
    const transports = {
      1: udpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, clusterId: clusterIdOf1, mtu, limits }),
      2: udpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, mtu, limits }),
    };
    await transports[1].listen();
    await transports[2].listen();
    if (clusterIdOf1 === clusterId) await until(() => transports[1].connected(2) && transports[2].connected(1));
    return {
      transports,
      until,
      bytesOf: datagramOf,
      inject: (to, bytes) => void throwAt(ports[to], [bytes]),
      close: () => {
        transports[1].close();
        transports[2].close();
      },
    };
  });
}

describe("UDP", () => {
  test("a port in use fails with an error that names the port", async () => {
    const port = await freePort();
    const first = udpNode({ self: 1, port, peers: { 2: 1 } });
    await first.listen();
    const second = udpNode({ self: 1, port, peers: { 2: 1 } });
    const error = await second.listen().then(
      () => null,
      (reason: unknown) => reason,
    );
    expect(error instanceof ProaError && error.code).toBe("PORT_BUSY");
    expect(error instanceof ProaError && error.message).toContain(`${host}:${port}`);
    expect(error instanceof ProaError && error.hint).toMatch(/ss -\w*u|netstat/); // ss lists UDP sockets only with -u
    first.close();
  });

  test("the transport reconnects to a restarted peer", async () => {
    const ports = { 1: await freePort(), 2: await freePort() };
    const one = udpNode({ self: 1, port: ports[1], peers: { 2: ports[2] } });
    await one.listen();
    for (let life = 1; life <= 3; life++) {
      const two = udpNode({ self: 2, port: ports[2], peers: { 1: ports[1] } });
      const received = collect(two);
      await two.listen();
      await until(() => one.connected(2) && two.connected(1));
      one.send([heartbeat({ to: 2, round: life })]);
      await until(() => received.length > 0);
      expect(received.map(roundOf)).toEqual([life]);
      two.close();
      await until(() => !one.connected(2));
    }
    one.close();
  });

  test("datagrams to a closed port or from unknown senders do not disrupt delivery", async () => {
    const ports = { 1: await freePort(), 2: await freePort(), 3: await freePort() };
    const one = udpNode({ self: 1, port: ports[1], peers: { 2: ports[2], 3: ports[3] } });
    const two = udpNode({ self: 2, port: ports[2], peers: { 1: ports[1] } });
    await one.listen();
    await two.listen();
    const received = collect(two);
    await until(() => one.connected(2));
    await throwAt(ports[2], [new Uint8Array(0), new Uint8Array(60_000), datagramOf(heartbeat({ to: 2, round: 9 }))]);
    await until(() => two.counters.framesCorrupt + two.counters.framesForeign + two.counters.datagramsStale === 3);
    one.send([heartbeat({ to: 3, round: 1 }), heartbeat({ to: 2, round: 2 })]);
    await until(() => received.length > 0);
    expect(received.map(roundOf)).toEqual([2]);
    one.close();
    two.close();
  });

  test("a batch sent to several addresses reaches the listening peer despite closed ports", async () => {
    const arrived = new Set<number>();
    const target = await openUdp({ hostname: host, port: 0, receive: (datagram) => arrived.add(datagram[0] ?? 0) });
    const nobody = { address: host, port: await freePort() };
    const source = await openUdp({ hostname: host, port: 0, receive: () => undefined });
    for (let number = 0; number < 20; number++) {
      const datagram = Uint8Array.of(number);
      source.send([
        { datagram, to: nobody },
        { datagram, to: { address: host, port: target.port } },
        { datagram, to: nobody },
      ]);
    }
    await until(() => arrived.size === 20);
    source.close();
    target.close();
  });

  test("a datagram rejected by the OS does not block others, and is reported if oversized", async () => {
    const arrived: number[] = [];
    const target = await openUdp({ hostname: host, port: 0, receive: (datagram) => arrived.push(datagram.length) });
    const tooLarge: number[] = [];
    const onTooLarge = ({ datagram }: { readonly datagram: Uint8Array }): void => void tooLarge.push(datagram.length);
    const source = await openUdp({ hostname: host, port: 0, receive: () => undefined, onTooLarge });
    const to = { address: host, port: target.port };
    const elsewhere = { address: "::1", port: target.port }; // an IPv4 socket cannot reach it
    const packets = [1, 65_508, 2, 70_000, 65_508, 3].map((length) => ({ datagram: new Uint8Array(length), to }));
    source.send([{ datagram: new Uint8Array(9), to: elsewhere }, ...packets]);
    await until(() => arrived.length === 3 && tooLarge.length === 3);
    expect(arrived.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
    expect(tooLarge.toSorted((a, b) => a - b)).toEqual([65_508, 65_508, 70_000]);
    source.close();
    target.close();
  });

  test("a node reduces its datagram size when the OS rejects its datagrams", async () => {
    const ports = { 1: await freePort(), 2: await freePort() };
    const one = udpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, mtu: 70_000 });
    const two = udpNode({ self: 2, port: ports[2], peers: { 1: ports[1] } });
    await one.listen();
    await two.listen();
    const received = collect(two);
    await until(() => one.connected(2));
    const large = appendOf({ group: 0, from: 1, to: 2 }, 500_000);
    one.send([large, heartbeat({ to: 2, round: 1 })]);
    await until(() => {
      if (one.connected(2) && one.counters.connectionsOpened === 2 && one.counters.messagesSent < 3) one.send([large]);
      return received.some(({ kind }) => kind === "AppendEntries");
    });
    one.close();
    two.close();
  });

  test("a node acknowledges peers even while busy sending", async () => {
    const ports = { 1: await freePort(), 2: await freePort(), 3: await freePort() };
    const limits = { resendMinMs: 20_000, resendMaxMs: 20_000, ackDelayMs: 5 };
    const one = udpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, limits });
    const two = udpNode({ self: 2, port: ports[2], peers: { 1: ports[1], 3: ports[3] }, limits });
    const three = udpNode({ self: 3, port: ports[3], peers: { 2: ports[2] }, limits });
    for (const node of [one, two, three]) await node.listen();
    await until(() => one.connected(2) && two.connected(1) && two.connected(3) && three.connected(2));
    const received = collect(two);
    const before = two.counters.datagramsSent;
    one.send([heartbeat({ from: 1, to: 2, round: 1 })]);
    await until(() => received.length === 1);
    const rounds = 3;
    for (let round = 1; round <= rounds; round++) {
      const late = performance.now() + 30;
      while (performance.now() < late); // as a turn does in which there is much to do
      two.send([heartbeat({ from: 2, to: 3, round })]);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(two.counters.datagramsSent - before).toBeGreaterThan(rounds);
    for (const node of [one, two, three]) node.close();
  });

  test("a connected peer is reached at its new address without a disconnection", async () => {
    const ports = { 1: await freePort(), 2: await freePort() };
    const one = udpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, limits });
    const two = udpNode({ self: 2, port: ports[2], peers: { 1: ports[1] }, limits });
    const received = collect(two);
    let forwarded = 0;
    const newAddress = await openUdp({
      hostname: host,
      port: 0,
      receive: (datagram) => {
        forwarded++;
        newAddress.send([{ datagram, to: { address: host, port: ports[2] } }]);
      },
    });
    await one.listen();
    await two.listen();
    await until(() => one.connected(2) && two.connected(1));
    one.setPeers([{ id: 2, host, port: newAddress.port }]);
    one.send([heartbeat({ to: 2, round: 1 })]);
    await until(() => received.length === 1 && forwarded > 0);
    for (const each of [one, two, newAddress]) each.close();
  });

  test("a removed peer stays reachable for a grace period and is then ignored", async () => {
    const ports = { 1: await freePort(), 2: await freePort() };
    const one = udpNode({ self: 1, port: ports[1], peers: { 2: ports[2] }, limits: { removalGraceMs: 200 } });
    const two = udpNode({ self: 2, port: ports[2], peers: { 1: ports[1] } });
    const received = collect(two);
    await one.listen();
    await two.listen();
    await until(() => one.connected(2) && two.connected(1));
    one.setPeers([]);
    one.send([heartbeat({ to: 2, round: 1 })]);
    await until(() => received.length === 1 && !one.connected(2) && !two.connected(1));
    const { datagramsSent, framesForeign } = one.counters;
    await until(() => one.counters.framesForeign > framesForeign + 2); // it calls: nobody answers
    expect(one.counters.datagramsSent).toBe(datagramsSent);
    one.setPeers([{ id: 2, host, port: ports[2] }]);
    await until(() => one.connected(2) && two.connected(1));
    one.close();
    two.close();
  });
});

test("a port can be opened again as soon as its socket is closed", async () => {
  let port = 0;
  const opened: number[] = [];
  for (let round = 0; round < 20; round++) {
    const socket = await openUdp({ hostname: "127.0.0.1", port, receive: () => undefined });
    await nextTurn(); // the socket begins to receive
    opened.push((port = socket.port));
    socket.close();
  }
  expect(new Set(opened).size).toBe(1);
});
