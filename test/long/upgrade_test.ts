/** A cluster serves while its nodes are upgraded from a released build one by one, and back. */
import { expect, test } from "bun:test";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { join } from "node:path";
import { writeFileSync } from "node:fs";
import { RealCluster } from "../e2e/cluster.ts";
import { Load, lostKeys } from "../e2e/load.ts";
import { Host } from "../e2e/host.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";
import { connect, UnknownOutcomeError } from "../../src/mod.ts";
import { proaBinary } from "../helpers/binary.ts";
import {
  latestRelease,
  obstacleToReleasedBuilds,
  releasedBinary,
  releasedCommits,
  previousRelease,
} from "../helpers/released_build.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { freePorts } from "../helpers/free_port.ts";
import { supportedLevel } from "../../src/wire/mod.ts";

proaBinary();
const obstacle = obstacleToReleasedBuilds();
if (obstacle !== null) console.error(`the upgrade of a cluster is not tested: ${obstacle}`);

const transientFailure = /: (node \d+ (was elected|leads|did not take over in time)|no leader is known)\n/;

test.skipIf(obstacle !== null)(
  "a cluster of released builds keeps serving during a rolling upgrade and rollback, with any leader",
  async () => {
    const commits = runsAllSetups ? releasedCommits : (["f3a0b72", "618c0cf", "33df7d8"] as const);
    const released = commits.map(releasedBinary);
    const newest = released.at(-1) ?? "";
    const programs: Record<number, readonly string[]> = Object.fromEntries(released.map((old, at) => [at + 1, [old]]));
    // A transfer must finish within one election timeout, also while many nodes share a few busy cores.
    const cluster = await RealCluster.start(released.length, ["--election-timeout", "2s"], { programs });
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
async function useSpaceInTurn(old: string, cluster: RealCluster, oldNode: number): Promise<void> {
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
async function useAll(program: string, cluster: RealCluster): Promise<void> {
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

test.skipIf(obstacle !== null).each([previousRelease, latestRelease] as const)(
  "a cluster of %s with TLS and users is upgraded under writes, and all three nodes return to that release",
  (release) =>
    inTempDirectory(async (directory) => {
      const old = releasedBinary(release);
      const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
      const endpoints = addresses.slice(3);
      const servers = endpoints.map((service, at) => `${at + 1},${addresses[at]},${service}`).join(";");
      const hosts = [1, 2, 3].map((id) => new Host(join(directory, String(id))));
      const material = await (await TestAuthority.make()).issue("node", localNode);
      for (const name of ["ca", "cert", "key"] as const)
        writeFileSync(join(directory, name), material[name] ?? "", { mode: 0o600 });
      const operator = new Host(join(directory, "operator"));
      Object.assign(operator.options.env, { PROA_ENDPOINTS: endpoints.join(), PROA_CA: "../ca" });
      const flags = `--servers '${servers}' --data data --ca ../ca --cert ../cert --key ../key --client-certs optional`;
      const start = (program: string, at: number) => hosts[at]?.start(`${program} node start --id ${at + 1} ${flags}`);
      const level = async () => JSON.parse(await operator.ok("proa node status --json")).level.agreed;
      let [acknowledged, isWriting] = [0, true];
      try {
        await Promise.all(hosts.map((_, at) => start(old, at)));
        await operator.ok(`echo secret-word | ${old} user add root && ${old} auth enable`);
        Object.assign(operator.options.env, { PROA_USER: "root:secret-word" });
        const before = await level();
        await using client = connect({
          endpoints,
          tls: { ca: join(directory, "ca") },
          credentials: { user: "root", password: "secret-word" },
          timeoutMs: 60_000,
          repeatUnknown: release !== previousRelease, // a request id would make a node of 0.2.0 raise the level
        });
        const load = (async () => {
          const isUnknown = (error: unknown) => error instanceof UnknownOutcomeError || Promise.reject(error);
          for (; isWriting; acknowledged++)
            while ((await client.put(`key/${acknowledged}`, "value").catch(isUnknown)) === true);
        })();
        for (const program of [proaBinary(), old]) {
          for (const [at, host] of hosts.entries()) {
            await host.ok("proa node stop --data data");
            await start(program, at);
            await operator.ok(`proa wait ready -e ${endpoints[at]}`);
            const seen = acknowledged;
            await Promise.race([load, until("writes continue", () => Promise.resolve(acknowledged > seen + 20))]);
          }
          if (program !== old) {
            await operator.ok("proa kv incr counter --request-id 1-nightly");
            const { stdout } = await operator.run("proa doctor");
            expect(stdout.includes("proa cluster upgrade")).toBe(before < supportedLevel);
          }
          expect(await level()).toBe(before);
        }
        isWriting = false;
        await load;
        expect(await operator.ok(`${old} kv ls --prefix key/ --keys-only | grep -c key/`)).toBe(String(acknowledged));
      } finally {
        isWriting = false;
        await Promise.all(hosts.map((host) => host.kill()));
      }
    }),
  180_000,
);

test.skipIf(obstacle !== null)("a founding member with an older build is told to upgrade", async () => {
  // If the older build led first, the cluster would start at its level. Only it waits this long for the first election.
  const flags = ["--election-timeout", "60s"];
  const cluster = await RealCluster.start(3, flags, { programs: { 3: [releasedBinary("33df7d8")] } });
  try {
    await until("node 3 logs the cause", () => Promise.resolve(/error .*level 4/.test(cluster.log(3))));
    expect((await cluster.proa(["doctor"])).stdout).toContain("node 3 runs a build that is too old to read the log");
  } finally {
    await cluster.stop();
  }
});
