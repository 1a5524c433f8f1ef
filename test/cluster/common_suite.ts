/** Faults under load, which run both in virtual time and on processes. */
import { expect, test } from "bun:test";
import { Load, lostKeys } from "./load.ts";
import { until } from "../helpers/until.ts";
import type { Cluster } from "./cluster.ts";

type OnCluster = (body: (cluster: Cluster) => Promise<void>) => () => Promise<void>;
type Fault = (scene: { cluster: Cluster; leader: number; others: [number, number]; load: Load }) => Promise<void>;

/** `spareTerms` allows for the elections that a busy machine causes. */
export function commonTests(
  onCluster: OnCluster,
  { restMs, spareTerms }: { restMs: number; spareTerms: number },
): void {
  let runs = 0;
  /** Checks that the fault loses no acknowledged write, and raises the term by at most `termsMax`. */
  const underLoad = (termsMax: number, inject: Fault) =>
    onCluster(async (cluster) => {
      const leader = await cluster.leader();
      const { term } = await cluster.statusOf(leader);
      const load = new Load(cluster, { callers: 8, prefix: `run${++runs}`, restMs });
      await load.progress(30);
      await inject({ cluster, leader, others: [(leader % 3) + 1, ((leader + 1) % 3) + 1], load });
      await load.progress(30);
      const { acknowledged } = await load.stop();
      await cluster.caughtUp();
      expect((await cluster.statusOf(leader)).term - term).toBeLessThanOrEqual(termsMax + spareTerms);
      for (const id of cluster.ids) expect(await lostKeys(cluster, id, acknowledged)).toEqual([]);
    });

  test(
    "X2 a paused follower resumes without an election",
    underLoad(0, async ({ cluster, leader, others: [paused] }) => {
      cluster.pause(paused);
      await until(async () =>
        (await cluster.statusOf(leader)).peers.some(({ id, active }) => id === paused && !active),
      );
      cluster.resume(paused);
    }),
  );

  test(
    "X2 a paused leader serves no stale read when it resumes",
    underLoad(2, async ({ cluster, leader, others }) => {
      const key = (id: number): string => `http://${cluster.endpoint(id)}/v1/kv/x`;
      expect((await fetch(key(leader), { method: "PUT", body: "old" })).status).toBe(200);
      expect(await (await fetch(`${key(leader)}?consistency=lease`)).text()).toBe("old"); // starts its lease
      await cluster.isolate(leader); // or it would learn of its successor before it sees the reads
      cluster.pause(leader);
      expect((await fetch(key(await cluster.leader(others)), { method: "PUT", body: "new" })).status).toBe(200);
      const reads = ["lease", "linearizable"].map((mode) => fetch(`${key(leader)}?consistency=${mode}`));
      expect(await cluster.status(leader)).toBe(null); // meanwhile the reads reach its port
      cluster.resume(leader);
      await cluster.heal();
      for (const read of reads) expect(await (await read).text()).toBe("new");
    }),
  );

  test(
    "a leader that can send but not receive is replaced",
    underLoad(2, async ({ cluster, leader, others }) => {
      await cluster.cut(others.map((from) => ({ from, to: leader })));
      await cluster.leader(others);
      await cluster.heal();
    }),
  );

  test(
    "every acknowledged write survives killing all nodes during writes",
    underLoad(Infinity, async ({ cluster, load }) => {
      for (let round = 0; round < 2; round++) {
        await load.progress(30);
        await Promise.all(cluster.ids.map((id) => cluster.kill(id)));
        for (const id of cluster.ids) cluster.start(id);
      }
    }),
  );
}
