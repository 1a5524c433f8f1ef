/** Members of `proa etcd` beside members of version 0.2.0, which have a service port. */
import { expect } from "bun:test";
import { as, proa, siteTest } from "../helpers/etcd_site.ts";
import { release020, releasedBinary } from "../helpers/released_build.ts";
import { until } from "../helpers/until.ts";

siteTest(
  "a member of version 0.2.0 works with this build, and keeps its service port after the upgrade",
  async (site) => {
    const start = (member: number, program: string): void =>
      site.start(`m${member}`, [program, "etcd", ...site.flags(member, [1, 2])]);
    const putsThroughBoth = async (): Promise<void> => {
      for (const leader of [1, 2]) {
        for (const member of [1, 2]) await site.untilHealthy(member);
        if (!(await site.probe(leader, "/metrics")).includes("\netcd_server_is_leader 1\n"))
          await site.etcdctl(3 - leader, "move-leader", String(leader));
        await site.etcdctl(3 - leader, "put", "k", "v");
      }
    };
    start(1, releasedBinary(release020));
    start(2, proa);
    await putsThroughBoth();
    for (const member of [1, 2]) await site.stop(`m${member}`, "SIGTERM");
    for (const member of [1, 2]) start(member, proa);
    await putsThroughBoth();
    expect(await site.listening("m1")).toContain(`${site.host(1)}:3380`);
    expect(await site.listening("m2")).not.toContain(`${site.host(2)}:3380`);
  },
);

siteTest("a founding member of version 0.2.0 that is slow to respond is not excluded", async (site) => {
  const start = (member: number, program: string): void =>
    site.start(`m${member}`, [program, "etcd", ...site.flags(member, [1, 2, 3])]);
  start(1, releasedBinary(release020));
  await until("m1 listens", async () => (await site.listening("m1")).includes(`${site.host(1)}:2380`));
  site.children.get("m1")?.kill("SIGSTOP");
  for (const member of [2, 3]) start(member, proa);
  await site.untilReady("m2");
  const status = async () =>
    JSON.parse(await site.run("curl", "-s", "--cacert", "peer-ca.crt", ...as("peer"), `${site.peerUrl(2)}/api/status`));
  const { uptime_ms: readyAt } = await status();
  await until(
    "the leader has stopped waiting for absent members",
    async () => (await status()).uptime_ms > readyAt + 3500,
  );
  site.children.get("m1")?.kill("SIGCONT");
  await site.untilHealthy(1);
  expect((await status()).level.agreed).toBe(4);
});
