/** A cluster with TLS, users and two spaces whose disks decay under load, and from whose files a secret is erased. */
import { expect, test } from "bun:test";
import { closeSync, openSync, readdirSync, readFileSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/connect.ts";
import { type Random, seededRandom } from "../../src/lib/random.ts";
import { nightlyTest } from "../helpers/all_setups.ts";
import { freePort } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { type LocalHost, pki, withHosts } from "./host.ts";

const spaces = ["default", "app"];
const valueBytes = 4000;
const keys = Array.from({ length: 1000 }, (_, number) => `k${number}`);
const markOf = (space: string, key: string): string => `<${space}/${key}>`;
const valueOf = (space: string, key: string): string => markOf(space, key).padEnd(valueBytes, key);
const dataOf = (host: LocalHost): string => join(host.home, pki, "..");

async function startCluster([first, ...others]: readonly LocalHost[], firstFlags = ""): Promise<void> {
  await first.start(`proa node start --init --advertise ${first.at} ${firstFlags}`);
  const joining = `PROA_JOIN_TOKEN=${await first.token()} proa node start --join ${first.service} --advertise`;
  for (const host of others) await host.start(`${joining} ${host.at}`, "is a voter");
  await first.ok("proa space create app");
}

function clientOf(host: LocalHost, space: string) {
  const [ca, cert, key] = ["ca.crt", "root.crt", "root.key"].map((name) => join(host.home, pki, name));
  return connect({ endpoints: [host.service], space, tls: { ca, cert, key }, timeoutMs: 60_000 });
}

function filesOf(host: LocalHost): readonly string[] {
  const paths = readdirSync(dataOf(host), { recursive: true }).map((name) => join(dataOf(host), String(name)));
  return paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

function overwrite(path: string, offset: number, bytes: Uint8Array): void {
  const descriptor = openSync(path, "r+");
  writeSync(descriptor, bytes, 0, bytes.length, offset);
  closeSync(descriptor);
}

/** Corrupts segments at random positions, but never the last intact copy of a value. */
class Decay {
  private readonly corruptOn = new Map<string, Set<LocalHost>>();
  private readonly segments;

  constructor(
    private readonly hosts: readonly LocalHost[],
    private readonly random: Random,
  ) {
    this.segments = hosts.flatMap((host) =>
      filesOf(host)
        .filter((path) => path.endsWith(".segment"))
        .map((path) => {
          const bytes = readFileSync(path);
          return { host, path, bytes, values: [...bytes.toString("latin1").matchAll(/<\w+\/k\d+>/g)] };
        }),
    );
  }

  /** Flips a bit, or zeroes a block. */
  strike(): void {
    for (const { random } = this; ;) {
      const { host, path, bytes, values } = this.segments[random.integer(0, this.segments.length - 1)];
      const position = random.integer(0, bytes.length - 1);
      const isBlock = random.next() < 0.3;
      const start = isBlock ? position - (position % 4096) : position;
      const end = Math.min(bytes.length, start + (isBlock ? 4096 : 1));
      const marks = values.filter(({ index }) => index < end && index + valueBytes > start).map(([mark]) => mark);
      const hostsOf = (mark: string): Set<LocalHost> => new Set([...(this.corruptOn.get(mark) ?? []), host]);
      if (marks.length === 0 || marks.some((mark) => hostsOf(mark).size === this.hosts.length)) continue;
      for (const mark of marks) this.corruptOn.set(mark, hostsOf(mark));
      const flipped = Uint8Array.of(bytes[start] ^ (1 << random.integer(0, 7)));
      return overwrite(path, start, isBlock ? new Uint8Array(end - start) : flipped);
    }
  }

  /** The files that differ from what they were before the first strike. */
  get changed(): readonly string[] {
    return this.segments.flatMap(({ path, bytes }) => (readFileSync(path).equals(bytes) ? [] : path));
  }
}

test(
  "1,000 bit flips and bad blocks on all nodes cause no wrong byte and no failed request",
  withHosts(async (...hosts) => {
    const [a, b] = hosts;
    await startCluster(hosts);
    for (const space of spaces) {
      const client = clientOf(a, space);
      await Promise.all(keys.map((key) => client.put(key, valueOf(space, key))));
      await client.close();
      await a.ok(`proa cluster compact --erase --space ${space}`); // leaves only values in the segments
    }
    await Promise.all(hosts.map((host) => host.kill()));
    await Promise.all(hosts.map((host) => host.start("proa node start --existing"))); // with empty caches
    await a.ok("proa wait ready && proa put --space app warm up && proa put note '<entry in the database>'");

    const random = seededRandom(85);
    const decay = new Decay(hosts, random);
    const clients = hosts.flatMap((host) => spaces.map((space) => ({ space, client: clientOf(host, space) })));
    let strikes = 0;
    const load = async ({ space, client }: (typeof clients)[number]): Promise<void> => {
      while (strikes < 1000) {
        for (let left = 2; left > 0 && strikes < 1000; left--, strikes++) decay.strike();
        const read = Array.from({ length: 4 }, () => keys[random.integer(0, keys.length - 1)]);
        const [, ...found] = await Promise.all([
          client.put("counter", `${strikes}`),
          ...read.map((key) => client.get(key)),
        ]);
        expect(found.map((value, at) => value.text === valueOf(space, read[at]))).not.toContain(false);
      }
    };
    await Promise.all(clients.map(load));
    await Promise.all(clients.map(({ client }) => client.close()));

    const snapshot = filesOf(b).find((path) => path.endsWith(".snapshot"));
    overwrite(snapshot, 2000, Uint8Array.of(~readFileSync(snapshot)[2000]));
    for (const path of filesOf(b).filter((name) => /raft\.db(-wal)?$/.test(name)))
      for (const { index } of readFileSync(path, "latin1").matchAll(/<entry in the database>/g))
        overwrite(path, index, Buffer.from("!"));

    const first = await b.run("proa doctor --scrub");
    expect(first.stderr.match(/checked .*: [1-9]\d+ repaired, 0 not repaired/g)).toHaveLength(3);
    expect(first.stdout).toContain("times; check its disk");
    expect(decay.changed).toEqual([]);
    for (const text of ["value repaired", "snapshot repaired", "in raft.db is missing or corrupt"])
      expect(b.log).toContain(text);
    const { scrub, health } = JSON.parse((await a.run("proa doctor --scrub --json")).stdout);
    expect([health, scrub.map(({ repaired, unrepaired }) => repaired + unrepaired)]).toEqual(["healthy", [0, 0, 0]]);
    const { nodes } = JSON.parse(await a.ok("proa cluster status --json"));
    expect(nodes.map(({ scrubbed_at }) => scrubbed_at).sort()).toEqual(scrub.map(({ ended_at }) => ended_at).sort());
    for (const { log } of hosts) expect(log).not.toMatch(/snapshot installed|replica corrupt/);

    await b.kill();
    await b.start("proa node start --existing");
    const status = JSON.parse(await b.ok(`proa node status --json`));
    expect(scrub.map(({ ended_at }) => ended_at)).toContain(status.scrub.last.ended_at);
    const credentials = `--cacert ${pki}/ca.crt --cert ${pki}/root.crt --key ${pki}/root.key`;
    expect(await b.ok(`curl -s ${credentials} https://${b.service}/metrics`)).toContain(
      `proa_scrub_last_complete_timestamp_seconds ${Date.parse(status.scrub.last.ended_at) / 1000}`,
    );
  }),
);

nightlyTest(
  "a value that is corrupt on every node is named, and a removal and a replacement warn of it",
  withHosts(async (...hosts) => {
    const [a, b, c] = hosts;
    await startCluster(hosts);
    for (const key of ["k7", "k8"]) await a.ok(`proa put --space app ${key} '${valueOf("app", key)}'`);
    await a.ok("proa cluster compact --erase --space app");
    const token = await a.token();
    for (const host of hosts) {
      await host.kill();
      const path = filesOf(host).find((name) => readFileSync(name).includes(markOf("app", "k7")));
      overwrite(path, readFileSync(path).indexOf(markOf("app", "k7")), Buffer.from("!"));
    }
    await Promise.all(hosts.map((host) => host.start("proa node start --existing")));
    await a.ok("proa wait ready && proa get --space app k8");
    await a.fails("proa get --space app k7", 9, "checksum mismatch");
    expect((await a.run("proa doctor")).stdout).toMatch(/intact copy of k7 \(revision \d+\) in space app/);
    await a.fails("proa cluster remove 3 --dry-run --quiet", 0, "nodes 1 and 2 were not verified");
    await c.wipe();
    await c.start(
      `PROA_JOIN_TOKEN=${token} proa node start --join ${b.service} --advertise ${c.at}`,
      "was replaced, but node",
    );
  }),
);

const noEtcdctl = missing(["etcdctl"]);

test.skipIf(noEtcdctl !== null)(
  `no file of any node contains a deleted secret after an erasure${leftOut(noEtcdctl)}`,
  withHosts(async (...hosts) => {
    const [a, b, c] = hosts;
    const etcdPort = await freePort();
    await startCluster(hosts, `--etcd-port ${etcdPort}`);
    const holders = (text: string, searched: readonly LocalHost[] = hosts): readonly string[] =>
      searched.flatMap(filesOf).filter((path) => readFileSync(path).includes(text));
    const client = clientOf(b, "app");
    // In the database, in a segment of values, and in a segment of the log, each beside a value that stays.
    for (const bytes of [20, 2000, 100_000]) {
      await client.put(`secret/${bytes}`, "hunter2".padEnd(bytes, "."));
      await client.put(`public/${bytes}`, "visible".padEnd(bytes, "."));
    }
    await a.ok("proa cluster compact --erase --space app");
    await client.put("secret/late", "hunter2".padEnd(100_000, "."));
    await a.ok(
      `echo '{"then":[{"op":"get","key":"secret/20"},{"op":"put","key":"copy","value":"x"}]}' | proa kv txn --space app`,
    );
    await a.ok("proa kv del --space app --prefix secret/ --yes && proa cluster compact --space app");
    expect(holders("hunter2").length).toBeGreaterThan(5);

    await client.put("later", ""); // a compaction keeps the key names of its last revision
    await c.kill();
    await b.fails("proa cluster compact --erase --space app", 4, "node 3: no response");
    await c.start("proa node start --existing");
    await c.ok("proa wait ready");
    expect(await b.ok("proa cluster compact --erase --space app")).toContain("erased on nodes 1, 2 and 3");
    expect([holders("hunter2"), holders("secret/")]).toEqual([[], []]);
    await client.close();
    await b.kill();
    await b.start("proa node start --existing");
    expect(await b.ok(`proa get --space app public/100000 -e ${b.service}`)).toBe("visible".padEnd(100_000, "."));

    const credentials = `--cacert ${pki}/ca.crt --cert ${pki}/root.crt --key ${pki}/root.key`;
    const etcdctl = `etcdctl --endpoints https://127.0.0.1:${etcdPort} ${credentials} --command-timeout 60s`;
    await a.ok(`${etcdctl} put token ${"swordfish".padEnd(40_000, ".")} && ${etcdctl} del token`);
    const { header } = JSON.parse(await a.ok(`${etcdctl} put marker 1 -w json`));
    await a.ok(`${etcdctl} compact ${header.revision}`);
    expect(holders("swordfish", [a])).not.toEqual([]);
    await a.ok(`${etcdctl} defrag`);
    expect(holders("swordfish", [a])).toEqual([]);

    await a.ok("proa put note first && proa put note second && proa space rm app --yes");
    await a.ok(`proa cluster set backup_to=${join(a.home, "backups")}`);
    expect((await a.run("proa cluster compact 1 --erase")).stderr).toMatch(
      /backups are not erased: those in .*backups/,
    );
    expect([holders("visible"), await a.ok("proa kv history note")]).toEqual([[], expect.stringContaining("first")]);
  }),
);
