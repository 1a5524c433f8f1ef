/** A cluster with two spaces whose disks decay under load, and from whose files a secret is erased. */
import { expect, test } from "bun:test";
import { closeSync, openSync, readdirSync, readFileSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type Random, seededRandom } from "../../src/lib/random.ts";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { extendedTest, runsAllSetups } from "../helpers/all_setups.ts";
import { freePort } from "../helpers/free_port.ts";
import { firstSeed } from "../helpers/seeds.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { withHosts } from "./host.ts";

const spaces = ["default", "app"];
const valueBytes = 4000;
/** The number of keys in each space, and of corruptions. */
const count = runsAllSetups ? 1000 : 300;
const keys = Array.from({ length: count }, (_, number) => `k${number}`);
const valueOf = (space: string, key: string): string => `<${space}/${key}>`.padEnd(valueBytes, key);

function filesOf(cluster: EmbeddedCluster, id: number): readonly string[] {
  const paths = readdirSync(cluster.data(id), { recursive: true }).map((name) => join(cluster.data(id), String(name)));
  return paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const descriptor = openSync(path, "r+");
  writeSync(descriptor, bytes, 0, bytes.length, offset);
  closeSync(descriptor);
}

/** Corrupts segments at random positions, but never the last intact copy of a value. */
class Decay {
  private readonly corruptOn = new Map<string, Set<number>>();
  private readonly segments;

  constructor(
    private readonly cluster: EmbeddedCluster,
    private readonly random: Random,
  ) {
    this.segments = cluster.ids.flatMap((id) =>
      filesOf(cluster, id)
        .filter((path) => path.endsWith(".segment"))
        .map((path) => {
          const bytes = readFileSync(path);
          return { id, path, bytes, values: [...bytes.toString("latin1").matchAll(/<\w+\/k\d+>/g)] };
        }),
    );
  }

  /** Flips a bit, or zeroes a block. */
  strike(): void {
    for (const { random } = this; ;) {
      const { id, path, bytes, values } = this.segments[random.integer(0, this.segments.length - 1)];
      const position = random.integer(0, bytes.length - 1);
      const isBlock = random.next() < 0.3;
      const start = isBlock ? position - (position % 4096) : position;
      const end = Math.min(bytes.length, start + (isBlock ? 4096 : 1));
      const marks = values.filter(({ index }) => index < end && index + valueBytes > start).map(([mark]) => mark);
      const nodesOf = (mark: string): Set<number> => new Set([...(this.corruptOn.get(mark) ?? []), id]);
      if (marks.length === 0 || marks.some((mark) => nodesOf(mark).size === this.cluster.ids.length)) continue;
      for (const mark of marks) this.corruptOn.set(mark, nodesOf(mark));
      const flipped = Uint8Array.of(bytes[start] ^ (1 << random.integer(0, 7)));
      return overwrite(path, start, isBlock ? new Uint8Array(end - start) : flipped);
    }
  }

  /** The files that differ from what they were before the first strike. */
  get changed(): readonly string[] {
    return this.segments.flatMap(({ path, bytes }) => (readFileSync(path).equals(bytes) ? [] : path));
  }
}

