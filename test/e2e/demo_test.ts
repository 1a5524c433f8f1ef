/** `proa demo` as users and scripts run it: the compiled executable, with real processes and ports. */
import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { fileOfRunningCluster } from "../../cli/commands/demo/start.ts";
import { LocalCluster } from "../../src/demo/cluster.ts";
import { writeClusterFile } from "../../src/demo/cluster_file.ts";
import { portIsFree, reserveBlock } from "../../src/demo/ports.ts";
import { processIsRunning } from "../../src/host/processes.ts";
import { parseServers } from "../../src/api/server_list.ts";
import { lockDirectory } from "../../src/storage/mod.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn } from "../helpers/child_process.ts";
import { freePorts } from "../helpers/free_port.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { until } from "../helpers/until.ts";
import { Terminal, withDemo as withLocalDemo, type LocalDemo } from "./local_demo.ts";
import { missing } from "../helpers/tools.ts";
import { proa } from "../cli/in_process.ts";
import { run } from "../helpers/run.ts";

/** Only the commands that start nodes need the executable. */
const withDemo = (body: (demo: LocalDemo) => Promise<void>): Promise<void> =>
  withLocalDemo(body, (args, options) =>
    ["up", "restart"].includes(args[1]) ? run(proaBinary(), args, options) : proa(args, options),
  );

test("data survives concurrent demo up commands, node failures and demo down", async () => {
  await withDemo(async (demo) => {
    const ups = await Promise.all([demo.proa("demo up"), demo.proa("demo up")]);
    expect(ups.map(({ status }) => status)).toEqual([0, 0]);
    for (const { stdout } of ups) expect(stdout.split("\n").length - 1).toBeLessThanOrEqual(8);
    expect(await demo.proa("kv put a 1")).toEqual({ status: 0, stdout: "ok rev=2\n", stderr: "" });

    const before = await demo.status();
    expect(before.nodes.map(({ id, state }) => `${id} ${state}`)).toEqual(["1 running", "2 running", "3 running"]);
    expect(await demo.json("demo up")).toMatchObject({ already_up: true, running: true });
    expect((await demo.status()).nodes).toEqual(before.nodes);
    const foreground = await demo.foreground().ended;
    expect([foreground.status, foreground.stderr.includes("already running there")]).toEqual([9, true]);
    expect((await demo.proa("demo up --nodes 5")).status).toBe(2);

    const killed = await demo.proa("demo kill leader");
    expect(killed.stdout).toMatch(new RegExp(`^killed node ${before.leader} `));
    expect((await demo.proa("kv put a 2")).status).toBe(0);
    expect((await demo.proa(`demo kill ${before.leader}`)).status).toBe(5);
    const dead = (await demo.status()).nodes.find(({ id }) => id === before.leader);
    expect([dead?.state, dead?.pid]).toEqual(["stopped", null]);

    expect((await demo.proa(`demo restart ${before.leader}`)).status).toBe(0);
    const survivor = before.nodes.find(({ id }) => id !== before.leader);
    expect((await demo.proa(`demo restart ${survivor?.id}`)).status).toBe(0);
    const after = await demo.status();
    expect(after.nodes.map(({ state }) => state)).toEqual(["running", "running", "running"]);
    expect(after.nodes.find(({ id }) => id === survivor?.id)?.pid).not.toBe(survivor?.pid ?? null);

    await demo.proa("demo kill 1 2 3");
    expect((await demo.proa("demo up")).status).toBe(0);
    expect((await demo.proa("kv put a 3")).status).toBe(0);

    const pids = await demo.pids();
    expect((await demo.proa("demo down")).stdout).toMatch(/^stopped nodes 1, 2, 3; kept the data/);
    expect(pids.filter(processIsRunning)).toEqual([]);
    expect((await demo.proa("demo down")).status).toBe(0);
    for (const line of ["demo status", "demo env", "demo kill 1", "demo restart 1"]) {
      expect([line, (await demo.proa(line)).status]).toEqual([line, 3]);
    }
    expect(existsSync(join(demo.directory, "endpoints"))).toBe(false);

    const again = await demo.proa("demo up");
    expect(again.stdout).toContain("using existing data");
    expect((await demo.proa("kv get a")).stdout).toBe("3");
    expect((await demo.proa("demo down --wipe")).status).toBe(0);
    expect(existsSync(demo.directory)).toBe(false);
  });
});

