/** Fault commands on a running demo: their effects, availability during the faults, and recovery with `heal`. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { processIsRunning } from "../../src/host/processes.ts";
import { connect } from "../../src/mod.ts";
import { nightlyTest, variants } from "../helpers/all_setups.ts";
import { proaBinary } from "../helpers/binary.ts";
import { until } from "../helpers/until.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { type LocalDemo, withDemo } from "../e2e/local_demo.ts";

async function statusOf(demo: LocalDemo, line: string): Promise<number | null> {
  return (await demo.proa(line)).status;
}

async function leaderSeenBy(service: string): Promise<number | null> {
  return (await (await fetch(`http://${service}/api/status`)).json()).leader;
}

/** The leader that all nodes see. */
async function agreedLeader(demo: LocalDemo): Promise<number> {
  let leader = 0;
  await until("all nodes see one leader", async () => {
    const { nodes } = await demo.status();
    const seen = await Promise.all(nodes.map(({ service }) => leaderSeenBy(service)));
    leader = seen[0] ?? 0;
    return leader > 0 && seen.every((id) => id === leader);
  });
  return leader;
}

/** A node that starts again is as cut off as before; so is one that `demo up` brings back. */
async function staysCutOff(
  demo: LocalDemo,
  { id, endpoint }: { readonly id: number; readonly endpoint: string },
): Promise<void> {
  expect(await statusOf(demo, `demo restart ${id}`)).toBe(0);
  expect(await statusOf(demo, `kv get a -e ${endpoint} --timeout 1s`)).toBe(3);
  expect(await statusOf(demo, `demo kill ${id}`)).toBe(0);
  const up = await demo.proa("demo up");
  expect([up.status, up.stderr]).toEqual([0, expect.stringContaining("still active: ")]);
  expect(await statusOf(demo, `kv get a -e ${endpoint} --timeout 1s`)).toBe(3);
}

for (const transport of variants(["tcp"], { nightly: ["udp"] })) {
  test(`a partitioned leader is replaced, its client gets an error, and healing loses no data (${transport})`, async () => {
    await withDemo(async (demo) => {
      expect(await statusOf(demo, `demo up --transport ${transport}`)).toBe(0);
      const old = (await demo.status()).leader ?? 0;
      const endpoint = (await demo.status()).nodes[old - 1]?.service ?? "";
      expect(await statusOf(demo, "kv put a before")).toBe(0);
      const cut = await demo.proa("demo partition leader");
      expect(cut.stdout).toContain("heal with: proa demo heal");
      const lonely = await demo.proa(`kv put a lonely -e ${endpoint} --timeout 1s`); // no majority has it
      expect([3, 4]).toContain(lonely.status ?? 0);
      const others = (await demo.status()).nodes.filter(({ id }) => id !== old).map(({ service }) => service);
      expect(await statusOf(demo, `kv put a after -e ${others.join(",")}`)).toBe(0);
      const { leader, faults } = await demo.status();
      expect(leader).not.toBe(old);
      expect(faults.length).toBe(4);
      expect((await demo.proa(`kv get a --consistency stale -e ${endpoint}`)).stdout).toBe("before"); // clients reach it

      if (transport === "tcp") await staysCutOff(demo, { id: old, endpoint });

      // Also heals a node that is down.
      expect(await statusOf(demo, `demo kill ${old}`)).toBe(0);
      expect((await demo.proa("demo heal")).stdout).toContain("healed ");
      expect(await statusOf(demo, `demo restart ${old}`)).toBe(0);
      await agreedLeader(demo);
      expect((await demo.proa(`kv get a -e ${endpoint}`)).stdout).toBe("after");
      expect((await demo.status()).faults).toEqual([]);
    });
  });
}

nightlyTest("bench follows the new leader after a partition", () =>
  withDemo(async (demo) => {
    expect(await statusOf(demo, "demo up")).toBe(0);
    const { leader, nodes } = await demo.status();
    const { service } = nodes.find(({ id }) => id !== leader);
    const report = async () => (await fetch(`http://${service}/api/status`)).json();
    const args = "bench --op put --rate 100 --duration 1h".split(" ");
    const bench = spawn(proaBinary(), args, { stdio: "ignore", env: demo.environment });
    try {
      await until("bench writes", async () => (await report()).revision > 10);
      expect(await statusOf(demo, `demo partition ${leader}`)).toBe(0);
      await until("another node leads", async () => ![null, leader].includes(await leaderSeenBy(service)));
      const { revision } = await report();
      await until("bench writes again", async () => (await report()).revision > revision + 50);
    } finally {
      bench.kill("SIGKILL");
    }
  }),
);

