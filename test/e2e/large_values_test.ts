/** The tools that read or create a data directory, with values in segments and with lost or corrupt files. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type EmbeddedCluster, withEmbedded } from "../cluster/embedded_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

const keys = Array.from({ length: 8 }, (_, number) => `k${number}`);
const spaces = ["default", "team"];
/** Values of 40 KB are stored as log payloads, and those of 2 KB by a checkpoint. */
const valueOf = (name: string, bytes = 40_000): string => `<${name}>`.padEnd(bytes, name);

async function fill(cluster: EmbeddedCluster, space = "default"): Promise<void> {
  const client = cluster.client(space);
  if (space !== "default") await cluster.client().admin.createSpace({ name: space });
  for (const [at, key] of keys.entries()) await client.put(key, valueOf(`${space}${at}`, at % 2 ? 2000 : 40_000));
}

/** Gives two spaces a checkpoint, segments, and a later entry in a segment. */
async function fillSpaces(cluster: EmbeddedCluster): Promise<void> {
  for (const space of spaces) await fill(cluster, space);
  await cluster.compactLogs(1);
  await cluster.restart(1); // leaves only the later entries in the write-ahead log
  for (const space of spaces) await cluster.client(space).put("last", valueOf("last"));
}

/** Changes one byte of a value, and returns the name of its segment. */
function corrupt(cluster: EmbeddedCluster, name: string, id = 1): string {
  const directory = join(cluster.data(id), "segments");
  const files = readdirSync(directory).filter((file) => {
    const bytes = readFileSync(join(directory, file));
    const at = bytes.indexOf(`<${name}>`);
    if (at >= 0) writeFileSync(join(directory, file), bytes.fill(0, at + 100, at + 101));
    return at >= 0;
  });
  expect(files).toHaveLength(1);
  return files[0];
}

async function contents(cluster: EmbeddedCluster, space = "default", id = 1): Promise<Record<string, string>> {
  const { items } = await cluster.client(space, [id]).range({});
  return Object.fromEntries(items.map(({ key, text }) => [Buffer.from(key).toString(), text]));
}

const restore = (cluster: EmbeddedCluster, file: string, data: string): Promise<string> =>
  cluster.exits(0, `backup restore ${file} --data ${data} --id 1 --servers ${cluster.servers}`);

async function startOn(cluster: EmbeddedCluster, data: string): Promise<void> {
  await cluster.kill(1);
  await cluster.exits(0, `log verify ${data}`);
  await cluster.restart(1, join(cluster.directory, data));
}

/** Stops node 1. The result replaces its directory by what a kill would have left, and damages that. */
async function keepKilled(cluster: EmbeddedCluster): Promise<(damage: string) => Promise<string>> {
  const { last_index: last } = await cluster.statusOf(1);
  const note = join(cluster.data(1), "raft.db-committed");
  await until("the commit note", () => Number.parseInt(readFileSync(note, "utf8")) >= last);
  await cluster.host.ok("cp -a n1 kept && rm kept/raft.db-reserve");
  await cluster.kill(1);
  return (damage) => cluster.host.ok(`rm -rf n1 rescued*; cp -a kept n1; cd n1; ${damage}`);
}

test("saving, restoring and recovering keep the large values of all spaces", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const { host } = cluster;
    await fillSpaces(cluster);
    const expected = [await contents(cluster), await contents(cluster, "team")];
    await cluster.exits(0, "backup save team.snapshot --space team");
    await cluster.kill(1);

    const fingerprint = "find n1 -type f -exec cksum {} + | sort";
    const before = await host.ok(`chmod -R a-w n1/segments n1/snapshots && ${fingerprint}`);
    for (const space of spaces)
      expect(await cluster.exits(0, `log show n1 --space ${space}`)).toContain("put last (40000 B)");
    for (const line of ["log verify n1", "log diff n1 n1", "backup save --all all --data n1"])
      await cluster.exits(0, line);
    await host.ok("proa backup save one.snapshot --data n1 && gzip one.snapshot");
    expect(await host.ok(`chmod -R u+w n1 && ${fingerprint}`)).toBe(before);
    for (const line of ["backup info one.snapshot.gz", "node recover --yes --data n1"]) await cluster.exits(0, line);
    for (const [data, file] of Object.entries({ one: "one.snapshot.gz", each: "all", team: "team.snapshot" }))
      await restore(cluster, file, data);

    for (const data of ["n1", "one", "each", "team", "n1.old"]) {
      expect(Number(await host.ok(`cat ${data}/snapshots/0-* | wc -c`))).toBeLessThan(5000);
      await startOn(cluster, data);
      if (data === "team") expect(await contents(cluster)).toEqual(expected[1]);
      else expect([await contents(cluster), await contents(cluster, "team")]).toEqual(expected);
    }
  }));