test("the demo restarts over UDP with the data that was written over TCP", async () => {
  await withDemo(async (demo) => {
    expect((await demo.proa("demo up --nodes 1")).status).toBe(0);
    expect((await demo.proa("kv put a 1")).status).toBe(0);
    expect((await demo.proa("demo up --transport udp")).stderr).toContain("use tcp");
    expect((await demo.proa("demo down")).status).toBe(0);
    expect((await demo.proa("demo up --transport udp")).status).toBe(0);
    expect(await demo.json("demo status")).toMatchObject({ transport: "udp" });
    expect((await demo.proa("demo restart 1")).status).toBe(0);
    const endpoint = (await demo.status()).nodes[0]?.service ?? "";
    const status: unknown = await (await fetch(`http://${endpoint}/api/status`)).json();
    expect(status).toMatchObject({ transport: { kind: "udp" } });
    expect((await demo.proa("kv get a")).stdout).toBe("1");
  });
});

test("other terminals can use a foreground demo, kill and restart its nodes, and stop it", async () => {
  await withDemo(async (demo) => {
    const foreground = demo.foreground();
    await until("the demo says that it serves", () => foreground.output().includes("kill leader"));
    expect((await demo.proa("kv put a 1")).status).toBe(0);
    expect((await demo.proa("demo up")).stdout).toContain("already running");
    expect((await demo.proa("demo kill 2")).status).toBe(0);
    expect((await demo.proa("demo restart 2")).stdout).toMatch(/^restarted node 2 /);
    const { mode, nodes } = await demo.status();
    expect([mode, nodes.map(({ state }) => state)]).toEqual(["foreground", ["running", "running", "running"]]);
    const pids = await demo.pids();
    expect((await demo.proa("demo down")).status).toBe(0);
    const { status, stdout, stderr } = await foreground.ended;
    expect(status).toBe(0);
    expect(stdout.split("\n").length - 1).toBeLessThanOrEqual(8);
    expect(stderr).toBe("node 2 has exited\nnode 2 has restarted\n");
    expect(pids.filter(processIsRunning)).toEqual([]);
  });
});

for (const [signal, status] of [
  ["SIGINT", 130],
  ["SIGTERM", 143],
  ["SIGKILL", null],
] as const) {
  test(`${signal} to a foreground demo also stops its nodes`, async () => {
    await withDemo(async (demo) => {
      const foreground = demo.foreground("--nodes", "1");
      await until("the demo says that it serves", () => Promise.resolve(foreground.output().includes("\n")));
      const pids = await demo.pids();
      expect((await demo.proa("demo restart 1")).status).toBe(0);
      const restarted = await demo.pids();
      process.kill(foreground.pid, signal);
      expect((await foreground.ended).status).toBe(status);
      expect(existsSync(join(demo.directory, "endpoints"))).toBe(signal === "SIGKILL"); // others were told, if there was time
      await until("no node runs", () => ![...pids, ...restarted].some(processIsRunning));
      expect((await demo.proa("demo status")).status).toBe(3);
      expect((await demo.proa("demo up")).status).toBe(0); // what was left behind is no obstacle
    });
  });
}

test("a start waits for a node of a killed demo that has removed node.json but still holds its data", async () => {
  await withDemo(async (demo) => {
    const runtime = { ...bunRuntime, self: [proaBinary()] as const };
    const cluster = new LocalCluster(demo.directory, runtime);
    const directory = cluster.layout.nodeDirectory(1);
    mkdirSync(directory, { recursive: true });
    const servers = parseServers("1,127.0.0.1:4001");
    writeClusterFile(cluster.layout, { mode: "foreground", servers, transport: "tcp", startedAt: "" });
    const lock = lockDirectory({ runtime, directory });
    const running = fileOfRunningCluster(cluster, performance.now() + 30_000);
    const first = await Promise.race([running, setImmediate("waiting")]);
    lock.release();
    expect([first, await running]).toEqual(["waiting", null]);
  });
});

test("an interrupted start leaves no processes and no data", async () => {
  await withDemo(async (demo) => {
    for (let cameLate = true; cameLate;) {
      const foreground = demo.foreground();
      await until("a node runs", () => Promise.resolve(existsSync(join(demo.directory, "n1", "lock"))));
      process.kill(foreground.pid, "SIGTERM");
      const { status, stdout } = await foreground.ended;
      expect(status).toBe(143);
      expect((await demo.proa("demo status")).status).toBe(3);
      cameLate = stdout !== ""; // it was up by then, says so, and keeps what it has: the next one may be interrupted
      expect(existsSync(join(demo.directory, "n1"))).toBe(cameLate);
      if (cameLate) await demo.proa("demo down --wipe");
    }
  });
});

