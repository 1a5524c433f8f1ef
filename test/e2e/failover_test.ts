/** Processes that crash or stop. test/long/cluster/common_test.ts has more faults, in virtual time. */
import { expect, test } from "bun:test";
import { Load, lostKeys } from "../cluster/load.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";

const onCluster = shareCluster();
const othersThan = (id: number): number[] => [1, 2, 3].filter((other) => other !== id);

test(
  "no put fails while leadership is transferred by a command, and a stopping leader transfers it too",
  onCluster(async (cluster) => {
    const from = await cluster.leader();
    const [to] = othersThan(from);
    const load = new Load(cluster, { callers: 3, prefix: "t", restMs: 20 });
    await load.progress(10);
    expect(await cluster.ok("leader", "transfer", "--to", `${to}`)).toMatch(
      new RegExp(`^leader ${from} → ${to}, term \\d+ → \\d+, \\d+ ms\\n$`),
    );
    await load.progress(10);
    expect(await load.stop()).toMatchObject({ refused: 0, unknown: 0, unreachable: 0 });

    const logged = cluster.ids.map((id) => cluster.log(id).length);
    await cluster.kill(to, "SIGTERM");
    const next = await cluster.leader();
    const since = cluster.log(next).slice(logged[next - 1]);
    expect(since).toContain("role=leader");
    expect(since).not.toContain("role=preCandidate"); // a transfer has no pre-vote
  }),
);

test(
  "every acknowledged write survives killing all nodes during writes",
  onCluster(async (cluster) => {
    const load = new Load(cluster, { callers: 6, prefix: "k" });
    await load.progress(30);
    await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
    const { acknowledged } = await load.stop();
    for (const id of cluster.ids) cluster.start(id);
    await cluster.leader();
    await cluster.caughtUp();
    for (const id of cluster.ids) expect(await lostKeys(cluster, id, acknowledged)).toEqual([]);
  }),
);

test(
  "commands go on after the leader is killed, count on no killed node, and acknowledge nothing without a quorum",
  onCluster(async (cluster) => {
    const run = async (line: string) => {
      const { status, stdout, stderr } = await cluster.proa(line.split(" "));
      return [status, stdout + stderr];
    };
    const has = expect.stringContaining;
    const first = await cluster.leader();
    await cluster.kill(first);
    const { leader } = JSON.parse(await cluster.ok("leader", "show", "--json"));
    expect(othersThan(first)).toContain(leader);
    expect(await cluster.ok("put", "a", "1")).toMatch(/^ok rev=\d+\n$/);
    expect(await run("cluster status --check --json")).toEqual([7, has('"health":"degraded"')]);
    const follower = 6 - first - leader;
    for (const line of ["leader show --check --json", `leader show --check --json --node ${leader}`])
      expect(await run(line)).toEqual([0, has(`"leader":${leader}`)]);
    expect(await run(`leader show --check --node ${follower}`)).toEqual([7, has(`node ${leader} leads`)]);

    // The leader does not know yet that it has lost its quorum.
    await cluster.kill(follower);
    const [status, check, put] = await Promise.all([
      cluster.proa(["cluster", "status", "--json"]),
      run(`leader show --check --json --node ${leader} -e ${cluster.endpoint(leader)} --timeout 3s`),
      cluster.proa(["put", "a", "2", "--timeout", "3s", "--json"], { endpoints: cluster.endpoint(leader) }),
    ]);
    expect(JSON.parse(status.stdout)).toMatchObject({ health: "no_quorum", voters_active: 1 });
    expect(check).toEqual([7, expect.not.stringContaining('"leader":')]);
    const { exit, applied } = JSON.parse(put.stderr).error;
    expect(`${put.status} ${exit} ${applied}`).toMatch(/^(3 3 no|4 4 unknown)$/);
    expect(await run("get a --timeout 1s")).toEqual([3, expect.stringMatching(/^proa: error: .+\nhint: .+\n$/)]);
    expect(await run("get a --consistency stale")).toEqual([0, "1"]);
    expect((await run(`leader show --check -e ${cluster.endpoint(first)} --timeout 1s`))[0]).toBe(3);
  }),
);
