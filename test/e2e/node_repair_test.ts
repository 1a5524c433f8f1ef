/** Repairs that test/long/corruptions_test.ts does not draw: static clusters, and one or two voters. */
import { expect, test } from "bun:test";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { until } from "../helpers/until.ts";
import { withEmbeddedHosts } from "./embedded_host.ts";
import type { Host } from "./host.ts";

const restart = "proa node start --existing --data data";

/** The repair that `line` suggests when it fails. */
async function suggestedRepair(host: Host, line = restart): Promise<string> {
  const { stderr } = await host.run(line);
  return /proa node repair .*$/m.exec(stderr)?.[0] ?? expect.unreachable(stderr);
}

test("a repair takes a space of two voters from the other voter, and never drops that of a sole voter by itself", () =>
  withEmbedded({ programs: { 3: [proaBinary()] } }, async (cluster) => {
    const { host } = cluster;
    for (const line of ["pair --voters 2,3", "solo --voters 3"]) await cluster.exits(0, `space create ${line}`);
    for (const space of ["default", "pair", "solo"]) await cluster.client(space, [3]).put("key", space);
    await cluster.kill(3);
    delete host.options.env["PROA_ENDPOINTS"];
    const start = "proa node start --existing --data n3";
    await host.ok(String.raw`printf '\006' | dd of=n3/raft.db bs=1 seek=18 conv=notrunc status=none`); // read-only for SQLite
    await suggestedRepair(host, start);
    await host.ok("rm n3/raft.db n3/raft.db-wal");
    const repair = await suggestedRepair(host, start);
    expect(await cluster.exits(5, "log verify n3")).toContain(repair);
    await cluster.leader([1, 2]);
    const refusal = await cluster.exits(3, "node repair --data n3");
    expect(refusal).toContain("space solo has no quorum without it");
    await cluster.exits(0, `${/(?<=proa )space rm solo[^,]*/.exec(refusal)[0]} --yes`);
    expect(await host.ok(repair)).toContain("(spaces: default, pair)");
    await cluster.restart(3);
    for (const space of ["default", "pair"]) expect((await cluster.client(space, [3]).get("key")).text).toBe(space);
    await until("a healthy cluster", async () => (await cluster.proa("cluster status --check")).status === 0);
  }));

test("a repair that fails after it has stopped the node says so, with the command that starts the node", () =>
  withEmbedded({ programs: { 3: [proaBinary()] } }, async (cluster) => {
    await cluster.caughtUp();
    await cluster.host.ok("rm -rf n3/snapshots && touch n3/snapshots");
    const { stderr } = await cluster.proa("node repair --data n3 --json");
    expect(JSON.parse(stderr).error.hint).toMatch(/has stopped the node; .* proa node start --existing --data \S*n3$/);
    expect((await cluster.proa("node repair --data n3")).stderr).not.toContain("stopped the node");
  }));

test("a repair keeps the large values of a space whose only voter is the repaired node", () =>
  withEmbedded({}, async (cluster) => {
    const value = "v".repeat(100_000); // stored in a segment
    await cluster.exits(0, "space create solo --voters 3");
    for (const space of ["default", "solo"]) await cluster.client(space).put("key", value);
    await cluster.kill(3);
    await cluster.leader([1, 2]);
    await cluster.exits(0, "node repair --data n3");
    await cluster.restart(3);
    for (const space of ["default", "solo"]) expect((await cluster.client(space, [3]).get("key")).text).toBe(value);
  }));

test("the repair of one of two voters needs no quorum, and suggests no removal of a space, which would need one", () =>
  // The leader outlives its follower by an election timeout.
  withEmbedded({ nodes: 2, flags: ["--election-timeout", "3s"] }, async (cluster) => {
    await cluster.exits(0, "space create solo --voters 2");
    await cluster.makeLeader(1);
    await cluster.kill(2);
    await cluster.host.ok("rm n2/raft.db");
    expect(await cluster.exits(3, "node repair --data n2")).toContain("continue from the other voter");
  }));

test(
  "one of two running voters loses its raft.db, and its repair uses the certificate of its last start",
  withEmbeddedHosts(async (a, b) => {
    const tls = `${a.home}/tls`;
    await a.ok(`proa cert ca --dir ${tls} && proa cert node localhost --dir ${tls}`);
    const flags = `--data ~/data --servers '1,${a.at};2,${b.at}' --cert ${tls}/localhost.crt --heartbeat 300ms`;
    await Promise.all([a, b].map((host, at) => host.embed(`--id ${at + 1} ${flags}`)));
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
    await b.embed("--existing --data ~/data");
    expect(await b.ok(`proa get key --cert ${tls}/localhost.crt -e ${b.service}`)).toBe("value");
  }),
);

test(
  "a single node gets its identity, its lock file, its CA and its settings back from its own data",
  withEmbeddedHosts(async (a) => {
    await a.init("--data ~/data --snapshot-entries 777");
    await a.ok("proa put key value");
    await a.kill("SIGTERM");
    await a.ok("cp -a data intact");
    for (const damage of [
      "rm identity.json",
      `sed -i 's/"node_id":1/"node_id":3/' identity.json`,
      "echo text > lock",
    ]) {
      await a.ok(`cd data && ${damage}`);
      expect(await a.ok(await suggestedRepair(a))).toContain("kept all spaces as they were");
      await a.ok("cmp data/identity.json intact/identity.json");
      await a.ok("proa log verify data");
    }

    await a.ok("cd data && sed -i s/777/776/ security.json && sed -i 's/127.0.0.1/127.0.0.3/' pki/member.json");
    await a.ok("sed -i '5y/ABCDEFGHabcdefgh/BCDEFGHAbcdefgha/' data/pki/ca.crt");
    const { stdout } = await a.run("proa log verify data --json");
    expect(JSON.parse(stdout)).toMatchObject({ ok: false, refuses_start: false });
    await a.start(restart);
    expect(a.log).toContain("--snapshot-entries 777");
    expect(await a.ok("proa get key")).toBe("value");
    await a.ok("for file in pki/ca.crt pki/member.json; do cmp data/$file intact/$file || exit; done");
    // The first start was embedded, and recorded no level.
    await a.ok("diff -I level -I checksum data/security.json intact/security.json");
  }),
);
