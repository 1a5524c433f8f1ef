/** The library on connections that break with requests in flight, while leaders crash. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { firstSeed } from "../helpers/seeds.ts";

test(`each write is applied once, and watches see it once and in order (FUZZ_SEED=${firstSeed})`, () =>
  inVirtualTime(async ({ cluster, world, client: reader }) => {
    const random = seededRandom(firstSeed);
    const endpoints = cluster.endpoints.split(",");
    const clients = Array.from({ length: 3 }, () => connect({ endpoints, timeoutMs: 120_000 }));
    const watching = clients.map(async (client) => {
      const seen: string[] = [];
      for await (const { revision, events } of client.watch({ prefix: "" }, { from: 1 })) {
        if (events[0]?.now?.keyText === "end") return seen;
        for (const { now } of events) seen.push(`${revision} ${now?.keyText}`);
      }
    });
    const written: { revision: number; key: string }[] = [];
    let isCutting = true;
    const writing = clients.map(async (client, at) => {
      for (let count = 0; isCutting; count++) {
        const key = `${at}/${count}`;
        written.push({ key, revision: (await client.put(key, "")).revision });
      }
    });
    for (let cut = 1; cut <= 10; cut++) {
      await world.sleep(random.integer(5, 30));
      const { id } = await cluster.agreedLeader();
      await Promise.all(cluster.ids.map((each) => cluster.setHandlers(each, cluster.handlersOf(each))));
      if (cut !== 5) continue;
      cluster.kill(id);
      cluster.start(id);
      await world.sleep(100);
    }
    isCutting = false;
    await Promise.all(writing);
    await reader.put("end", "");
    const expected = written.sort((a, b) => a.revision - b.revision).map(({ revision, key }) => `${revision} ${key}`);
    expect(expected.length).toBeGreaterThan(2);
    expect(await Promise.all(watching)).toEqual([expected, expected, expected]);
    for (const client of clients) client.close();
  }));
