/** A TCP receiver acknowledges data periodically, so the sender detects a broken path that the OS does not report. */
import { expect, test } from "bun:test";
import { connect, type Socket } from "node:net";
import { ClusterKey } from "../../src/transport/mod.ts";
import { freePort } from "../helpers/free_port.ts";
import { frameOf, heartbeat } from "./frames.ts";
import { connectRaw, listenRaw, pause, portOf, tcpNode, until, withBarePeer, withNode2 } from "./tcp_world.ts";

test.each(["stops acknowledging", "never acknowledges"])("the sender reconnects if the peer %s data", async (peer) => {
  await withBarePeer({ limits: { drainTimeoutMs: 100 }, paused: false }, async (node, sockets) => {
    node.send([heartbeat({ to: 2, round: 0 })]);
    if (peer === "stops acknowledging") sockets[0]?.write(Uint8Array.of(0));
    for (let round = 1; sockets.length === 1; round++) {
      node.send([heartbeat({ to: 2, round })]);
      await pause(10);
    }
    await until(() => node.connected(2));
  });
});

test("the timeout of a slow connection grows with each attempt until the connection works", async () => {
  const limits = { drainTimeoutMs: 100 };
  await withBarePeer({ limits, paused: false }, async (node, sockets) => {
    let known = 0;
    let hasMoved = false;
    await until(() => {
      for (; known < sockets.length; known++) {
        const socket = sockets[known];
        socket?.write(Uint8Array.of(0));
        setTimeout(() => {
          hasMoved ||= socket === sockets.at(-1) && node.connected(2); // it was not given up in so long
        }, 2.5 * limits.drainTimeoutMs);
      }
      node.send([heartbeat({ to: 2, round: 1 })]);
      return hasMoved;
    });
    expect(sockets.length).toBeGreaterThan(1);
  });
});

test("the handshake with a high-latency peer may take longer than the connect timeout", async () => {
  const key = new ClusterKey(new Uint8Array(32));
  const limits = { connectTimeoutMs: 100 };
  const port = await freePort();
  const slowLink = await listenRaw({
    port: 0,
    paused: true,
    onSocket(socket) {
      const upstream = connect(port, "127.0.0.1").on("error", () => socket.destroy());
      setTimeout(() => socket.pipe(upstream).pipe(socket), 1.5 * limits.connectTimeoutMs);
    },
  });
  const two = tcpNode({ self: 2, port, peers: { 1: await freePort() }, key });
  const one = tcpNode({ self: 1, port: await freePort(), peers: { 2: portOf(slowLink) }, key, limits });
  try {
    await two.listen();
    await one.listen();
    await until(() => one.connected(2));
  } finally {
    for (const each of [one, two, slowLink]) each.close();
  }
});

test("received bytes are acknowledged to peers but not to unknown hosts", async () => {
  await withNode2({ drainTimeoutMs: 40 }, async (_, port) => {
    const stranger = await connectRaw(port);
    const peer = await connectRaw(port);
    const signs = { peer: 0, stranger: 0 };
    peer.socket.on("data", (chunk) => (signs.peer += chunk.length));
    stranger.socket.on("data", (chunk) => (signs.stranger += chunk.length));
    for (let round = 1; round <= 3; round++) {
      peer.socket.write(frameOf(heartbeat({ to: 2, round })));
      stranger.socket.write(frameOf(heartbeat({ to: 2, round })).subarray(0, 5 * round)); // never a whole frame
      await until(() => signs.peer === round);
    }
    expect(signs).toEqual({ peer: 3, stranger: 0 });
    for (const { socket } of [peer, stranger]) socket.destroy();
  });
});

test("a peer is reported as down when it refuses a connection, not when it only closes one", async () => {
  const sockets: Socket[] = [];
  const server = await listenRaw({ port: 0, paused: false, onSocket: (socket) => sockets.push(socket) });
  const node = tcpNode({ self: 1, port: await freePort(), peers: { 2: portOf(server) }, limits: {} });
  const down: number[] = [];
  node.onPeerDown = (peer) => down.push(peer);
  await node.listen();
  try {
    await until(() => node.connected(2) && sockets.length === 1);
    sockets[0]?.destroy();
    await until(() => node.connected(2) && sockets.length === 2);
    expect(down).toEqual([]);
    server.close();
    sockets[1]?.destroy();
    await until(() => down.length > 0);
    expect(down).toEqual([2]);
  } finally {
    node.close();
    for (const socket of sockets) socket.destroy();
    if (server.listening) server.close();
  }
});
