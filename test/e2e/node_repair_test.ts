/** Repairs that test/long/corruptions_test.ts does not draw: static clusters, and one or two voters. */
import { expect, test } from "bun:test";
import { until } from "../helpers/until.ts";
import { type LocalHost, withHosts } from "./host.ts";

const restart = "proa node start --existing --data data";

/** The repair that `line` suggests when it fails. */
async function suggestedRepair(host: LocalHost, line = restart): Promise<string> {
  const { stderr } = await host.run(line);
  return /proa node repair .*$/m.exec(stderr)?.[0] ?? expect.unreachable(stderr);
}

function startStatic(hosts: readonly LocalHost[], flags = ""): Promise<unknown> {
  const servers = hosts.map(({ at }, index) => `${index + 1},${at}`).join(";");
  const start = (host: LocalHost, index: number): Promise<void> =>
    host.start(`proa node start --data data --id ${index + 1} --servers '${servers}' ${flags}`);
  return Promise.all(hosts.map(start));
}

test(
  "a repair takes a space of two voters from the other voter, and never drops that of a sole voter by itself",
  withHosts(async (a, b, c) => {
    await startStatic([a, b, c]);
    const on = (host: LocalHost, line: string): Promise<string> =>
      host.ok(`export PROA_ENDPOINTS=${host.service}; ${line}`);
    await on(c, "proa space create pair --voters 2,3 && proa space create solo --voters 3");
    await on(c, "for space in default pair solo; do proa put key $space --space $space; done");
    await c.kill();
    await c.ok(String.raw`printf '\006' | dd of=data/raft.db bs=1 seek=18 conv=notrunc status=none`); // read-only for SQLite
    await suggestedRepair(c);
    await c.ok("rm data/raft.db data/raft.db-wal");
    const repair = await suggestedRepair(c);
    expect(await suggestedRepair(c, "proa log verify data")).toBe(repair);
    const { status, stderr } = await c.run(repair);
    expect([status, stderr]).toEqual([3, expect.stringContaining("space solo has no quorum without it")]);
    await on(a, `${/proa space rm solo[^,]*/.exec(stderr)?.[0]} --yes`);
    expect(await c.ok(repair)).toContain("(spaces: default, pair)");
    await c.start(restart);
    expect(await on(c, "proa get key; echo; proa get key --space pair")).toMatch(/^default\s+pair$/);
    await until(
      "a healthy cluster",
      async () => (await a.run(`proa cluster status --check -e ${a.service}`)).status === 0,
    );
  }),
);

test(
  "the repair of one of two voters needs no quorum, and suggests no removal of a space, which would need one",
  withHosts(async (a, b) => {
    await startStatic([a, b], "--election-timeout 3s"); // the leader outlives its follower by that long
    await a.ok(`export PROA_ENDPOINTS=${a.service}; proa space create solo --voters 2 && proa leader transfer --to 1`);
    await b.kill();
    await b.ok("rm data/raft.db data/raft.db-wal");
    await b.fails(`proa node repair --data data -e ${a.service}`, 3, "continue from the other voter");
  }),
);

test(
  "one of two running voters loses its raft.db, and its repair uses the certificate of its last start",
  withHosts(async (a, b) => {
    const tls = `${a.home}/tls`;
    await a.ok(`proa cert ca --dir ${tls} && proa cert node localhost --dir ${tls}`);
    await startStatic([a, b], `--cert ${tls}/localhost.crt`);
    const client = `--cert ${tls}/localhost.crt -e ${a.service}`;
    await a.ok(`proa put key value ${client}`);
    await b.kill("SIGTERM");
    await b.start(restart);
    await b.ok("truncate -s 4096 data/raft.db");
    const repair = await until("the advice of the doctor, or of the node's exit", async () => {
      const { stdout } = await a.run(`proa doctor --scrub ${client}`);
      return /proa node repair .*$/m.exec(stdout + b.log)?.[0];
    });
    await b.ok(repair);
    await b.start(restart);
    expect(await b.ok(`proa get key --cert ${tls}/localhost.crt -e ${b.service}`)).toBe("value");
  }),
);

test(
  "a single node gets its identity, its lock file, its CA and its settings back from its own data",
  withHosts(async (a) => {
    await a.start(`proa node start --init --advertise ${a.at} --data data --snapshot-entries 777`);
    await a.ok("proa put key value && proa node stop --data data && cp -a data intact");
    for (const damage of [
      "rm identity.json",
      `sed -i 's/"node_id":1/"node_id":3/' identity.json`,
      "echo text > lock",
    ]) {
      await a.ok(`cd data && ${damage}`);
      expect(await a.ok(await suggestedRepair(a))).toContain("kept all spaces as they were");
      await a.ok("cmp data/identity.json intact/identity.json && proa log verify data");
    }

    await a.ok("cd data && sed -i s/777/776/ security.json && sed -i 's/127.0.0.1/127.0.0.3/' pki/member.json");
    await a.ok("sed -i '5y/ABCDEFGHabcdefgh/BCDEFGHAbcdefgha/' data/pki/ca.crt");
    const { stdout } = await a.run("proa log verify data --json");
    expect(JSON.parse(stdout)).toMatchObject({ ok: false, refuses_start: false });
    await a.start(restart);
    expect(a.log).toContain("--snapshot-entries 777");
    expect(await a.ok("proa get key")).toBe("value");
    await a.ok("for file in security.json pki/ca.crt pki/member.json; do cmp data/$file intact/$file || exit; done");
  }),
);
