/** Applies, reverts and searches in a cluster in which nodes still run an older release. */
import { expect, test } from "bun:test";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { obstacleToReleasedBuilds, release050, release060, releasedBinary } from "../helpers/released_build.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { leftOut } from "../helpers/tools.ts";

const obstacle = obstacleToReleasedBuilds();

test.skipIf(obstacle !== null)(
  `a node of 0.5.0 replicates any apply, and as the leader refuses only large ones${leftOut(obstacle)}`,
  async () => {
    const cluster = await ProcessCluster.start(2, [], { programs: { 2: [releasedBinary(release050)] } });
    await withLogs(cluster, async () => {
      const apply = (prefix: string, count: number) => {
        const stdin = Array.from({ length: count }, (_, at) => `key${at}=1\n`).join("");
        return cluster.proa(["kv", "apply", "-", "--prefix", prefix], { stdin });
      };
      const search = (...ids: readonly number[]) =>
        cluster.proa(["kv", "ls", "--search", "Y299"], { endpoints: ids.map((id) => cluster.endpoint(id)).join() });
      await cluster.ok("leader", "transfer", "--to", "1");
      expect((await apply("large/", 300)).stdout).toContain("added 300, changed 0, deleted 0 rev=2\n");
      await cluster.caughtUp();

      await cluster.ok("leader", "transfer", "--to", "2");
      expect((await apply("small/", 127)).stdout).toContain("added 127, changed 0, deleted 0 rev=3\n");
      for (const refused of [await apply("other/", 129), await search(2)])
        expect(refused).toMatchObject({ stdout: "", stderr: expect.stringContaining("runs proa 0.5.0 or older") });
      expect((await search(2, 1)).stdout).toBe("large/key299\n");
      const undo = await cluster.proa("kv revert --prefix large/ --rev 1 --until 2 --no-atomic".split(" "));
      expect(undo).toMatchObject({
        status: 0,
        stdout: "restored 0 keys, deleted 300 rev=6\n",
      });
    }).finally(() => cluster.stop());
  },
);

test.skipIf(obstacle !== null)(
  `messages wait for the feature level, so that nodes can return to 0.6.0, whose clients then keep working${leftOut(obstacle)}`,
  async () => {
    const old = releasedBinary(release060);
    const programs = { 1: [old], 2: [old] };
    const cluster = await ProcessCluster.start(2, [], { programs });
    const restart = async (id: number, program: string): Promise<void> => {
      await cluster.kill(id, "SIGTERM");
      programs[id] = [program];
      cluster.start(id);
      await cluster.leader();
      await cluster.caughtUp();
    };
    const apply = (pool: number, ...options: string[]) =>
      cluster.proa(["kv", "apply", "-", "--prefix", "app/", ...options], { stdin: `pool: ${pool}\n` });
    const expectRefusals = async (): Promise<void> => {
      const puts = cluster.ids.map((id) =>
        cluster.proa(["put", "k", "v", "-m", "why"], { endpoints: cluster.endpoint(id) }),
      );
      const others = [apply(0, "--fail-on-hotfix"), cluster.proa("kv revert app/pool --rev 1 -m why".split(" "))];
      for (const refused of await Promise.all([...puts, ...others]))
        expect(refused).toMatchObject({ status: 3, stderr: expect.stringContaining("needs feature level 9") });
    };
    await withLogs(cluster, async () => {
      await restart(1, proaBinary());
      for (const id of cluster.ids) {
        await cluster.ok("leader", "transfer", "--to", String(id));
        expect((await apply(id)).stdout).toContain(`rev=${id + 1}\n`);
        await expectRefusals();
      }
      await restart(2, proaBinary());
      expect((await apply(3)).stdout).toContain("rev=4\n");
      await expectRefusals();
      await restart(2, old);
      expect(
        (await cluster.proa("get app/pool --consistency stale".split(" "), { endpoints: cluster.endpoint(2) })).stdout,
      ).toBe("3");

      await restart(2, proaBinary());
      await cluster.ok("cluster", "upgrade");
      expect((await apply(4, "--message", "why", "--no-fail-on-hotfix")).stdout).toContain("rev=5\n");
      const withOld = async (line: string) => (await run(old, [...line.split(" "), "-e", cluster.endpoint(1)])).stdout;
      expect(await withOld("watch app/pool --from 5 --count 1")).toBe("5\tput\tapp/pool\t4\n");
      expect(await withOld("kv history app/pool --limit 1")).toBe("5\tput\t4\n");
    }).finally(() => cluster.stop());
  },
);
