/** A cluster serves while its nodes are upgraded from the builds of 0.1.0 one by one, and back. */
import { expect, test } from "bun:test";
import { ProcessCluster } from "../cluster/process_cluster.ts";
import { Load, lostKeys } from "../cluster/load.ts";
import { proaBinary } from "../helpers/binary.ts";
import { obstacleToReleasedBuilds, releasedBinary, releasedCommits } from "../helpers/released_build.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";

const obstacle = obstacleToReleasedBuilds();
const transientFailure = /: (node \d+ (was elected|leads|did not take over in time)|no leader is known)\n/;

test.skipIf(obstacle !== null)(
  "a cluster of released builds keeps serving during a rolling upgrade and rollback, with any leader",
  async () => {
    const released = releasedCommits.map(releasedBinary);
    const newest = released.at(-1) ?? "";
    const programs: Record<number, readonly string[]> = Object.fromEntries(released.map((old, at) => [at + 1, [old]]));
    // A transfer must finish within one election timeout, also while many nodes share a few busy cores.
    const cluster = await ProcessCluster.start(released.length, ["--election-timeout", "2s"], { programs });
    const load = new Load(cluster, { callers: 4, prefix: "k", restMs: 200 });
    const haveLedThisBuild = new Set<string>();
    /**
     * Lets one node of each build lead, and asks and changes what there is through clients of other builds: of this one,
     * and where that leads of `old`. Once every build has led this one, only the oldest release does.
     */
    const leadInTurn = async (old: string): Promise<void> => {
      const builds = new Map(cluster.ids.map((id) => [programs[id]?.[0] ?? "", id]));
      const oldest = released.find((build) => builds.has(build));
      for (const [build, id] of builds) {
        if (haveLedThisBuild.has(build) && ![oldest, proaBinary()].includes(build)) continue;
        if (builds.has(proaBinary())) haveLedThisBuild.add(build);
        // Older leaders neither wait for the next one to be known, nor say that they may be asked again.
        await until(`node ${id} leads`, async () => {
          if ((await cluster.leader()) === id) return true;
          const { stderr } = await cluster.proa(["leader", "transfer", "--to", `${id}`, "--timeout", "20s"]);
          if (stderr !== "") expect(stderr).toMatch(transientFailure);
          return false;
        });
        await useAll(build === proaBinary() ? old : proaBinary(), cluster);
      }
    };
    const exchange = async (id: number, program: string): Promise<void> => {
      const old = released[id - 1] ?? "";
      await cluster.kill(id, "SIGTERM");
      programs[id] = [program];
      cluster.start(id);
      await cluster.caughtUpUnderLoad(id);
      await leadInTurn(old);
    };
    try {
      await leadInTurn(newest);
      for (const [at, old] of released.entries()) {
        if (old === newest) await useSpaceInTurn(newest, cluster, at + 1);
        await exchange(at + 1, proaBinary());
        if (at > 0 && old !== newest) continue;
        await exchange(at + 1, old);
        await exchange(at + 1, proaBinary());
      }
      const { acknowledged } = await load.stop();
      await cluster.caughtUp(); // the same state hash on all
      expect(acknowledged.length).toBeGreaterThan(100);
      for (const id of cluster.ids) expect(await lostKeys(cluster, id, acknowledged)).toEqual([]);
    } finally {
      await load.stop();
      await cluster.stop();
    }
  },
  720_000,
);

/** A space that both builds know is made, led by a node of each, and used by clients of both; `oldNode` runs `old`. */
async function useSpaceInTurn(old: string, cluster: ProcessCluster, oldNode: number): Promise<void> {
  const env = { PROA_ENDPOINTS: cluster.endpoints, PROA_TIMEOUT: "30s", PROA_SPACE: "team" };
  const proa = async (program: string, line: string): Promise<string> => {
    const { status, stdout, stderr } = await run(program, line.split(" "), { env });
    expect([line, status, stderr]).toEqual([line, 0, ""]);
    return stdout;
  };
  await proa(old, "space create team --quota 1GiB");
  for (const id of [1, oldNode]) {
    await proa(proaBinary(), `leader transfer --to ${id} --timeout 20s`);
    for (const program of [old, proaBinary()]) {
      await proa(program, `kv put by ${id}`);
      expect(await proa(program, "kv get by")).toBe(`${id}`);
    }
  }
}

/** One of each kind of command and query, by a client of `program`. */
async function useAll(program: string, cluster: ProcessCluster): Promise<void> {
  const proa = async (line: string, stdin = ""): Promise<string> => {
    const env = { PROA_ENDPOINTS: cluster.endpoints, PROA_TIMEOUT: "30s" };
    const { status, stdout, stderr } = await run(program, line.split(" "), { env, stdin });
    expect([line, status, stderr]).toEqual([line, 0, ""]);
    return stdout;
  };
  await proa("kv put one 1 --ttl 1h");
  const rev = /rev=(\d+)/.exec(await proa("kv put two 2"))?.[1] ?? "";
  expect(await proa("kv get two --consistency lease")).toBe("2");
  await proa("kv txn --must", `if mod_revision two = ${rev}\nthen put three 3\nthen get one\n`);
  await proa("kv del three");
  expect(await proa(`kv get two --rev ${rev}`)).toBe("2");
  await proa("kv history two");
}

test.skipIf(obstacle !== null)("a founding member with an older build is told to upgrade", async () => {
  // If the older build led first, the cluster would start at its level. It therefore never starts an election.
  const old = ["sh", "-c", 'exec "$0" "$@" --election-timeout 60s', releasedBinary("33df7d8")];
  const cluster = await ProcessCluster.start(3, [], { programs: { 3: old } });
  try {
    await until("node 3 logs the cause", () => Promise.resolve(/error .*level 4/.test(cluster.log(3))));
    expect((await cluster.proa(["doctor"])).stdout).toContain("node 3 runs a build that is too old to read the log");
  } finally {
    await cluster.stop();
  }
});
