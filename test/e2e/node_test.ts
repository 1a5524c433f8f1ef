/** `proa node` with one process on one directory: startup, shutdown and invalid invocations. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { type Finished, run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { withHosts } from "./host.ts";

test("a single node serves requests, stop shuts it down gracefully, and a second stop finds no node", async () => {
  await inTempDirectory(async (directory) => {
    const node = await startNode(directory);
    expect(node.log()).toMatch(/info {2}node 1 serving http:\/\/127\.0\.0\.1:\d+ \(peer 127\.0\.0\.1:\d+, data .*\)/);
    expect((await proa(["kv", "put", "a", "1", "-e", node.endpoint])).status).toBe(0);
    const file = JSON.parse(readFileSync(join(node.data, "node.json"), "utf8")) as unknown;
    expect(file).toMatchObject({ pid: node.pid, id: 1, service: node.endpoint });
    const status = await proa(["node", "status", "--data", node.data, "--json"]);
    expect(JSON.parse(status.stdout)).toMatchObject({ node_id: 1, pid: node.pid, role: "leader", cluster: "proa" });
    expect((await proa(["node", "status", "-e", node.endpoint])).stdout).toMatch(/^role +leader$/m);

    const stopped = await proa(["node", "stop", "--data", node.data]);
    expect(stopped).toEqual({ status: 0, stdout: `stopped node 1 (pid ${node.pid})\n`, stderr: "" });
    expect(await node.ended).toBe(143);
    expect(existsSync(join(node.data, "node.json"))).toBe(false);
    expect((await proa(["node", "stop", "--data", node.data])).status).toBe(5);
    expect((await proa(["node", "status", "--data", node.data])).status).toBe(5);
    expect((await proa(["node", "status", "-e", node.endpoint])).status).toBe(3);

    const again = await startNode(directory, { servers: node.servers });
    expect((await proa(["kv", "get", "a", "-e", again.endpoint])).stdout).toBe("1");
    expect((await proa(["node", "stop", "--data", again.data, "--force", "--json"])).status).toBe(0);
    expect(await again.ended).toBe(null);
    expect((await proa(["node", "stop", "--data", again.data])).status).toBe(5); // what node.json says is not true any more
  });
});

for (const [signal, status] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const) {
  test(`a node exits with ${status} on ${signal}`, async () => {
    await inTempDirectory(async (directory) => {
      const node = await startNode(directory);
      process.kill(node.pid, signal);
      expect(await node.ended).toBe(status);
    });
  });
}

test(
  "a node without a certificate warns of the TLS settings that have no effect",
  withHosts(async (host) => {
    for (const flags of ["", "--client-certs required", "--tls required"]) {
      await host.start(`proa node start --id 1 --data data --servers 1,${host.at} ${flags}`);
      await host.kill();
      expect([flags, host.log.includes("have no effect without a certificate")]).toEqual([flags, flags !== ""]);
    }
  }),
);

const noStrace = missing(["strace"]);

test.skipIf(noStrace !== null)(
  `a signal that arrives before a node re-executes itself ends the node${leftOut(noStrace)}`,
  withHosts(async (host) => {
    const start = `proa node start --id 1 --data $PWD/data --servers 1,${host.at}`;
    await host.start(start);
    await host.kill();
    // The node reads its identity directly before the execve. A node that lost the signal would end with 0, at the end of stdin.
    for (const [signal, exit] of Object.entries({ SIGINT: "130", SIGTERM: "143" })) {
      const strace = `strace -f -o /dev/null -P $PWD/data/identity.json -e inject=openat:signal=${signal}:when=1`;
      expect(await host.ok(`${strace} ${start} --exit-with-parent; echo $?`)).toBe(exit);
    }
  }),
);

test("a paused node (SIGSTOP) can be stopped gracefully or by force", async () => {
  await inTempDirectory(async (directory) => {
    for (const [flags, exit] of [
      [[], 143],
      [["--force"], null],
    ] as const) {
      const node = await startNode(directory);
      process.kill(node.pid, "SIGSTOP");
      expect((await proa(["node", "stop", "--data", node.data, ...flags])).status).toBe(0);
      expect(await node.ended).toBe(exit);
    }
  });
});

test("a node exits when its stdin closes only with --exit-with-parent", async () => {
  await inTempDirectory(async (directory) => {
    const tied = await startNode(join(directory, "tied"), { more: ["--exit-with-parent"] });
    const free = await startNode(join(directory, "free"));
    tied.closeInput();
    free.closeInput();
    expect(await tied.ended).toBe(0);
    expect((await proa(["kv", "put", "a", "1", "-e", free.endpoint])).status).toBe(0);
    expect((await proa(["node", "stop", "--data", free.data])).status).toBe(0);
  });
});

test("a node restarts from its directory alone, and may change its addresses but not its members", async () => {
  await inTempDirectory(async (directory) => {
    const node = await startNode(directory, { more: ["--cluster", "sea"] });
    expect((await proa(["kv", "put", "a", "1", "-e", node.endpoint])).status).toBe(0);
    await proa(["node", "stop", "--data", node.data]);
    const again = await startNode(directory, { servers: node.servers, named: [] });
    expect((await proa(["kv", "get", "a", "-e", node.endpoint])).stdout).toBe("1");
    await proa(["node", "stop", "--data", again.data]);
    const [one, two] = await servers(2);
    const others = await proa([
      "node",
      "start",
      "--id",
      "1",
      "--servers",
      `1,${one};2,${two}`,
      "--data",
      node.data,
      "--cluster",
      "sea",
    ]);
    expect(others.status).toBe(9);
    expect(others.stderr).toContain("the server list names nodes 1, 2, but");
    const moved = await startNode(directory, { servers: `1,${one}` });
    expect((await proa(["kv", "get", "a", "-e", moved.endpoint])).stdout).toBe("1");
    await proa(["node", "stop", "--data", moved.data]);
  });
});

test("an invalid invocation is rejected before anything is modified", async () => {
  await inTempDirectory(async (directory) => {
    const data = join(directory, "n1");
    const list = "1,127.0.0.1:4001;2,127.0.0.1:4002";
    const wrong: readonly (readonly [args: readonly string[], says: string])[] = [
      [["--id", "1", "--servers", list], "--data"],
      [["--servers", list, "--data", data], "--id"],
      [["--id", "1", "--data", data], "--servers"],
      [["--id", "3", "--servers", list, "--data", data], "names 1, 2"],
      [["--id", "0", "--servers", list, "--data", data], "--id"],
      [["--id", "1", "--servers", "1,127.0.0.1", "--data", data], 'element 1 ("1,127.0.0.1")'],
      [["--id", "1", "--servers", list, "--data", data, "--heartbeat", "1s"], "three heartbeats"],
      [["--id", "1", "--servers", list, "--data", data, "--cluster", "a b"], "cluster name"],
      [["--id", "1", "--servers", list, "--data", data, "--log-level", "loud"], "expected one of"],
    ];
    for (const [args, says] of wrong) {
      const { status, stderr } = await proa(["node", "start", ...args]);
      expect([args, status, stderr.includes(says) ? says : stderr]).toEqual([args, 2, says]);
    }
    expect(existsSync(data)).toBe(false);
  });
});

interface RunningNode {
  readonly pid: number;
  readonly endpoint: string;
  readonly servers: string;
  readonly data: string;
  /** Resolves with its exit status; null after a signal. */
  readonly ended: Promise<number | null>;
  readonly log: () => string;
  readonly closeInput: () => void;
}

