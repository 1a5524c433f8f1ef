/** Applies, reverts and searches in a cluster in which one node still runs 0.5.0. */
import { expect, test } from "bun:test";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { obstacleToReleasedBuilds, release050, releasedBinary } from "../helpers/released_build.ts";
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
      const undo = await cluster.proa("kv revert --prefix large/ --rev 1 --until 2".split(" "));
      expect(undo).toMatchObject({
        status: 0,
        stdout: "restored 0 keys, deleted 300 rev=6\n",
        stderr: expect.stringContaining("took 3 revisions"),
      });
    }).finally(() => cluster.stop());
  },
);
