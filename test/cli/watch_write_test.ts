/** `proa kv watch --write` against a real node. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import type { Client } from "../../src/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { type Finished, run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { enableUsers, passwords } from "../service/users.ts";
import { proa } from "./in_process.ts";
import { proaCommand } from "./proa.ts";

interface Scene {
  readonly client: Client;
  /** Runs `proa kv watch` with the words of `line`, and `--exec` if a command is given. */
  readonly watch: (line: string, reload?: string) => Promise<Finished>;
  /** The output of a script in a mount namespace of its own, in which `p` is proa with `-q`. */
  readonly shell: (script: string) => Promise<string>;
  readonly at: (name: string) => string;
  /** The content of every file under `out`, except the record. */
  readonly tree: () => Record<string, string>;
}

const [program, ...before] = proaCommand;
const notRoot = missing(["unshare", "setpriv", "setfacl"], { root: true });
const once = "--prefix app/ --write out --count 1";

function withScene(body: (scene: Scene) => Promise<void>): Promise<void> {
  return withSingleNode(({ client, endpoint }) =>
    inTempDirectory(async (cwd) => {
      const at = (name: string): string => join(cwd, name);
      const watch = (line: string, reload?: string): Promise<Finished> => {
        const args = ["kv", "watch", ...line.split(" "), ...(reload === undefined ? [] : ["--exec", reload])];
        const options = { cwd, env: { PROA_ENDPOINTS: endpoint } };
        const endsAlone = reload === undefined && !line.includes("--count 2");
        return endsAlone ? proa(args, options) : run(program, [...before, ...args], options);
      };
      const shell = async (script: string): Promise<string> => {
        const text = `exec 2>&1; p() { $AS ${proaCommand.join(" ")} -q "$@"; }\n${script}`;
        return (await run("unshare", ["-m", "sh", "-c", text], { cwd, env: { PROA_ENDPOINTS: endpoint } })).stdout;
      };
      const tree = (): Record<string, string> => {
        const names = fs.readdirSync(at("out"), { recursive: true, encoding: "utf8" });
        const files = names.filter(
          (name) => !name.startsWith("..proa-watch-") && fs.lstatSync(at(`out/${name}`)).isFile(),
        );
        return Object.fromEntries(files.map((name) => [name, fs.readFileSync(at(`out/${name}`), "utf8")]));
      };
      fs.mkdirSync(at("out"));
      await body({ client, watch, shell, at, tree });
    }),
  );
}

const putAll = (client: Client, values: Record<string, string>) =>
  client.txn({ then: Object.entries(values).map(([name, value]) => ({ put: `app/${name}`, value })) });

test("the reload runs after all files of a revision, and only if a file has changed", () =>
  withScene(async ({ client, watch, at }) => {
    await putAll(client, { a: "1", b: "1" });
    const reload = 'echo "$PROA_REVISION $(cat out/a out/b)" >>log';
    const running = watch("--prefix app/ --write out --count 2", reload);
    await until(() => fs.existsSync(at("log")));
    await putAll(client, { a: "1" });
    await putAll(client, { a: "2", b: "2" });
    expect((await running).stdout).toBe("rev=2 written=2 removed=0\nrev=4 written=2 removed=0\n");
    expect((await watch(once, reload)).stdout).toBe("rev=4 written=0 removed=0\n");
    expect(fs.readFileSync(at("log"), "utf8")).toBe("2 11\n4 22\n");
  }));

test("a reload that failed or was killed runs again in the next run", () =>
  withScene(async ({ client, watch, at }) => {
    await client.put("k", "1");
    const line = "k --write out/file --count 1";
    expect((await watch(`${line} --retries 1 --retry-pause 1ms`, "echo >>tries; false")).status).toBe(7);
    expect(fs.readFileSync(at("tries"), "utf8")).toBe("\n\n");
    expect((await watch(line, "kill -9 $PPID")).status).toBe(null);
    expect((await watch(line, "echo reloaded")).stdout).toBe("rev=2 written=0 removed=0\nreloaded\n");
    expect((await watch(line, "echo reloaded")).stdout).toBe("rev=2 written=0 removed=0\n");
    expect(fs.readdirSync(at("out"))).toEqual(["file"]);
  }));