test("a rescue leaves out only the corrupt values, and names them", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    for (const name of ["old", "new"]) await cluster.client().put("changed", valueOf(name));
    await fill(cluster);
    const { k4, ...others } = await contents(cluster);
    await cluster.compactLogs(1);
    await cluster.kill(1);

    const file = corrupt(cluster, "old");
    expect(await cluster.exits(7, "log verify n1")).toContain(`of ${file}`);
    const report = await cluster.exits(9, "backup save history.snapshot --data n1");
    for (const text of ['revision 2 of the key "changed" (checksum mismatch', "the history before revision 3"])
      expect(report).toContain(text);
    corrupt(cluster, "default4");
    expect(await cluster.exits(9, "backup save key.snapshot --data n1")).toContain('the key "k4" (checksum mismatch');
    expect(await cluster.exits(0, "node recover --yes --data n1")).toContain('the key "k4"');
    for (const name of ["history", "key"]) await restore(cluster, `${name}.snapshot`, name);

    for (const data of ["key", "n1", "history"]) {
      await startOn(cluster, data);
      expect(await contents(cluster)).toEqual(data === "history" ? { k4, ...others } : others);
    }
    expect((await cluster.client().get("changed", { revision: 3 })).text).toBe(valueOf("new"));
  }));

test("a rescue ends before an entry that is corrupt, or that needs a corrupt value", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const client = cluster.client();
    await client.put("read", valueOf("read", 2000));
    await cluster.compactLogs(1);
    await client.put("before", "1");
    expect((await cluster.proa("kv txn --must", { stdin: "if value read > 0\nthen put after 1\n" })).status).toBe(0);
    await client.put("last", valueOf("last"));
    await cluster.kill(1);

    const payload = `of ${corrupt(cluster, "last")} is missing or corrupt`;
    expect(await cluster.exits(7, "log verify n1")).toContain(payload);
    expect(await cluster.exits(9, "backup save rescued --data n1")).toContain(payload);
    corrupt(cluster, "read");
    expect(await cluster.exits(9, "backup save rescued --data n1")).toContain("it reads the value");
    await restore(cluster, "rescued", "new");
    await startOn(cluster, "new");
    expect(await contents(cluster)).toEqual({ before: "1" });
  }));

test("a rescue saves the snapshots of a lost log, and names the losses of every space", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    await fillSpaces(cluster);
    const reset = await keepKilled(cluster);
    const save = "backup save rescued --data n1";
    for (const damage of [": >raft.db", ": >raft.db; rm raft.db-wal", "rm raft.db*", "echo text >raft.db"]) {
      await reset(damage);
      expect((await rejection(cluster.embed(1))).hint).toContain("proa backup save FILE --data DIR");
      expect(await cluster.exits(9, save)).toContain("left out the log");
      const saved = readFileSync(join(cluster.directory, "rescued"), "latin1").match(/<(default|team)\d>/g);
      expect([damage, saved.length]).toEqual([damage, 2 * keys.length]);
    }
    await reset("rm raft.db raft.db-wal snapshots/1-*");
    const withoutSpace = await cluster.proa(save);
    expect(withoutSpace.stdout).toContain("missing: the log was committed up to index");
    expect(withoutSpace.stderr).toContain("it has no log or snapshot of the space team");
    expect(withoutSpace.stderr).toMatch(/error: .*left out the log.*; these spaces are missing: team/);
    expect(await cluster.exits(5, "node recover --data n1 --yes")).toContain("proa backup save FILE --data DIR");
    await reset("rm segments/*-1.segment");
    expect(await cluster.exits(9, save)).toMatch(
      /"k0" .*0-1\.segment.*in the space team: left out .*"k0" .*1-1\.segment/,
    );
    await reset("rm raft.db-wal");
    const partial = await cluster.exits(0, save);
    expect(partial).toContain("missing: the log was committed up to index");
    expect(partial).not.toContain("nothing follows");
    await reset("truncate -s 100 snapshots/0-*");
    expect(await cluster.exits(5, save)).toContain("corrupt or missing");
    for (const [file, hint] of Object.entries({ "identity.json": "put back the", "raft.db": "put raft.db back" })) {
      await reset(`rm ${file}`);
      expect((await cluster.proa("log verify n1")).stderr).toContain(`hint: ${hint}`);
    }
  }));