test("a busy port moves all nodes to other ports, and demo env and demo logs still work", async () => {
  await withDemo(async (demo) => {
    expect((await demo.proa("demo logs")).status).toBe(5);
    const server = createServer();
    server.on("error", () => undefined); // somebody else has it: just as good
    const taken = demo.firstPort + 1003;
    server.listen(taken, "127.0.0.1");
    await until("the port is taken", async () => !(await portIsFree("127.0.0.1", taken)));
    try {
      const [etcdPort = 0] = await freePorts(4);
      const up = await demo.proa(`demo up --nodes 4 --etcd-port ${etcdPort}`);
      expect(await (await fetch(`http://127.0.0.1:${etcdPort + 3}/version`)).text()).toContain("etcdserver");
      expect(up.stdout).toMatch(/not the default ports, because \d+ is in use/);
      expect((await demo.proa("kv put a 1")).status).toBe(0);
      expect((await demo.status()).nodes.map(({ service }) => service)).not.toContain(`127.0.0.1:${taken}`);
      const env = await demo.proa("demo env");
      expect(env.stdout).toMatch(/^export PROA_ENDPOINTS='(127\.0\.0\.1:\d+,){3}127\.0\.0\.1:\d+'\n$/);
      const fish = await demo.proa("demo env --shell fish");
      expect(fish.stdout).toBe(env.stdout.replace("export PROA_ENDPOINTS=", "set -gx PROA_ENDPOINTS "));
    } finally {
      server.close();
    }
    const all = await demo.proa("demo logs --lines 50");
    for (const id of [1, 2, 3])
      expect(all.stdout).toMatch(new RegExp(`^n${id} \\| .* node ${id} serving http://`, "m"));
    expect((await demo.proa("demo logs 2 --lines 1")).stdout).toMatch(/^\S+ info {2}/);
    expect(await demo.json("demo logs 2 --lines 1")).toEqual({ logs: [{ node: 2, lines: [expect.any(String)] }] });
    await expectFollowedLog(demo);
  });
});

test("two demos that start at the same moment do not take each other's ports", async () => {
  await withDemo(async (one) => {
    await withDemo(async (two) => {
      two.firstPort = one.firstPort;
      const ups = await Promise.all([one.proa("demo up --nodes 1"), two.proa("demo up --nodes 1")]);
      expect(ups.map(({ status, stderr }) => `${status} ${stderr}`)).toEqual(["0 ", "0 "]);
      expect((await one.status()).nodes[0]?.service).not.toBe((await two.status()).nodes[0]?.service ?? "");
    });
  });
});

test("a demo avoids ports that another start has reserved but does not listen on yet", async () => {
  await withDemo(async (demo) => {
    const block = parseServers(`1,127.0.0.1:${demo.firstPort}`);
    using reservation = await reserveBlock(block);
    expect([reservation === null, await reserveBlock(block)]).toEqual([false, null]);
    expect((await demo.proa("demo up --nodes 1")).stdout).toContain("not the default ports");
    const port = Number((await demo.status()).nodes[0]?.replicate.split(":")[1]);
    expect(port - demo.firstPort).toBeGreaterThanOrEqual(10);
    expect(port - demo.firstPort).toBeLessThan(500);
  });
});

test("an invalid PROA_DEMO_PORT is reported", async () => {
  await withDemo(async (demo) => {
    demo.firstPort = 65_000;
    const { status, stderr } = await demo.proa("demo up");
    expect([status, stderr]).toEqual([2, expect.stringContaining("PROA_DEMO_PORT: expected an integer from 1")]);
  });
});

test("a node whose port was taken by another demo is not mistaken for a running node", async () => {
  await withDemo(async (demo) => {
    expect((await demo.proa("demo up --nodes 1")).status).toBe(0);
    const runtime = { ...bunRuntime, self: [proaBinary()] as const };
    const { servers } = new LocalCluster(demo.directory, runtime).file() ?? { servers: [] };
    const late = new LocalCluster(join(demo.home, "late"), runtime);
    const lock = late.tryLock();
    const file = { mode: "background", servers, transport: "tcp", startedAt: new Date().toISOString() } as const;
    expect(await late.start(file, performance.now() + 30_000)).toMatchObject({ id: 1, reason: "exited with status 9" });
    lock?.release();
  });
});

