/** The stop of an assembled node. A timer that is left would keep a program with an embedded node alive. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

test("a stopped node leaves no timer behind", () =>
  inVirtualTime(async ({ world, client, leader, follower, newSession }) => {
    await client.admin.createSpace({ name: "s", voters: null });
    await client.admin.changeSettings({ backup_to: "/backups", backup_recipients: "none", backup_interval: "1h" });
    for (const space of ["default", "s"]) {
      const session = newSession({ space });
      await session.library.put("leased", "v", { ttlMs: 60_000 });
      for (const host of [leader, follower]) {
        await session.etcd(host, "KV/Put", { key: Buffer.from("k") });
        await session.etcd(host, "KV/Range", { key: Buffer.from("k") });
        void session.http(host, { method: "GET", path: "/v1/watch?key=absent" }).catch(() => undefined);
      }
    }
    await world.sleep(500);
    const timerCounts: number[] = [];
    const kill = world.kill.bind(world);
    for (const host of [follower, leader]) {
      const { clock } = host.service.context.platform;
      // The simulator ends the process after the last step of the stop, and discards its timers.
      world.kill = (...args) => {
        timerCounts.push(clock.timerCount);
        kill(...args);
      };
      world.disableRestart(host);
      await world.wholeNodeOf(host)?.stop();
    }
    expect(timerCounts).toEqual([0, 0]);
  }));
