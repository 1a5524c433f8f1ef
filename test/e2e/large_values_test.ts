/** The tools that read or create a data directory, with values in segments. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../helpers/until.ts";
import { type LocalHost, withHosts } from "./host.ts";

const keyCount = 24;
/** Values of 40 KB are stored as log payloads, and those of 2 KB by a checkpoint. */
const valueOf = (name: string, bytes = 40_000): string => `<${name}>`.padEnd(bytes, name);

function start(host: LocalHost, data: string, servers = `1,${host.at}`, id = 1): Promise<void> {
  host.options.env["PROA_ENDPOINTS"] = host.service;
  return host.start(`proa node start --id ${id} --data ${data} --servers '${servers}' --snapshot-size 128KiB`);
}

async function put(host: LocalHost, key: string, value: string): Promise<void> {
  writeFileSync(join(host.home, "value"), value);
  await host.ok(`proa put ${key} - < value`);
}

async function fill(host: LocalHost, space = "default"): Promise<void> {
  const pairs = Array.from({ length: keyCount }, (_, n) => ({
    key: `k${n}`,
    value: valueOf(`${space}${n}`, n % 2 ? 2000 : 40_000),
  }));
  writeFileSync(join(host.home, "pairs.jsonl"), pairs.map((pair) => `${JSON.stringify(pair)}\n`).join(""));
  await host.ok(`proa kv import pairs.jsonl --space ${space}`);
}

/** Writes until a checkpoint covers all earlier writes, and the log has dropped them. */
async function checkpoint(host: LocalHost): Promise<void> {
  const snapshots = (): number => host.log.split("snapshot taken").length;
  const wanted = snapshots() + 2;
  await until("two snapshots", () => put(host, "filler", valueOf("filler", 200_000)).then(() => snapshots() >= wanted));
}

/** Changes one byte of each copy of a value, and returns the name of a segment that has one. */
function corrupt(host: LocalHost, name: string): string {
  const directory = join(host.home, "data/segments");
  const files = readdirSync(directory).filter((file) => {
    const bytes = readFileSync(join(directory, file));
    const at = bytes.indexOf(`<${name}>`);
    if (at >= 0) writeFileSync(join(directory, file), bytes.fill(0, at + 100, at + 101));
    return at >= 0;
  });
  expect(files).toHaveLength(1);
  return files[0] ?? "";
}

const contents = (host: LocalHost, space = "default"): Promise<string> =>
  host.ok(`proa kv export --space ${space} | grep '"key"' | cksum`);
const fingerprint = "find data -type f -exec cksum {} + | sort";

test(
  "saving, restoring and recovering keep the large values of all spaces",
  withHosts(async (a) => {
    await start(a, "data");
    await a.ok("proa space create team");
    for (const space of ["default", "team"]) await fill(a, space);
    await checkpoint(a);
    await put(a, "last", valueOf("last"));
    await a.ok("proa put last @value --space team");
    const expected = [await contents(a), await contents(a, "team")];
    await a.ok("proa backup save team.snapshot --space team && proa node stop --data data");

    const before = await a.ok(fingerprint);
    await a.ok("chmod -R a-w data/segments data/snapshots && proa log verify data && proa log diff data data");
    expect(await a.ok("proa log show data")).toContain("put last (40000 B)");
    expect(await a.ok("proa log show data --space team")).toContain("put last (40000 B)");
    await a.ok("proa backup save one.snapshot --data data && proa backup save --all all --data data");
    expect(await a.ok(`chmod -R u+w data && ${fingerprint}`)).toBe(before);
    await a.ok("gzip one.snapshot && proa backup info one.snapshot.gz && proa node recover --yes --data data");
    for (const [file, data] of [
      ["one.snapshot.gz", "one"],
      ["all", "each"],
      ["team.snapshot", "team"],
    ])
      await a.ok(`proa backup restore ${file} --data ${data} --id 1 --servers 1,${a.at}`);

    for (const data of ["data", "one", "each", "team", "data.old"]) {
      expect(Number(await a.ok(`cat ${data}/snapshots/0-* | wc -c`))).toBeLessThan(20_000);
      await a.ok(`proa log verify ${data}`);
      await start(a, data);
      if (data === "team") expect(await contents(a)).toBe(expected[1] ?? "");
      else expect([await contents(a), await contents(a, "team")]).toEqual(expected);
      await a.kill();
    }
  }),
);