test("a key that was deleted between two runs loses its file, and other files stay", () =>
  withScene(async ({ client, watch, at, tree }) => {
    await putAll(client, { a: "1", "b/c/d": "1", "e/f": "1", g: "1" });
    await client.put("other/h", "of another watch");
    await watch(once);
    await watch("--prefix other/ --write out --count 1");
    fs.writeFileSync(at("out/e/own"), "mine");
    await client.deleteRange({ prefix: "app/" });
    await putAll(client, { "a/x": "now a directory", b: "now a file" });
    expect(await watch(once)).toMatchObject({ status: 0, stdout: "rev=5 written=2 removed=4\n", stderr: "" });
    expect(tree()).toEqual({ "a/x": "now a directory", b: "now a file", "e/own": "mine", h: "of another watch" });
  }));

test("a key that cannot be a file is skipped, and no key leaves the directory", () =>
  withScene(async ({ client, watch, at, tree }) => {
    await putAll(client, { "moved/secret": "1" });
    await watch(once);
    fs.renameSync(at("out/moved"), at("outside"));
    for (const [name, target] of [
      ["moved", "../outside"],
      ["link", "../outside/secret"],
    ])
      fs.symlinkSync(target, at(`out/${name}`));
    await client.delete("app/moved/secret");
    const longest = "n".repeat(255);
    const skipped = [
      "../up",
      "/root",
      "dir/",
      "a/b",
      "link",
      "moved/new",
      `${longest}n`,
      `${longest}/`.repeat(4) + "x",
    ];
    await putAll(client, Object.fromEntries(["a", longest, ...skipped].map((name) => [name, "v"])));
    await client.put(Buffer.from("app/\xff", "latin1"), "v");
    const { status, stderr } = await watch(once);
    expect([status, stderr.match(/^proa: warning: skipped the key app\//gm)?.length]).toEqual([6, skipped.length + 1]);
    expect(tree()).toMatchObject({ a: "v", [longest]: "v" });
    expect(fs.readdirSync(at("")).sort()).toEqual(["out", "outside"]);
    expect([fs.readdirSync(at("outside")), fs.readFileSync(at("outside/secret"), "utf8")]).toEqual([["secret"], "1"]);
  }));

test("a missing single key leaves its file, with a warning", () =>
  withScene(async ({ watch, at, tree }) => {
    fs.writeFileSync(at("out/file"), "old");
    const { status, stderr } = await watch("k --write out/file --count 1 --timeout 2s", "touch out/reloaded");
    expect(stderr).toStartWith("proa: warning: the key does not exist at revision 1, so out/file is unchanged\n");
    expect([status, tree()]).toEqual([124, { file: "old" }]);
  }));

test("reads version 1 of the record, and distrusts its paths", () =>
  withScene(async ({ watch, at, tree }) => {
    for (const name of ["out/old", "kept"]) fs.writeFileSync(at(name), "");
    fs.writeFileSync(at("out/..proa-watch-11cd0952"), '{"version":1,"reload":true,"files":["old","../kept"]}\n');
    expect((await watch(once, "echo reloaded")).stdout).toBe("rev=1 written=0 removed=1\nreloaded\n");
    expect([tree(), fs.existsSync(at("kept"))]).toEqual([{}, true]);
  }));

test("keeps the files of a record that names another lineage", () =>
  withScene(async ({ client, watch, at, tree }) => {
    await putAll(client, { new: "2" });
    fs.writeFileSync(at("out/old"), "1");
    fs.writeFileSync(at("out/..proa-watch-11cd0952"), '{"version":1,"reload":false,"files":["old"],"lineage":"ab"}\n');
    expect((await watch(once)).stderr).toContain("written from another cluster");
    expect(tree()).toEqual({ old: "1", new: "2" });
  }));

test("--write rejects the flags that select events", () =>
  withScene(async ({ watch }) => {
    const lines = ["k --from 1", "k --only put", "k --prev", "k --cursor c", "--start a", "--end a", "--count 1"];
    const ends = await Promise.all(lines.map((line) => watch(`${line} --write out/file`)));
    expect(ends.map(({ status }) => status)).toEqual(lines.map(() => 2));
  }));

test("a watch and a wait end at once if their user may not read the keys", () =>
  withSingleNode((node) =>
    inTempDirectory(async (cwd) => {
      await enableUsers(node);
      const env = { PROA_ENDPOINTS: node.endpoint, PROA_USER: `reader:${passwords.reader}` };
      const statusOf = async (line: string) => (await proa(line.split(" "), { cwd, env })).status;
      expect([await statusOf("wait key other --gone"), await statusOf("wait key app/a --gone")]).toEqual([8, 0]);
      expect(await statusOf(`kv watch ${once.replace("app/", "other/")}`)).toBe(8);
      expect(await statusOf(`kv watch ${once} --allow-empty`)).toBe(0);
    }),
  ));

test("the next run removes the temporary files of a killed one, and no others", () =>
  withScene(async ({ client, watch, at, tree }) => {
    await putAll(client, { "sub/a": "1" });
    await watch(once);
    const id = fs
      .readdirSync(at("out"))
      .find((name) => name.startsWith("..proa-watch-"))
      ?.slice("..proa-watch-".length);
    for (const name of [`..proa${id}.abcdef.tmp`, `sub/..proa${id}.abcdef.tmp`, "..proa1234.abcdef.tmp"])
      fs.writeFileSync(at(`out/${name}`), "secret");
    await watch(once);
    expect(tree()).toEqual({ "sub/a": "1", "..proa1234.abcdef.tmp": "secret" });
  }));

test("keys whose names no file system merges create only their files and temporary files", () =>
  withScene(async ({ client, watch, at }) => {
    await putAll(client, { "a.yml": "1", "b.yml": "2" });
    const created = new Set<string>();
    const watcher = fs.watch(at("out"), (_event, name) => created.add(name));
    await watch(once);
    await until(() => created.has("b.yml")).finally(() => watcher.close());
    expect([...created].filter((name) => !/^\.\.proa(?:-watch-|.*\.tmp$)/.test(name))).toEqual(["a.yml", "b.yml"]);
  }));

test("a directory that is removed during the watch is written again, and a file in its place is an error", () =>
  withScene(async ({ client, watch, at, tree }) => {
    await putAll(client, { a: "1", b: "1" });
    const running = watch("--prefix app/ --write out --count 2");
    await until(() => fs.existsSync(at("out/a")) && fs.existsSync(at("out/b")));
    fs.rmSync(at("out"), { recursive: true });
    await putAll(client, { a: "2" });
    expect([(await running).stderr, tree()]).toEqual(["", { a: "2", b: "1" }]);
    expect((await watch("--prefix app/ --write out/a --count 1")).stderr).toContain("out/a: it is not a directory");
  }));

/** Prepares a batch that removes, replaces and creates files, and swaps files with directories. `state` lists everything. */
const mixedBatch = `state() { find out -printf '%p %m\\n' | sort; grep -r '' out | cut -c-200 | sort; }
  txn() { printf 'then %s\\n' "$@" | p kv txn >/dev/null; }
  write() { p kv watch ${once} --exec 'echo reloaded'; }
  txn 'put app/a 1' 'put app/b/c 1' 'put app/kept 1' 'put app/old/gone 1' 'put app/z 1'; write >/dev/null
  txn 'del app/a' 'del app/b/c' 'del app/old/gone' 'put app/a/x 2' 'put app/b 2' 'put app/kept 2' 'put app/new/y 2' 'put app/z 2'`;
const listFiles = "echo $(find out -type f ! -name '..proa-watch-*' | sort | xargs grep '') $(find out -empty)";
const afterMixedBatch = "out/a/x:2 out/b:2 out/kept:2 out/new/y:2 out/z:2";

test.skipIf(notRoot !== null)(
  `a batch that fails changes nothing, and the next run completes it${leftOut(notRoot)}`,
  () =>
    withScene(async ({ shell }) => {
      const output = await shell(`mount -t tmpfs -o size=1m,nr_inodes=100,mode=755 none out; ${mixedBatch}
      attempt() { state >before; write 2>&1 | grep -o 'E[A-Z]\\{4,\\}\\|reloaded'; state | diff before -; }
      mount -o remount,size=$((8 * $(getconf PAGESIZE))) out; attempt
      mount -o remount,size=1m,nr_inodes=13 out; attempt
      mount -o remount,nr_inodes=100 out; mount --bind out/z out/z; attempt
      mount -o remount,nr_inodes=17 out; attempt # no inode is left for the hard link that would restore a file
      mount -o remount,nr_inodes=100 out; umount out/z
      chmod 555 out/old; AS='setpriv --bounding-set -dac_override'; attempt
      AS=; write; ${listFiles}`);
      expect(output.trim().split("\n")).toEqual([
        "ENOSPC",
        "ENOSPC",
        "EBUSY",
        "EBUSY",
        "EACCES",
        "reloaded",
        afterMixedBatch,
      ]);
    }),
);

test.skipIf(notRoot !== null)(
  `a batch undoes local edits and deletes, and restores the former access${leftOut(notRoot)}`,
  () =>
    withScene(async ({ client, watch, shell, at, tree }) => {
      await putAll(client, { a: "1", b: "1", c: "1", "sub/d": "1" });
      await watch(once);
      await shell(
        "chown 7:8 out/a; chmod 600 out/a; chmod 700 out/sub; chmod 750 out; setfacl -m u:9:rX out/a out/sub",
      );
      const access = (): Promise<string> => shell("getfacl out out/a out/sub out/sub/d; ls -A out");
      const isSettled = (): boolean => fs.readFileSync(at("out/..proa-watch-11cd0952")).includes('"reload":false');
      const former = await access();
      await putAll(client, { c: "2" });
      const running = watch("--prefix app/ --write out --count 3", "touch loaded$(cat out/c)");
      await until(() => fs.existsSync(at("loaded2")) && isSettled());
      fs.rmSync(at("out/a"));
      fs.writeFileSync(at("out/b"), "x");
      await putAll(client, { c: "3" });
      await until(() => fs.existsSync(at("loaded3")) && isSettled());
      expect([tree(), await access()]).toEqual([{ a: "1", b: "1", c: "3", "sub/d": "1" }, former]);
      fs.renameSync(at("out"), at("moved"));
      await putAll(client, { c: "4" });
      await running;
      expect([tree(), await access()]).toEqual([{ a: "1", b: "1", c: "4", "sub/d": "1" }, former]);
    }),
);

test("a burst of puts causes few reloads, and the last one has the last value", () =>
  withScene(async ({ client, watch, at }) => {
    await client.put("k", "0");
    const running = watch("k --write out/file", "echo $(cat out/file) >>log; ! grep -qx 100 out/file");
    await until(() => fs.existsSync(at("log")));
    for (let value = 1; value <= 100; value++) await client.put("k", String(value));
    await running;
    const loaded = fs.readFileSync(at("log"), "utf8").trim().split("\n");
    expect(loaded.at(-1)).toBe("100");
    expect(loaded.length).toBeLessThan(20);
  }));

test("new files and directories honour the umask, and an existing file keeps its mode", () =>
  withScene(async ({ client, watch, at }) => {
    for (const name of ["new", "old", "folder/new"]) await client.put(`app/${name}`, "secret");
    fs.writeFileSync(at("out/old"), "");
    for (const name of ["out", "out/old"]) fs.chmodSync(at(name), 0o755);
    const umask = process.umask(0o027);
    await watch(once).finally(() => process.umask(umask));
    const modes = ["new", "old", "folder", "folder/new"].map((name) => fs.statSync(at(`out/${name}`)).mode & 0o777);
    expect(modes).toEqual([0o640, 0o755, 0o750, 0o640]);
  }));

test("an empty prefix and a prefix without a separator write nothing", () =>
  withScene(async ({ client, watch, at }) => {
    await client.put("app-admin/password", "secret");
    for (const prefix of ["--prefix=", "--prefix app", "app --prefix", "--prefix 617070 --key-encoding hex"])
      expect((await watch(`${prefix} --write out --count 1`)).status, prefix).toBe(2);
    expect(fs.readdirSync(at("out"))).toEqual([]);
    expect((await watch("--prefix app --allow-unseparated-prefix --write out --count 1")).status).toBe(0);
  }));

test("a single batch fails if the prefix has no keys, unless it removes their files", () =>
  withScene(async ({ client, watch, tree }) => {
    expect([(await watch(once)).status, (await watch(`${once} --allow-empty`)).status]).toEqual([5, 0]);
    await putAll(client, { a: "1", "folder/": "" });
    expect((await watch(once)).status).toBe(0);
    await client.deleteRange({ prefix: "app/" });
    expect([(await watch(once)).status, tree()]).toEqual([0, {}]);
  }));

test("a path that names a format other than JSON or YAML is rejected, unless it is a directory", () =>
  withScene(async ({ client, watch, at }) => {
    await client.put("app/a", "1");
    for (const path of ["app.env", ".env.production", "app.toml", "app.jsonl"]) {
      const statusOf = async (target: string) => (await watch(`--prefix app/ --write ${target} --count 1`)).status;
      expect([path, await statusOf(path), fs.existsSync(at(path))]).toEqual([path, 2, false]);
      expect([await statusOf(`${path}/`), await statusOf(path)]).toEqual([0, 0]);
      expect(fs.readFileSync(at(`${path}/a`), "utf8")).toBe("1");
    }
  }));