test("a node that cannot start is reported with its log, and no process is left running", async () => {
  await withDemo(async (demo) => {
    await demo.proa("demo up --nodes 1");
    const { data, log } = (await demo.status()).nodes[0] ?? { data: "", log: "" };
    await demo.proa("demo down");
    writeFileSync(join(data, "raft.db"), "this is no database");
    const up = await demo.proa("demo up");
    expect(up.status).toBe(9);
    expect(up.stderr).toMatch(/^n1 \| proa: error: .*not a database/);
    expect(up.stderr).toContain(`proa: error: Cannot start node 1: it exited with status 9\nhint: its log is ${log}\n`);
    expect(await demo.json("demo up")).toMatchObject({ error: { code: "LOCAL_RESOURCE", exit: 9 } });
    expect((await demo.proa("demo status")).status).toBe(3);
    rmSync(data, { recursive: true });
    expect((await demo.proa("demo up --nodes 1")).stdout).toMatch(/^demo: one node, node 1 leads$/m); // without data it is a new one
  });
});

test.skipIf(missing(["script"]) !== null)(
  "the interactive prompt runs commands, and Ctrl-C stops the running command first, then the demo",
  async () => {
    await withDemo(async (demo) => {
      const terminal = new Terminal(demo, "demo");
      expect(await terminal.type("", "proa> ")).toContain("demo: 3 nodes");
      await terminal.type("kv put a 'two words'\r", "ok rev=2", "proa> ");
      await terminal.type("kv get a\rproa kv get a\r", "two words\r\ntwo words", "proa> "); // as if it were pasted
      expect(await terminal.type("kill leader\r", "killed node", "has exited", "proa> ")).toMatch(/^kill leader\r/);
      await terminal.type("restart 1 2 3\r", "restarted node 3", "node 3 has restarted", "proa> ");
      await terminal.type("demo status\r", "foreground", "STATE", "proa> ");
      await terminal.type("partition 1/2,3\r", "heal with: proa demo heal", "proa> ");
      await terminal.type("heal\r", "healed 1 ↔ 2 cut", "proa> ");
      await terminal.type("kv put 'a\r", "proa: error: Cannot read the line", "proa> ");
      await terminal.type("nonsense\r", "proa: error: Cannot read the command line", "proa> ");
      await terminal.type("cluster status --watch\r", "STATE");
      await terminal.type("\u0003", "proa> ");
      await terminal.type("help\r", "kill N|leader", "proa> ");
      const pids = await demo.pids();
      await terminal.type("\u0003");
      expect(await terminal.ended).toBe(130);
      expect(pids.filter(processIsRunning)).toEqual([]);
    });
  },
);

test.skipIf(missing(["script"]) !== null)(
  "the interactive prompt clears the line on Ctrl-C, completes on Tab and keeps its history",
  async () => {
    await withDemo(async (demo) => {
      const terminal = new Terminal(demo, "demo --nodes 1", "xterm");
      await terminal.type("", "proa> ");
      await terminal.type("kv put greeting hello\r", "ok rev=2", "proa> ");
      await terminal.type("kv put half-typed\u0003", "^C", "proa> ");
      await terminal.type("part\t", "partition ");
      await terminal.type("\u0003", "^C", "proa> ");
      await terminal.type("kv ge\t", "get ");
      await terminal.type("gre\t", "eting");
      await terminal.type("\r", "hello", "proa> ");
      const history = join(demo.directory, "history");
      expect(readFileSync(history, "utf8")).toBe("kv get greeting \n");
      expect(statSync(history).mode & 0o777).toBe(0o600);
      await terminal.type("put 'two words' quoted\r", "ok rev=3", "proa> ");
      for (const start of ["tw", "'two w", '"two']) {
        await terminal.type(`get ${start}\t`, "ords");
        await terminal.type("\r", "quoted", "proa> ");
      }
      await terminal.type("get --consistency st\t", "ale ");
      await terminal.type("\u0003", "^C", "proa> ");
      await terminal.type("kill 1\r", "proa> ");
      await terminal.type("restart \t", "1 ");
      await terminal.type("\u0003", "^C", "proa> ");
      await terminal.type("\u0003");
      expect(await terminal.ended).toBe(130);
    });
  },
);

/** `demo logs --follow` prints the lines that node 3 logs during a later restart. */
async function expectFollowedLog(demo: LocalDemo): Promise<void> {
  const follower = spawn(proaBinary(), ["demo", "logs", "--follow", "--lines", "1"], { env: demo.environment });
  let printed = "";
  follower.stdout.on("data", (chunk) => (printed += String(chunk)));
  try {
    await until("the last line of node 3", () => printed.includes("n3 | "));
    await demo.proa("demo restart 3");
    await until("a new line of node 3", () => /^n3 \| .* node 3 stops/m.test(printed));
  } finally {
    follower.kill();
  }
}