test("log verify, a start and a rescue agree about a lost or truncated log without a snapshot", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    for (const value of ["1", "marker", "3"]) await cluster.client().put("k", value);
    const reset = await keepKilled(cluster);
    for (const [damage, exit] of Object.entries({ "rm raft.db": 5, "truncate -s 5000 raft.db": 9, ": >raft.db": 9 })) {
      await cluster.host.ok(`rm -rf stopped; cp -a n1 stopped; cd stopped; ${damage}`);
      expect(await cluster.exits(exit, "backup save none --data stopped")).toContain("nothing can be saved from this");
    }
    await reset(": >raft.db"); // the write-ahead log of the first run has every page
    expect(await cluster.exits(7, "log verify n1")).toContain("raft.db is missing");
    expect((await rejection(cluster.embed(1))).message).toContain("raft.db is missing");

    await reset("truncate -s $(grep -abo marker raft.db-wal | head -n 1 | cut -d: -f1) raft.db-wal");
    const loss = /ends at entry \d+, but entry \d+ was committed/;
    expect(await cluster.exits(7, "log verify n1")).toMatch(loss);
    expect((await rejection(cluster.embed(1))).message).toMatch(loss);
  }));

test("a member that has lost raft.db-wal keeps its snapshot for a rescue until it has caught up", () =>
  withEmbedded({ nodes: 2 }, async (cluster) => {
    const { host } = cluster;
    const client = cluster.client();
    await client.put("first", "1");
    await cluster.restart(1);
    for (const key of ["large", "small"]) await client.put(key, valueOf(key, key === "large" ? 50_000 : 10));
    await cluster.caughtUp();
    await cluster.compactLogs(1);
    await client.put("small", "1");
    const reset = await keepKilled(cluster);
    await cluster.kill(2);
    await reset("rm raft.db-wal");
    expect(await cluster.exits(7, "log verify n1")).toContain("raft.db-wal is lost");

    const files = await host.ok("ls n1/snapshots/*.snapshot n1/segments/*");
    await cluster.restart(1);
    await cluster.kill(1);
    expect(await host.ok("ls n1/snapshots/*.snapshot n1/segments/*")).toBe(files);
    expect(await cluster.exits(0, "backup save rescued --data n1 --json")).toMatch(/"keys": ?3/);

    for (const id of cluster.ids) cluster.start(id);
    await until("the removal of the snapshot", () => readdirSync(join(cluster.data(1), "snapshots")).length === 0);
    expect((await contents(cluster)).large).toHaveLength(50_000);
  }));

test("a repair keeps the old segments, and replaces corrupt values", () =>
  withEmbedded(async (cluster) => {
    await fill(cluster);
    const expected = await contents(cluster, "default", 3);
    await cluster.compactLogs(3);
    await cluster.kill(3);
    corrupt(cluster, "default4", 3);
    expect(await cluster.exits(7, "log verify n3")).toContain("run proa node repair --data");
    const segments = await cluster.host.ok("cd n3/segments && cksum *");
    await cluster.exits(0, "node repair --data n3");
    const logged = cluster.log(3).length;
    cluster.start(3);
    await until("a checkpoint", () => cluster.log(3).includes("snapshot taken", logged));
    expect(await contents(cluster, "default", 3)).toEqual(expected);
    expect(await cluster.host.ok("cd n3/before-repair/segments && cksum *")).toBe(segments);
    expect(await cluster.exits(9, "backup save old --data n3/before-repair")).toContain('the key "k4"');
  }));
