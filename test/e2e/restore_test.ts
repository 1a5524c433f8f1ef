/** A backup contains all acknowledged writes, and a restored cluster continues from that state. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { seededRandom } from "../../src/lib/random.ts";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { Load, lostKeys } from "../cluster/load.ts";
import { firstSeed } from "../helpers/seeds.ts";
import { until } from "../helpers/until.ts";

const restore = ({ servers }: EmbeddedCluster, id: number, data = `n${id}`): string =>
  `backup restore saved --id ${id} --servers '${servers}' --data ${data}`;

test("a backup under load restores every acknowledged write and its history, in a cluster that the old one rejects", () =>
  withEmbedded(async (cluster) => {
    for (const value of ["1", "2", "3"]) await cluster.ok("put", "counter", value);
    const repeated = "put counter 4 --request-id 1-client.1";
    expect(await cluster.exits(0, repeated)).toBe("ok rev=5\n");
    const load = new Load(cluster, { callers: 4, prefix: "s" });
    await load.progress(40);
    const before = load.acknowledgedCount;
    await cluster.ok("backup", "save", "saved", "--json");
    await load.progress(10);
    const { acknowledged } = await load.stop();
    const old = JSON.parse(await cluster.exits(0, "backup info saved --json"));
    expect(old.keys).toBeGreaterThan(before);

    const ids = new Set<string>();
    const replace = async (id: number): Promise<void> => {
      await cluster.kill(id);
      rmSync(cluster.data(id), { recursive: true });
      ids.add(JSON.parse(await cluster.exits(0, `${restore(cluster, id)} --json`)).cluster_id);
      await cluster.restart(id);
    };
    await replace(3);
    await until("a frame is rejected", async () => (await cluster.statusOf(1)).transport.frames_foreign > 0);
    await cluster.client("default", [1, 2]).put("counter", "old");
    expect(await cluster.statusOf(3)).toMatchObject({ leader: null, applied_index: old.index });

    for (const id of [1, 2]) await replace(id);
    expect([ids.size, ids.has(old.cluster_id)]).toEqual([1, false]);
    await cluster.leader();
    await cluster.caughtUp();
    for (const id of cluster.ids) expect(await lostKeys(cluster, id, acknowledged.slice(0, before))).toEqual([]);
    const proa = (line: string): Promise<string> => cluster.host.ok(`proa ${line}`);
    expect(await proa("kv history counter")).toMatch(
      /^5\tput\t4\t.*\n *4\tput\t3\t.*\n *3\tput\t2\t.*\n *2\tput\t1\t.*$/,
    );
    expect(await proa(repeated)).toBe("ok rev=5"); // the stored response
    const client = cluster.client();
    expect((await client.get("counter", { revision: 3 })).text).toBe("2");
    expect((await client.put("counter", "5")).revision).toBeGreaterThan(1e15);
  }));

test(`corruption anywhere in a backup is detected, and nothing is restored (FUZZ_SEED=${firstSeed})`, () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    for (const key of ["a", "b", "c"]) await cluster.ok("put", key, key.repeat(1000));
    await cluster.exits(0, "backup save saved");
    const file = join(cluster.directory, "saved");
    const [whole, random] = [readFileSync(file), seededRandom(firstSeed)];
    for (let round = 0; round < 6; round++) {
      const at = random.integer(16, whole.length - 1); // a file without its first bytes is foreign
      writeFileSync(file, round === 5 ? whole.subarray(0, at) : whole.with(at, whole[at] ^ (1 << round)));
      expect(await cluster.exits(9, "backup info saved")).toMatch(
        /^proa: error: Cannot use .+\nhint: .*save a new one with proa backup save\n$/,
      );
      await cluster.exits(9, restore(cluster, 1, "restored"));
      expect(readdirSync(cluster.directory)).not.toContain("restored");
    }
    writeFileSync(file, whole);
    await cluster.exits(0, restore(cluster, 1, "restored"));
    expect(await cluster.exits(9, restore(cluster, 1, "restored"))).toContain("is not empty");
  }));