test(`${count} bit flips and bad blocks on all nodes cause no wrong byte and no failed request (FUZZ_SEED=${firstSeed})`, () =>
  withEmbedded(async (cluster) => {
    await cluster.exits(0, "space create app");
    for (const space of spaces) {
      const client = cluster.client(space);
      await Promise.all(keys.map((key) => client.put(key, valueOf(space, key))));
      await client.admin.erase(); // leaves only values in the segments
    }
    for (const id of cluster.ids) await cluster.restart(id);
    await cluster.client("app").put("warm", "up");
    await cluster.client().put("note", "<entry in the database>");

    const random = seededRandom(firstSeed);
    const decay = new Decay(cluster, random);
    let strikes = 0;
    const load = async (space: string, id: number): Promise<void> => {
      for (const client = cluster.client(space, [id]); strikes < count;) {
        for (let left = 10; left > 0 && strikes < count; left--, strikes++) decay.strike();
        const read = Array.from({ length: 20 }, () => keys[random.integer(0, keys.length - 1)]);
        const [, ...found] = await Promise.all([
          client.put("counter", `${strikes}`),
          ...read.map((key) => client.get(key)),
        ]);
        expect(found.map((value, at) => value.text === valueOf(space, read[at]))).not.toContain(false);
      }
    };
    await Promise.all(cluster.ids.flatMap((id) => spaces.map((space) => load(space, id))));

    const snapshot = filesOf(cluster, 2).find((path) => path.endsWith(".snapshot"));
    overwrite(snapshot, 2000, Uint8Array.of(~readFileSync(snapshot)[2000]));
    for (const path of filesOf(cluster, 2).filter((name) => /raft\.db(-wal)?$/.test(name)))
      for (const { index } of readFileSync(path, "latin1").matchAll(/<entry in the database>/g))
        overwrite(path, index, Buffer.from("!"));

    const first = await cluster.host.run("proa doctor --scrub");
    expect(first.stderr.match(/checked .*: [1-9]\d+ repaired, 0 not repaired/g)).toHaveLength(3);
    expect(first.stdout).toContain("times; check its disk");
    expect(decay.changed).toEqual([]);
    for (const text of ["value repaired", "snapshot repaired", "in raft.db is missing or corrupt"])
      expect(cluster.log(2)).toContain(text);
    const { scrub, health } = JSON.parse((await cluster.proa("doctor --scrub --json")).stdout);
    expect([health, scrub.map(({ repaired, unrepaired }) => repaired + unrepaired)]).toEqual(["healthy", [0, 0, 0]]);
    const { nodes } = JSON.parse(await cluster.ok("cluster", "status", "--json"));
    expect(nodes.map(({ scrubbed_at }) => scrubbed_at).sort()).toEqual(scrub.map(({ ended_at }) => ended_at).sort());
    for (const id of cluster.ids) expect(cluster.log(id)).not.toMatch(/snapshot (loaded|installed)|replica corrupt/);

    await cluster.restart(2);
    const { ended_at: endedAt } = (await cluster.statusOf(2)).scrub.last;
    expect(scrub).toContainEqual(expect.objectContaining({ node: 2, ended_at: endedAt }));
    expect(await (await cluster.fetch(2, "/metrics")).text()).toContain(
      `proa_scrub_last_complete_timestamp_seconds ${Date.parse(endedAt) / 1000}`,
    );
  }));

extendedTest(
  "the replacement of a host warns of a value that is corrupt on every other node",
  withHosts(async (a, b, c) => {
    await a.start(`proa node start --data data --init --advertise ${a.at}`);
    const joining = `PROA_JOIN_TOKEN=${await a.token()} proa node start --data data --join ${a.service} --advertise`;
    for (const host of [b, c]) await host.start(`${joining} ${host.at}`, "is a voter");
    await a.ok(`proa put k '${valueOf("default", "k")}' && proa cluster compact --erase`);
    await c.wipe();
    for (const host of [a, b]) await host.kill().then(() => host.ok("sed -i 's/<default/!default/' data/segments/*"));
    await Promise.all([a, b].map((host) => host.start("proa node start --existing --data data")));
    await a.fails("proa wait ready && proa get k", 9, "checksum mismatch");
    await c.start(`${joining} ${c.at}`, "was replaced, but node");
  }),
);

const noMount = missing(["mount"], { root: true });

