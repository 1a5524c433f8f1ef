/** The library on real sockets that break in place of a response, while leaders change. `FUZZ_SEED` selects the cuts. */
import { expect, test } from "bun:test";
import process from "node:process";
import { seededRandom } from "../../src/lib/random.ts";
import { type Client, connect } from "../../src/mod.ts";
import { Load } from "../cluster/load.ts";
import { type ProcessCluster, withCluster } from "../cluster/process_cluster.ts";
import { relaysBefore } from "../e2e/relays.ts";
import { CounterLoad } from "../helpers/counter_load.ts";

const seed = Number(process.env["FUZZ_SEED"] ?? 1);
const timeoutMs = 60_000;

interface Scene {
  readonly cluster: ProcessCluster;
  /** Has no relay before it. */
  readonly direct: Client;
  /** Each loses its connection in place of a share of the responses. */
  readonly clients: readonly Client[];
}

test(
  `each acknowledged increment is applied once while responses are lost and leaders crash (seed ${seed})`,
  () =>
    withCuts(0.2, async ({ cluster, direct, clients }) => {
      const load = new CounterLoad();
      let crashes = Promise.resolve();
      load.onAcknowledged = () => {
        if (load.acknowledged.size % 100 === 50) crashes = crashes.then(() => crashLeader(cluster));
      };
      await Promise.all(clients.map((client, at) => load.run(client, { name: `client-${at}`, count: 100 })));
      await crashes;
      expect(await load.problems(direct)).toEqual([]);
      expect(load.acknowledged.size).toBeGreaterThan(load.givenUp.size);
    }),
  1_200_000,
);

test(
  `watches receive every event once and in order while connections break and leaders change (seed ${seed})`,
  () =>
    withCuts(0.02, async ({ cluster, direct, clients }) => {
      const watch = async (client: Client): Promise<string[]> => {
        const seen: string[] = [];
        for await (const { revision, events } of client.watch({ prefix: "" }, { from: 1 })) {
          if (events[0]?.now?.keyText === "end") break;
          seen.push(...events.map(({ now }) => `${revision} ${now?.keyText}`));
        }
        return seen;
      };
      const write = async (): Promise<string[]> => {
        const load = new Load(cluster, { callers: 16, prefix: "event" });
        try {
          for (let change = 1; change <= 20; change++) {
            const goal = load.acknowledgedCount + 200;
            while (load.acknowledgedCount < goal) await load.progress(1);
            if (change % 5 === 0) await crashLeader(cluster);
            else await cluster.proa(["leader", "transfer"]); // may fail while the other nodes catch up
          }
        } finally {
          await load.stop();
        }
        const end = await direct.put("end", "");
        return (await Array.fromAsync(direct.scan({ prefix: "event" })))
          .filter(({ modRevision }) => modRevision < end.revision)
          .sort((a, b) => a.modRevision - b.modRevision)
          .map(({ modRevision, keyText }) => `${modRevision} ${keyText}`);
      };
      const [written, ...watched] = await Promise.all([write(), ...clients.map(watch)]);
      for (const seen of watched) expect(seen).toEqual(written);
    }),
  1_200_000,
);

function withCuts(cutRate: number, body: (scene: Scene) => Promise<void>): Promise<void> {
  return withCluster(async (cluster) => {
    const relays = await relaysBefore(cluster, { random: seededRandom(seed), cutRate });
    const endpoints = relays.map(({ endpoint }) => endpoint);
    const clients = Array.from({ length: 6 }, () => connect({ endpoints, timeoutMs }));
    using direct = connect({ endpoints: cluster.endpoints.split(","), timeoutMs });
    try {
      await body({ cluster, direct, clients });
      expect(relays.some(({ cuts }) => cuts > 0)).toBe(true);
    } finally {
      for (const client of clients) client.close();
      for (const relay of relays) relay.stop();
    }
  });
}

async function crashLeader(cluster: ProcessCluster): Promise<void> {
  const leader = await cluster.leader();
  await cluster.kill(leader);
  cluster.start(leader);
}
