/** Graceful stops of nodes on Windows, where SIGTERM would kill them. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";
import { waitMs, type WindowsMachine, withWindows } from "./windows_machine.ts";

function testOnWindows(title: string, body: (machine: WindowsMachine) => Promise<void>): void {
  test(title, () => withWindows(body), 1_200_000);
}

testOnWindows("a leader hands over at node stop and demo restart, and then starts again", async (machine) => {
  const { proa } = machine;
  const demo = `${machine.profile}/.local/state/proa/demo`;
  const logOf = (id: string): string => machine.read(`${demo}/n${id}.log`);
  /** Makes the node the leader, and returns what it logs from the stop on. */
  const stopLeader = async (id: string, stop: string): Promise<string> => {
    await proa.proa(`leader transfer --to ${id}`);
    const before = logOf(id).length;
    await proa.proa(stop);
    return logOf(id).slice(before);
  };
  await proa.proa("demo up");
  try {
    expect(await stopLeader("1", `node stop --data ${demo}/n1`)).toMatch(/node 1 stops\n[^]* role=follower /);
    await proa.proa("demo up");
    expect(await stopLeader("1", "demo restart 1")).toMatch(/node 1 stops\n[^]* role=follower /);
    expect(logOf("1").match(/node 1 stops/g)).toHaveLength(2);
  } finally {
    await proa.run("demo down");
  }
  expect(logOf("2")).toContain("node 2 stops");
});

testOnWindows("a node without a quorum stops gracefully, and exits with 143", async (machine) => {
  const { proa } = machine;
  const [peer, client, absentPeer, absentClient] = await freePorts(4);
  const servers = `1,127.0.0.1:${peer},127.0.0.1:${client};2,127.0.0.1:${absentPeer},127.0.0.1:${absentClient}`;
  const ended = proa.run(`node start --id 1 --data alone --servers ${servers}`);
  await until("the node serves", () => machine.read("alone/node.json") !== "", waitMs);
  await proa.proa("node stop --data alone");
  const { status, stderr } = await ended;
  expect(stderr).toContain("node 1 stops");
  expect(status).toBe(143);
});

// The demo and `node start --detach` stop such a node. `node stop` finds only a node that has opened its ports.
testOnWindows("a node that is still starting accepts the request", async (machine) => {
  const { proa } = machine;
  const [silent, peer, client] = await freePorts(3);
  let isAsked = false;
  using _cluster = Bun.listen({ hostname: "127.0.0.1", port: silent, socket: { data: () => void (isAsked = true) } });
  const address = `127.0.0.1:${peer},127.0.0.1:${client}`;
  const ended = proa.run(
    `node start --id 2 --data joining --join 127.0.0.1:${silent} --advertise ${address} --timeout 10m`,
  );
  await until("the node waits for its cluster", () => isAsked, waitMs);
  const source = (path: string): string => JSON.stringify(join(import.meta.dir, "../../src", path));
  const script = `
    import ${source("runtime/bun.ts")};
    import { stopNode } from ${source("host/node_process.ts")};
    console.log(await stopNode({ pid: ${await machine.startedProcess("proa.exe", [])} }, performance.now() + ${waitMs}));`;
  expect(await machine.script(script)).toStartWith("true");
  expect((await ended).status).toBe(143);
});

testOnWindows("node stop kills a process that accepts no request", async (machine) => {
  const { proa } = machine;
  const [peer, client] = await freePorts(2);
  await proa.startNode(`--id 1 --servers 1,127.0.0.1:${peer},127.0.0.1:${client} --data old`);
  const ping = machine.run(["ping", "-n", "600", "127.0.0.1"]);
  const pid = Number(await machine.startedProcess("ping.exe", []));
  const record = machine.read("old/node.json");
  writeFileSync(machine.onC("old/node.json"), JSON.stringify({ ...JSON.parse(record), pid, started_at: new Date() }));
  await proa.proa("node stop --data old");
  expect((await ping).status).toBe(1);
});
