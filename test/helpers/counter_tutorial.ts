/** Follows the tutorial of `proa/raft`: counters as processes that are killed, joined and managed with the CLI. */
import { expect } from "bun:test";
import { type ChildProcess, spawn } from "./child_process.ts";
import { once } from "node:events";
import { proaBinary } from "./binary.ts";
import { freePorts } from "./free_port.ts";
import { run } from "./run.ts";
import { until } from "./until.ts";

/** The replicas use `commands` in turn, so that one cluster can mix runtimes. */
export async function followCounterTutorial(commands: readonly (readonly string[])[], cwd: string): Promise<void> {
  const binary = proaBinary();
  const ports = await freePorts(12);
  const address = (id: number, kind: number): string => `127.0.0.1:${ports[4 * kind + id - 1]}`;
  const server = (id: number): string => `${id},${address(id, 1)},${address(id, 2)}`;
  const running = new Map<number, ChildProcess>();
  const call = async (id: number, method = "GET"): Promise<unknown> =>
    (await fetch(`http://${address(id, 0)}`, { method, keepalive: false })).json();
  const statusOf = async (id: number) => (await fetch(`http://${address(id, 2)}/v1/status`)).json();
  const start = (id: number): void => {
    const [program = "", ...args] = commands[id % commands.length] ?? [];
    const cluster = id === 4 ? [server(4), address(1, 2)] : [[1, 2, 3].map(server).join(";")];
    running.set(
      id,
      spawn(program, [...args, String(id), String(ports[id - 1]), ...cluster], {
        cwd,
        stdio: ["ignore", "ignore", "inherit"],
      }),
    );
  };
  const kill = async (id: number): Promise<void> => {
    const child = running.get(id);
    if (child?.kill("SIGKILL") === true) await once(child, "exit");
  };
  let value = 0;
  const add = async (id: number): Promise<void> =>
    expect(await call(id, "POST")).toMatchObject({ status: "applied", result: ++value });
  const isCurrent = (id: number): Promise<void> =>
    until(`replica ${id} reads ${value}`, async () => (await call(id).catch(() => null)) === value);
  const proa = async (...args: string[]): Promise<string> => {
    const { status, stdout, stderr } = await run(binary, [...args, "-e", address(2, 2), "--timeout", "30s"]);
    expect([status, stderr]).toEqual([0, ""]);
    return stdout;
  };
  try {
    for (const id of [1, 2, 3]) start(id);
    for (const id of [1, 2, 3]) await isCurrent(id);
    while (value < 160) await add(1 + (value % 3));
    const leader = await until(async () => (await statusOf(1)).leader);
    await kill(leader);
    await add(1 + (leader % 3));
    await Promise.all([1, 2, 3].map(kill));
    for (const id of [1, 2, 3]) start(id);
    for (const id of [1, 2, 3]) await isCurrent(id);
    // The new replica therefore needs a snapshot.
    for (const id of [1, 2, 3]) expect((await statusOf(id)).first_index).toBeGreaterThan(1);
    start(4);
    expect(await proa("cluster", "add", "4", address(4, 1), address(4, 2))).toContain("1,2,3,4");
    await isCurrent(4);
    await proa("leader", "transfer", "--to", "4");
    await add(1);
    expect(await proa("cluster", "status")).toMatch(/^4 .*leader/m);
    expect(await (await fetch(`http://${address(4, 2)}/metrics`)).text()).toContain(
      'proa_is_leader{space="default"} 1',
    );
  } finally {
    await Promise.all([...running.keys()].map(kill));
  }
}