test.skipIf(noMount !== null)(
  `the status, the doctor and a removal say that a scrub cannot bypass the page cache${leftOut(noMount)}`,
  () =>
    withEmbedded({ nodes: 2 }, (cluster) =>
      cluster.onSmallDisk(1, "1g", async () => {
        const note = "the scrub cannot bypass the page cache";
        for (const line of ["cluster status", "doctor --scrub"])
          expect((await cluster.proa(line)).stderr).toContain(`${note} on node 1,`);
        expect(JSON.parse(await cluster.ok("cluster", "status", "--json")).nodes[0].scrub_reads_cache).toBe(true);
        expect(await (await fetch(`http://${cluster.endpoint(1)}/metrics`)).text()).toContain(
          "proa_scrub_reads_cache 1",
        );
        expect(await cluster.exits(0, "cluster remove 2 --dry-run")).toContain(`node 1 was not verified (${note})`);
        expect(await cluster.exits(0, "cluster remove 1 --dry-run")).toContain(
          "accepted a recent scrub of node 2 (began ",
        );
      }),
    ),
);

const noEtcdctl = missing(["etcdctl"]);
const etcdPort = await freePort();

test.skipIf(noEtcdctl !== null)(`no file contains a deleted secret after an erasure${leftOut(noEtcdctl)}`, () =>
  withEmbedded({ flagsOf: (id) => (id === 1 ? ["--etcd-port", `${etcdPort}`] : []) }, async (cluster) => {
    const holders = (text: string, ids = cluster.ids): readonly string[] =>
      ids.flatMap((id) => filesOf(cluster, id)).filter((path) => readFileSync(path).includes(text));
    const erase = "cluster compact --erase --space app";
    await cluster.exits(0, "space create app");
    const client = cluster.client("app");
    // In the database, in a segment of values, and in a segment of the log, each beside a value that stays.
    for (const bytes of [20, 2000, 100_000]) {
      await client.put(`secret/${bytes}`, "hunter2".padEnd(bytes, "."));
      await client.put(`public/${bytes}`, "visible".padEnd(bytes, "."));
    }
    await cluster.exits(0, erase);
    await client.put("secret/late", "hunter2".padEnd(100_000, "."));
    const stdin = '{"then":[{"op":"get","key":"secret/20"},{"op":"put","key":"copy","value":"x"}]}';
    expect((await cluster.proa("kv txn --space app", { stdin })).stdout).toContain("hunter2");
    await client.deleteRange({ prefix: "secret/" });
    await client.admin.compact();
    expect(holders("hunter2").length).toBeGreaterThan(5);

    await client.put("later", ""); // a compaction keeps the key names of its last revision
    await cluster.kill(3);
    expect(await cluster.exits(4, erase)).toContain("node 3: no response");
    await cluster.restart(3);
    await cluster.client("app", [3]).get("later");
    expect(await cluster.host.ok(`proa ${erase}`)).toContain("erased on nodes 1, 2 and 3");
    expect([holders("hunter2"), holders("secret/")]).toEqual([[], []]);
    await cluster.restart(2);
    expect((await cluster.client("app", [2]).get("public/100000")).text).toBe("visible".padEnd(100_000, "."));

    const etcdctl = (line: string) =>
      cluster.host.ok(`etcdctl --endpoints 127.0.0.1:${etcdPort} --command-timeout 60s ${line}`);
    const main = cluster.client();
    await main.put("token", "swordfish".padEnd(40_000, "."));
    await main.delete("token");
    await etcdctl(`compact ${(await main.put("marker", "1")).revision}`);
    expect(holders("swordfish", [1])).not.toEqual([]);
    await etcdctl("defrag");
    expect(holders("swordfish", [1])).toEqual([]);

    for (const value of ["first", "second"]) await main.put("note", value);
    await main.admin.removeSpace("app");
    await main.admin.changeSettings({ backup_to: join(cluster.directory, "backups"), backup_recipients: "none" });
    expect(await cluster.exits(0, "cluster compact 1 --erase")).toMatch(/backups are not erased: those in .*backups/);
    expect([holders("visible"), await cluster.ok("kv", "history", "note")]).toEqual([
      [],
      expect.stringContaining("first"),
    ]);
  }),
);