test(
  "a rescue leaves out only the corrupt values, and names them",
  withHosts(async (a) => {
    await start(a, "data");
    await put(a, "changed", valueOf("old"));
    await put(a, "changed", valueOf("new"));
    await fill(a);
    await checkpoint(a);
    await a.ok("proa node stop --data data");

    const file = corrupt(a, "old");
    await a.fails("proa log verify data", 7, `of ${file}`);
    await a.fails(
      "proa backup save history.snapshot --data data",
      9,
      'revision 2 of the key "changed" (checksum mismatch',
    );
    await a.fails("proa backup save history.snapshot --data data", 9, "the history before revision 3");
    corrupt(a, "default4");
    await a.fails("proa backup save key.snapshot --data data", 9, 'the key "k4" (checksum mismatch');
    expect((await a.run("proa node recover --yes --data data")).stderr).toContain('the key "k4"');
    for (const name of ["history", "key"])
      await a.ok(`proa backup restore ${name}.snapshot --data ${name} --id 1 --servers 1,${a.at}`);

    for (const data of ["history", "key", "data"]) {
      await a.ok(`proa log verify ${data}`);
      await start(a, data);
      const keys = (await a.ok("proa kv export")).match(/"key":"k\d+"/g) ?? [];
      expect([keys.length, keys.includes('"key":"k4"')]).toEqual(
        data === "history" ? [keyCount, true] : [keyCount - 1, false],
      );
      expect(await a.ok(`proa get changed ${data === "history" ? "--rev 3" : ""}`)).toBe(valueOf("new"));
      await a.kill();
    }
  }),
);

test(
  "a rescue ends before an entry that is corrupt, or that needs a corrupt value",
  withHosts(async (a) => {
    await start(a, "data");
    await put(a, "read", valueOf("read", 2000));
    await checkpoint(a);
    await a.ok("proa node stop --data data");
    await a.start(`proa node start --data data --id 1 --servers 1,${a.at}`);
    await a.ok("proa put before 1");
    await a.ok("printf 'if value read > 0\\nthen put after 1\\n' | proa kv txn --must");
    await put(a, "last", valueOf("last"));
    await a.kill();

    const payload = `of ${corrupt(a, "last")} is missing or corrupt`;
    await a.fails("proa log verify data", 7, payload);
    await a.fails("proa backup save rescued.snapshot --data data", 9, payload);
    corrupt(a, "read");
    await a.fails("proa backup save rescued.snapshot --data data", 9, "it reads the value");
    await a.ok(`proa backup restore rescued.snapshot --data new --id 1 --servers 1,${a.at}`);
    await start(a, "new");
    expect((await a.ok("proa kv export")).match(/"key":"\w+"/g)).toEqual(['"key":"before"', '"key":"filler"']);
  }),
);

test(
  "a node never completes a backup that has a corrupt value",
  withHosts(async (a) => {
    await start(a, "data");
    await fill(a);
    await checkpoint(a);
    await a.ok("proa node stop --data data");
    corrupt(a, "default4");
    await start(a, "data");
    await a.fails("proa backup save backup.snapshot", 9, "corrupt");
    expect(readdirSync(a.home).filter((name) => name.startsWith("backup"))).toEqual([]);
  }),
);

test(
  "a repair keeps the old segments, and replaces corrupt values",
  withHosts(async (a, b, c) => {
    const servers = [a, b, c].map((host, at) => `${at + 1},${host.at}`).join(";");
    await Promise.all([a, b, c].map((host, at) => start(host, "data", servers, at + 1)));
    await c.ok("proa wait ready && proa cluster upgrade --yes");
    await fill(c);
    await checkpoint(c);
    const expected = await contents(c);
    await c.ok("proa node stop --data data");
    corrupt(c, "default4");
    await c.fails("proa log verify data", 7, "run proa node repair --data");
    const segments = await c.ok("cd data/segments && cksum *");
    await c.ok(`proa node repair --data data -e ${a.service},${b.service}`);
    await start(c, "data", servers, 3);
    await c.logs("snapshot taken");
    expect(await contents(c)).toBe(expected);
    expect(await c.ok("cd data/before-repair/segments && cksum *")).toBe(segments);
    await c.fails("proa backup save old.snapshot --data data/before-repair", 9, 'the key "k4"');
  }),
);
