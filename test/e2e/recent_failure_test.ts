/** A change that follows a crash at once, before any leader has noticed it, must not make a quorum need the dead node. */
import { expect, test } from "bun:test";
import { proaBinary } from "../helpers/binary.ts";
import { until } from "../helpers/until.ts";
import { type RealCluster, stableLeader, withCluster } from "./cluster.ts";

proaBinary();

async function succeeds(cluster: RealCluster, line: string): Promise<void> {
  const { status, stderr } = await cluster.proa([...line.split(" "), "--timeout", "30s"]);
  expect([line, status, stderr]).toEqual([line, 0, ""]);
}

async function leaderFirst(cluster: RealCluster): Promise<readonly number[]> {
  const leader = await cluster.leader();
  return [leader, ...cluster.ids.filter((id) => id !== leader)];
}

test("the last live follower is not removed, and the error names the dead one", () =>
  withCluster(
    async (cluster) => {
      const [, dead = 0, live = 0] = await leaderFirst(cluster);
      await cluster.kill(dead);
      const { status, stderr } = await cluster.proa(["cluster", "remove", `${live}`, "--timeout", "5s"]);
      expect([status, stderr]).toEqual([
        3,
        expect.stringContaining(`error: Cannot change the members: node ${dead} does not respond`),
      ]);
      await succeeds(cluster, "kv put a 1");
    },
    3,
    stableLeader,
  ));

for (const [outcome, flags, status, text] of [
  ["is rejected if the leaders cannot notice the crash in time", stableLeader, 3, "does not respond"],
  ["waits if the leaders notice the crash", [], 0, "is still moving"],
] as const) {
  test(`moving a space to its leader and a dead node ${outcome}`, () =>
    withCluster(
      async (cluster) => {
        const [leader = 0, dead = 0] = await leaderFirst(cluster);
        await succeeds(cluster, "space create s");
        await succeeds(cluster, "kv put a 1 --space s");
        await until("the space has the same leader", async () => {
          return (await cluster.proa(["leader", "transfer", "--space", "s", "--to", `${leader}`])).status === 0;
        });
        await cluster.kill(dead);
        const moved = await cluster.proa(["space", "set", "s", "--voters", `${leader},${dead}`, "--timeout", "8s"]);
        expect([moved.status, moved.stderr]).toEqual([status, expect.stringContaining(text)]);
        await succeeds(cluster, "kv put a 2 --space s");
      },
      3,
      flags,
    ));
}
