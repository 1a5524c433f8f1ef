/** `proa kv watch --write` as a process against a real node. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import type { Client } from "../../src/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { type Finished, run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { proaCommand } from "./proa.ts";

interface Scene {
  readonly client: Client;
  /** Runs `proa kv watch` with the words of `line`, and `--exec` if a command is given. */
  readonly watch: (line: string, reload?: string) => Promise<Finished>;
  readonly at: (name: string) => string;
  /** The content of every file under `out`, except the record. */
  readonly tree: () => Record<string, string>;
}

const [program, ...before] = proaCommand;
const once = "--prefix app/ --write out --count 1";

function withScene(body: (scene: Scene) => Promise<void>): () => Promise<void> {
  return () =>
    withSingleNode(({ client, endpoint }) =>
      inTempDirectory(async (cwd) => {
        const at = (name: string): string => join(cwd, name);
        const watch = (line: string, reload?: string): Promise<Finished> => {
          const args = ["kv", "watch", ...line.split(" "), ...(reload === undefined ? [] : ["--exec", reload])];
          return run(program, [...before, ...args], { cwd, env: { PROA_ENDPOINTS: endpoint } });
        };
        const tree = (): Record<string, string> => {
          const names = fs.readdirSync(at("out"), { recursive: true, encoding: "utf8" });
          const files = names.filter(
            (name) => !name.startsWith("..proa-watch-") && fs.lstatSync(at(`out/${name}`)).isFile(),
          );
          return Object.fromEntries(files.map((name) => [name, fs.readFileSync(at(`out/${name}`), "utf8")]));
        };
        fs.mkdirSync(at("out"));
        await body({ client, watch, at, tree });
      }),
    );
}

const putAll = (client: Client, values: Record<string, string>) =>
  client.txn({ then: Object.entries(values).map(([name, value]) => ({ put: `app/${name}`, value })) });

test(
  "the reload runs after all files of a revision, and only if a file has changed",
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
  }),
);

test(
  "a reload that failed or was killed runs again in the next run",
  withScene(async ({ client, watch, at }) => {
    await client.put("k", "1");
    const line = "k --write out/file --count 1";
    expect((await watch(`${line} --retries 1 --retry-pause 1ms`, "echo >>tries; false")).status).toBe(7);
    expect(fs.readFileSync(at("tries"), "utf8")).toBe("\n\n");
    expect((await watch(line, "kill -9 $PPID")).status).toBe(null);
    expect((await watch(line, "echo reloaded")).stdout).toBe("rev=2 written=0 removed=0\nreloaded\n");
    expect((await watch(line, "echo reloaded")).stdout).toBe("rev=2 written=0 removed=0\n");
    expect(fs.readdirSync(at("out"))).toEqual(["file"]);
  }),
);

test(
  "a key that was deleted between two runs loses its file, and other files stay",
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
  }),
);

test(
  "a key that cannot be a file is skipped, and no key leaves the directory",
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
    expect([status, stderr.match(/^proa: warning: skipped the key app\//gm)?.length]).toEqual([0, skipped.length + 1]);
    expect(tree()).toMatchObject({ a: "v", [longest]: "v" });
    expect(fs.readdirSync(at("")).sort()).toEqual(["out", "outside"]);
    expect([fs.readdirSync(at("outside")), fs.readFileSync(at("outside/secret"), "utf8")]).toEqual([["secret"], "1"]);
  }),
);

test(
  "a new file gets the access of its directory, and an existing file keeps its own",
  withScene(async ({ client, watch, at }) => {
    if (process.getuid?.() === 0) fs.chownSync(at("out"), 1234, 5678);
    fs.chmodSync(at("out"), 0o750);
    fs.writeFileSync(at("out/script"), "", { mode: 0o700 });
    const accessOf = (name: string) =>
      (({ uid, gid, mode }) => ({ uid, gid, mode: mode & 0o777 }))(fs.statSync(at(name)));
    const [directory, script] = ["out", "out/script"].map(accessOf);
    await putAll(client, { script: "1", "sub/new": "1" });
    await watch(once);
    expect(["out/script", "out/sub", "out/sub/new"].map(accessOf)).toEqual([
      script,
      directory,
      { ...directory, mode: 0o640 },
    ]);
  }),
);

test(
  "a missing single key leaves its file, with a warning",
  withScene(async ({ watch, at, tree }) => {
    fs.writeFileSync(at("out/file"), "old");
    const { status, stderr } = await watch("k --write out/file --count 1 --timeout 2s", "touch out/reloaded");
    expect(stderr).toStartWith("proa: warning: the key does not exist at revision 1, so out/file is unchanged\n");
    expect([status, tree()]).toEqual([124, { file: "old" }]);
  }),
);

test(
  "reads version 1 of the record, and distrusts its paths",
  withScene(async ({ watch, at, tree }) => {
    for (const name of ["out/old", "kept"]) fs.writeFileSync(at(name), "");
    fs.writeFileSync(at("out/..proa-watch-11cd0952"), '{"version":1,"reload":true,"files":["old","../kept"]}\n');
    expect((await watch(once, "echo reloaded")).stdout).toBe("rev=1 written=0 removed=1\nreloaded\n");
    expect([tree(), fs.existsSync(at("kept"))]).toEqual([{}, true]);
  }),
);

test(
  "--write rejects the flags that select events",
  withScene(async ({ watch }) => {
    const lines = ["k --from 1", "k --only put", "k --prev", "k --cursor c", "--start a", "--end a", "--count 1"];
    const ends = await Promise.all(lines.map((line) => watch(`${line} --write out/file`)));
    expect(ends.map(({ status }) => status)).toEqual(lines.map(() => 2));
  }),
);

test(
  "the next run removes the temporary files of a killed one, and no others",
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
  }),
);

test(
  "a directory that is removed during the watch is written again, and a file in its place is an error",
  withScene(async ({ client, watch, at, tree }) => {
    await putAll(client, { a: "1", b: "1" });
    const running = watch("--prefix app/ --write out --count 2");
    await until(() => fs.existsSync(at("out/a")) && fs.existsSync(at("out/b")));
    fs.rmSync(at("out"), { recursive: true });
    await putAll(client, { a: "2" });
    expect([(await running).stderr, tree()]).toEqual(["", { a: "2", b: "1" }]);
    expect((await watch("--prefix app/ --write out/a --count 1")).stderr).toContain("out/a: it is not a directory");
  }),
);
