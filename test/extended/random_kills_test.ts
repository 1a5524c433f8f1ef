/** Nodes are killed at random moments while clients write. `FUZZ_SEED` selects the victims and the moments. */
import { expect, test } from "bun:test";
import { seededRandom } from "../../src/lib/random.ts";
import { Load, lostKeys } from "../cluster/load.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { firstSeed as seed } from "../helpers/seeds.ts";
import { until } from "../helpers/until.ts";

const rounds = 20;
/** Snapshots are frequent, so that nodes also die while they take, send and install them. */
const flags = ["--snapshot-entries", "50", "--snapshot-size", "1MiB"];

test(
  `random kills of some or all nodes lose no acknowledged write and corrupt no directory (FUZZ_SEED=${seed})`,
  () =>
    withCluster(
      async (cluster) => {
        const random = seededRandom(seed);
        const load = new Load(cluster, { callers: 16, prefix: "k" });
        const kill = (id: number): Promise<void> => {
          expect(cluster.isRunning(id), `node ${id} has exited by itself`).toBe(true);
          return cluster.kill(id);
        };
        const someWrites = async (): Promise<void> => {
          const goal = load.acknowledgedCount + random.integer(1, 500);
          while (load.acknowledgedCount < goal) await load.progress(1);
        };
        try {
          for (let round = 0; round < rounds; round++) {
            await someWrites();
            const first = random.integer(1, cluster.ids.length);
            const victims = cluster.ids.filter((id) => id === first || random.next() < 0.4);
            await Promise.all(victims.map(kill));
            if (victims.length === 1) await someWrites();
            for (const id of victims) {
              const logged = cluster.log(id).length;
              cluster.start(id);
              if (random.next() >= 0.2) continue;
              await until(`node ${id} is starting`, () => cluster.log(id).length > logged);
              await kill(id);
              cluster.start(id);
            }
          }
          await someWrites();
        } finally {
          await load.stop();
        }
        const { acknowledged } = await load.stop();
        await cluster.caughtUp();
        for (const id of cluster.ids) expect(await lostKeys(cluster, id, acknowledged)).toEqual([]);
        await Promise.all(cluster.ids.map(kill));
        for (const id of cluster.ids)
          expect(await cluster.proa(["log", "verify", cluster.data(id)])).toMatchObject({ status: 0 });
      },
      3,
      flags,
    ),
  1_200_000,
);
