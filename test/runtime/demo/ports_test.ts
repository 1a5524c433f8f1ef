/** Port blocks, next to real listeners. Other programs may hold ports here, too: the tests only rely on their own. */
import { expect, test } from "bun:test";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import {
  firstBusyPort,
  firstReplicatePort,
  freePorts,
  planPorts,
  portIsFree,
  type PortPlan,
} from "../../../src/demo/ports.ts";

/** So many blocks are left to the demos of other tests, which come and go meanwhile. */
const skipped = 47;

test("a port plan is a block of consecutive free ports on loopback", async () => {
  const { servers } = await planPorts(3, skipped);
  const first = servers[0]?.replicate.port ?? 0;
  expect((first - firstReplicatePort) % 10).toBe(0);
  expect(servers.map(({ id, replicate, service }) => [id, replicate.port, service.port])).toEqual([
    [1, first, first + 1000],
    [2, first + 1, first + 1001],
    [3, first + 2, first + 1002],
  ]);
  for (const port of portsOf({ servers })) expect(await portIsFree("127.0.0.1", port)).toBe(true);
});

test("a port that is bound only for UDP is not free", async () => {
  const [port = 0] = await freePorts("127.0.0.1", 1);
  const socket = createSocket("udp4");
  await binds(socket, port + 1);
  expect(await freePorts("127.0.0.1", 1)).not.toEqual([port + 1]);
  socket.close();
});

test("free ports come only from ranges that this process has claimed", async () => {
  const rangeOf = (port: number): number => port - (port % 32);
  const [port = 0] = await freePorts("127.0.0.1", 1);
  const [rival, neighbor] = [createSocket("udp4"), createSocket("udp4")];
  expect(await binds(rival, rangeOf(port))).toBe(false);
  await binds(neighbor, rangeOf(port) + 32);
  expect((await freePorts("127.0.0.1", 40)).map(rangeOf)).not.toContain(rangeOf(port) + 32);
  rival.close();
  neighbor.close();
});

test("free ports are chosen outside the ephemeral port range", async () => {
  const ports = [...(await freePorts("127.0.0.1", 10)), ...(await freePorts("127.0.0.1", 10))];
  expect(new Set(ports).size).toBe(20);
  for (const port of ports) {
    expect(port >= 1024 && port < 32_768).toBe(true); // Linux takes them from 32,768 on, others from 49,152 on
    expect(await portIsFree("127.0.0.1", port)).toBe(true);
  }
});

test("one busy port shifts the whole block and is reported", async () => {
  const before = await planPorts(2, skipped);
  const taken = before.servers[1]?.service.port ?? 0;
  await whileListening(taken, async () => {
    expect(await portIsFree("127.0.0.1", taken)).toBe(false);
    const after = await planPorts(2, skipped);
    expect(portsOf(after)).not.toContain(taken);
    expect(portsOf(after).filter((port) => portsOf(before).includes(port))).toEqual([]);
    expect(await firstBusyPort(before.servers)).toBe(taken);
    const smaller = await planPorts(1, skipped);
    expect(smaller.servers[0]?.replicate.port).toBe(before.servers[0]?.replicate.port ?? 0); // its block is still free
  });
  expect(await portIsFree("127.0.0.1", taken)).toBe(true);
});

/** False if another socket has the port. */
async function binds(socket: Socket, port: number): Promise<boolean> {
  socket.bind(port, "127.0.0.1");
  return once(socket, "listening").then(
    () => true,
    () => false,
  );
}

function portsOf({ servers }: Pick<PortPlan, "servers">): readonly number[] {
  return servers.flatMap(({ replicate, service }) => [replicate.port, service.port]);
}

async function whileListening(port: number, body: () => Promise<void>): Promise<void> {
  const server = createServer();
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  try {
    await body();
  } finally {
    server.close();
    await once(server, "close");
  }
}