test("the cluster keeps serving under one-way cuts, delays and loss, and status shows the faults", async () => {
  await withDemo(async (demo) => {
    expect(await statusOf(demo, "demo up")).toBe(0);
    const leader = await agreedLeader(demo);
    const [first = 0, second = 0] = [1, 2, 3].filter((id) => id !== leader);

    expect(await statusOf(demo, `demo delay ${leader}-${first} 60ms --jitter 5ms`)).toBe(0);
    await until("the round trip is as long as ordered", async () => {
      const { nodes } = (await demo.json("cluster status")) as {
        readonly nodes: readonly { readonly id: number; readonly rtt_ms: number | null }[];
      };
      const rtt = (id: number): number => nodes.find((node) => node.id === id)?.rtt_ms ?? 0;
      return rtt(first) >= 110 && rtt(second) < rtt(first);
    });
    expect(await statusOf(demo, "kv put a 1")).toBe(0);

    // The follower hears nothing of the leader, which hears it: no election comes of it, and the others serve.
    expect(await statusOf(demo, `demo partition --one-way ${leader}/${second}`)).toBe(0);
    const { service } = (await demo.status()).nodes[second - 1] ?? { service: "" };
    await until("the deaf follower misses its leader", async () => (await leaderSeenBy(service)) === null);
    expect(await statusOf(demo, "kv put a 2")).toBe(0);
    expect((await demo.status()).leader).toBe(leader);
    expect((await demo.proa("demo status")).stdout).toContain(`${leader} → ${second}  cut`);

    // It hears its leader, and cannot hand requests on to it: those go over the service port.
    expect(await statusOf(demo, `demo partition --one-way ${second}/${leader}`)).toBe(0);
    await until("the follower knows its leader again", async () => (await leaderSeenBy(service)) === leader);
    for (const line of ["kv put a 3", `leader transfer --to ${first}`]) {
      const { status } = await demo.proa(`${line} -e ${service} --timeout 3s`);
      expect([line, status]).toEqual([line, 3]);
    }

    expect(await statusOf(demo, "demo heal")).toBe(0);
    expect(await statusOf(demo, `kv put a 3 -e ${service}`)).toBe(0);
    expect(await statusOf(demo, "demo drop all 20%")).toBe(0);
    const client = connect({ endpoints: (await demo.status()).nodes.map((node) => node.service), timeoutMs: 20_000 });
    try {
      for (let count = 0; count < 30; count++) await client.put("b", `${count}`);
      expect((await client.get("b"))?.text).toBe("29");
    } finally {
      client.close();
    }
  });
});

test("paused nodes appear in status, can resume, and do not block kill, restart or down", async () => {
  await withDemo(async (demo) => {
    expect(await statusOf(demo, "demo up")).toBe(0);
    expect((await demo.proa("demo pause 1 2")).stdout).toMatch(/^paused node 1 \(pid \d+\), node 2 /);
    const paused = await demo.status();
    expect(paused.nodes.map((node) => node.paused)).toEqual([true, true, false]);
    expect((await demo.proa("demo up")).stderr).toContain("still active: node 1 paused; node 2 paused; heal with");
    expect((await demo.proa("demo resume 2")).stdout).toMatch(/^resumed node 2 /);
    expect(await statusOf(demo, "kv put a 1")).toBe(0);
    expect((await demo.proa("demo heal")).stdout).toMatch(/^resumed node 1 /);
    expect((await demo.proa("demo heal")).stdout).toBe("no faults were active\n");
    const pids = await demo.pids();
    expect(await statusOf(demo, "demo pause 1 2 3")).toBe(0);
    expect(await statusOf(demo, "demo restart 1")).toBe(0);
    expect(await statusOf(demo, "demo kill 2")).toBe(0);
    expect((await demo.proa("demo down")).stdout).toMatch(/^stopped nodes 1, 3;/);
    expect(pids.filter(processIsRunning)).toEqual([]);
  });
});

nightlyTest(
  "fault commands work on a foreground demo from another terminal, and a paused node exits with the demo",
  async () => {
    await withDemo(async (demo) => {
      const foreground = demo.foreground();
      await until("the demo says that it serves", () => Promise.resolve(foreground.output().includes("kill leader")));
      expect(await statusOf(demo, "demo partition 1/2,3")).toBe(0);
      expect(await statusOf(demo, "demo restart 1")).toBe(0);
      expect((await demo.status()).faults.length).toBe(4);
      expect(await statusOf(demo, "demo pause 2")).toBe(0);
      process.kill(foreground.pid, "SIGKILL");
      await foreground.ended;
      expect(await statusOf(demo, "demo heal")).toBe(0);
      expect(await demo.proa("demo up")).toMatchObject({ status: 0, stderr: "" });
      expect((await demo.status()).nodes.every(({ state }) => state === "running")).toBe(true);
    });
  },
);