/** A node alone in `directory`, once it is ready. */
async function startNode(
  directory: string,
  options: { readonly servers?: string; readonly named?: readonly string[]; readonly more?: readonly string[] } = {},
): Promise<RunningNode> {
  const list = options.servers ?? `1,${(await servers(1))[0]}`;
  const data = join(directory, "n1");
  const { named = ["--id", "1", "--servers", list], more = [] } = options;
  const args = ["node", "start", ...named, "--data", data, ...more];
  const child = spawn(proaBinary(), args, { stdio: ["pipe", "ignore", "pipe"] });
  const ended = new Promise<number | null>((resolve) => child.once("close", resolve));
  let log = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (log += text));
  const endpoint = list.split(",")[2] ?? "";
  await until("the node is ready", async () => (await proa(["wait", "ready", "-e", endpoint])).status === 0);
  return {
    pid: child.pid ?? 0,
    endpoint,
    servers: list,
    data,
    ended,
    log: () => log,
    closeInput: () => child.stdin.end(),
  };
}

/** What follows the id in `count` elements of a server list, on ports that are free. */
async function servers(count: number): Promise<readonly string[]> {
  const ports = await freePorts(2 * count);
  return Array.from({ length: count }, (_, at) => `127.0.0.1:${ports[2 * at]},127.0.0.1:${ports[2 * at + 1]}`);
}

function proa(args: readonly string[]): Promise<Finished> {
  return run(proaBinary(), args);
}