test("an invalid fault command is rejected with the cause and the correct syntax", async () => {
  await withDemo(async (demo) => {
    expect(await statusOf(demo, "demo partition 1/2")).toBe(3);
    expect(await statusOf(demo, "demo up")).toBe(0);
    for (const [line, status, words] of [
      ["demo partition 1/7", 5, "the cluster has nodes 1 to 3"],
      ["demo partition 1,2/2,3", 2, "node 2"],
      ["demo partition 1,2,3", 2, "proa demo partition 1/2,3"],
      ["demo partition --one-way 1/2/3", 2, "--one-way 1/2,3"],
      ["demo partition 1-2", 2, "1/2,3"],
      ["demo partition 1 2,3", 2, '"1 2,3": expected groups with / between them'],
      ["demo partition", 2, "proa demo partition leader"],
      ["demo delay 1-1 50ms", 2, "node 1"],
      ["demo delay 1-2 50", 2, "with a unit, such as 50s or 50ms"],
      ["demo delay 1-2 50ms --jitter 60ms", 2, "--jitter"],
      ["demo drop 1-3 1", 2, "1% or 100%"],
      ["demo drop 1,3 20%", 2, "1-2"],
      ["demo pause", 2, "proa demo pause leader"],
      ["demo pause 5", 5, "the cluster has nodes 1 to 3"],
    ] as const) {
      const { status: exit, stderr } = await demo.proa(line);
      expect([line, exit, stderr]).toEqual([line, status, expect.stringContaining(words)]);
    }
    expect((await demo.proa("demo partition 1 / 2 / 3")).stdout).toMatch(/^1 ↔ 2 cut; 1 ↔ 3 cut; 2 ↔ 3 cut\n/);
  });
});

nightlyTest("a node without fault injection is reported, and no fault is applied", async () => {
  await withDemo(async (demo) => {
    expect(await statusOf(demo, "demo up")).toBe(0);
    const { nodes } = await demo.status();
    expect(await statusOf(demo, "demo kill 1")).toBe(0);
    const servers = nodes.map(({ id, replicate, service }) => `${id},${replicate},${service}`).join(";");
    const data = nodes[0]?.data ?? "";
    const words = ["node", "start", "--id", "1", "--servers", servers, "--cluster", "demo", "--data", data];
    const older = spawn(proaBinary(), words, { stdio: "ignore", env: demo.environment });
    try {
      await until("it runs", async () => (await demo.status()).nodes[0]?.state === "running");
      const { status, stderr } = await demo.proa("demo partition 1/2,3");
      expect([status, stderr]).toEqual([3, expect.stringContaining("proa demo restart 1 2 3")]);
      const secret = readFileSync(join(demo.directory, "faults", "secret"), "utf8");
      const answer = await fetch(`http://${nodes[1]?.service ?? ""}/v1/faults`, {
        headers: { "x-proa-secret": secret },
      });
      expect((await answer.json()) as unknown).toEqual({ links: [] });
      expect((await demo.proa("demo heal")).stdout).toBe("no faults were active\n");
    } finally {
      older.kill();
    }
  });
});

test("fault commands require a secret that only the owner can read, and the route requires the flag", async () => {
  await withDemo(async (demo) => {
    expect(await statusOf(demo, "demo up --nodes 1")).toBe(0);
    const path = join(demo.directory, "faults", "secret");
    expect([statSync(path).mode & 0o777, statSync(join(path, "..")).mode & 0o777]).toEqual([0o600, 0o700]);
    const url = `http://${(await demo.status()).nodes[0]?.service ?? ""}`;
    const order = async (headers: Record<string, string>): Promise<number> =>
      (await fetch(`${url}/v1/faults`, { method: "POST", headers })).status;
    const secret = readFileSync(path, "utf8");
    expect([
      await order({}),
      await order({ "x-proa-secret": "guess" }),
      await order({ "x-proa-secret": secret }),
    ]).toEqual([403, 403, 200]);
    expect(await order({ "x-proa-secret": secret, origin: "https://evil.example" })).toBe(403);
    expect(await (await fetch(`${url}/v1/openapi.json`)).text()).toContain("/v1/faults");
  });
  await withCluster(async (cluster) => {
    const url = `http://${cluster.endpoint(1)}`;
    expect((await fetch(`${url}/v1/faults`, { method: "POST" })).status).toBe(404);
    expect(await (await fetch(`${url}/v1/openapi.json`)).text()).not.toContain("/v1/faults");
  }, 1);
});
