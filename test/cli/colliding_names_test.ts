/** Names that differ for proa, but not for a file system that ignores case or Unicode normalization. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import { probesOf } from "../../cli/export/twin_names.ts";
import type { Client } from "../../src/mod.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { type Finished, run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { proaCommand } from "./proa.ts";

/** Whether the file system of `directory` takes the two names for one. */
function merges(directory: string, one: string, other: string): boolean {
  const scratch = fs.mkdtempSync(join(directory, "probe"));
  fs.writeFileSync(join(scratch, one), "");
  const isMerged = fs.existsSync(join(scratch, other));
  fs.rmSync(scratch, { recursive: true });
  return isMerged;
}

let isNative = false;
await inTempDirectory((directory) => void (isNative = merges(directory, "a", "A")));
const unavailable = isNative
  ? null
  : missing(["mkfs.exfat", "mount.exfat-fuse", "losetup", "/dev/fuse"], { root: true });

/** Runs `body` in an empty directory that ignores case: the temporary directory of a Mac, or else exFAT. */
function ignoringCase(body: (directory: string) => Promise<void>): Promise<void> {
  return inTempDirectory(async (directory) => {
    if (isNative) return body(directory);
    const [image, mounted] = [join(directory, "image"), join(directory, "mounted")];
    fs.writeFileSync(image, "");
    fs.truncateSync(image, 16 * 1024 * 1024);
    fs.mkdirSync(mounted);
    execFileSync("mkfs.exfat", [image]);
    using undo = new DisposableStack();
    const device = String(execFileSync("losetup", ["-f", "--show", image])).trim();
    undo.defer(() => void execFileSync("losetup", ["-d", device]));
    execFileSync("mount.exfat-fuse", [device, mounted], { stdio: "ignore" });
    undo.defer(() => void execFileSync("umount", ["-l", mounted]));
    await body(mounted);
  });
}

interface Scene {
  readonly client: Client;
  readonly cwd: string;
  readonly proa: (line: string) => Promise<Finished>;
  /** Applies the changes to the keys under `app/` in one revision. Null deletes a key. */
  readonly change: (values: Record<string, string | null>) => Promise<unknown>;
  /** Runs one batch of a new watch, and returns its warnings. */
  readonly sync: () => Promise<string>;
  /** The files under `out` as the file system lists them, except the record. */
  readonly tree: () => Record<string, string>;
}

function testScene(title: string, body: (scene: Scene) => Promise<void>): void {
  test.skipIf(unavailable !== null)(title + leftOut(unavailable), () =>
    withSingleNode(({ client, endpoint }) =>
      ignoringCase(async (cwd) => {
        const [program, ...before] = proaCommand;
        const proa = (line: string) =>
          run(program, [...before, ...line.split(" ")], { cwd, env: { PROA_ENDPOINTS: endpoint } });
        const change: Scene["change"] = (values) =>
          client.txn({
            then: Object.entries(values).map(([name, value]) =>
              value === null ? { delete: `app/${name}` } : { put: `app/${name}`, value },
            ),
          });
        const sync = async (): Promise<string> => {
          const { status, stderr } = await proa("kv watch --prefix app/ --write out --count 1");
          expect(status, stderr).toBe(stderr.includes("skipped the key") ? 6 : 0);
          return stderr.replace(/^proa: error: .*/ms, "");
        };
        const tree = (): Record<string, string> => {
          const names = fs.readdirSync(join(cwd, "out"), { recursive: true, encoding: "utf8" });
          const paths = names.map((name) => [name, join(cwd, "out", name)]);
          const files = paths.filter(([name, path]) => !name.startsWith("..proa-watch-") && fs.statSync(path).isFile());
          return Object.fromEntries(files.map(([name, path]) => [name, fs.readFileSync(path, "utf8")]));
        };
        await body({ client, cwd, proa, change, sync, tree });
      }),
    ),
  );
}

const skipped = (key: string, name: string, other: string): string =>
  `proa: warning: skipped the key app/${key}: the file system does not distinguish ${name} from ${other}\n`;

testScene("a running watch skips the second key of a file, and no put switches the file", async (scene) => {
  const { proa, change, tree, cwd } = scene;
  await change({ Token: "upper", token: "lower" });
  const running = proa("kv watch --prefix app/ --write out --count 2");
  await until(() => fs.existsSync(join(cwd, "out/Token")));
  await change({ token: "changed" });
  await change({ other: "1" });
  const { stdout, stderr } = await running;
  expect([stdout, stderr.replace(/^proa: error: .*/ms, "")]).toEqual([
    "rev=2 written=1 removed=0\nrev=4 written=1 removed=0\n",
    skipped("token", "token", "Token"),
  ]);
  expect(tree()).toEqual({ Token: "upper", other: "1" });
});

testScene("a key keeps its file across restarts, until it is deleted", async ({ change, sync, tree }) => {
  await change({ token: "lower" });
  await sync();
  await change({ Token: "upper", TOKEN: "capital" });
  const warnings = skipped("TOKEN", "TOKEN", "token") + skipped("Token", "Token", "token");
  for (let round = 0; round < 2; round++) expect([await sync(), tree()]).toEqual([warnings, { token: "lower" }]);
  await change({ TOKEN: null });
  expect([await sync(), tree()]).toEqual([skipped("Token", "Token", "token"), { token: "lower" }]);
  await change({ token: null });
  expect([await sync(), tree()]).toEqual(["", { Token: "upper" }]);
});

testScene("keys in directories that collide do not share a directory", async ({ change, sync, tree }) => {
  await change({ "Db/a": "1", "db/b": "2", "x/Y/a": "3", "x/y/a": "4" });
  const warnings = skipped("db/b", "db/", "Db/") + skipped("x/y/a", "x/y/", "x/Y/");
  expect([await sync(), tree()]).toEqual([warnings, { "Db/a": "1", "x/Y/a": "3" }]);
  await change({ "Db/a": null, "x/y/a": null });
  expect([await sync(), tree()]).toEqual(["", { "db/b": "2", "x/Y/a": "3" }]);
});

testScene("a file and a directory that collide fail no batch", async ({ change, sync, tree }) => {
  await change({ A: "1", "a/x": "2", "B/x": "3", b: "4" });
  const warnings = skipped("a/x", "a/", "A") + skipped("b", "b", "B/");
  expect([await sync(), tree()]).toEqual([warnings, { A: "1", "B/x": "3" }]);
  await change({ A: null, "B/x": null });
  expect([await sync(), tree()]).toEqual(["", { "a/x": "2", b: "4" }]);
});

testScene("a key that is renamed in case renames its file", async ({ change, sync, tree }) => {
  await change({ Token: "1", "Db/a": "2" });
  await sync();
  await change({ Token: null, token: "1", "Db/a": null, "db/a": "2" });
  expect([await sync(), tree()]).toEqual(["", { token: "1", "db/a": "2" }]);
});

testScene("a running watch respells files and directories", async ({ proa, change, tree, cwd }) => {
  await change({ "Db/a": "1", File: "2", "Folder/a": "3" });
  const running = proa("kv watch --prefix app/ --write out --count 2");
  await until(() => ["Db/a", "File", "Folder/a"].every((name) => fs.existsSync(join(cwd, "out", name))));
  await change({ "Db/a": null, File: null, "Folder/a": null, "db/a": "1", "file/a": "2", folder: "3" });
  const { status, stderr } = await running;
  expect([status, stderr, tree()]).toEqual([0, "", { "db/a": "1", "file/a": "2", folder: "3" }]);
});

testScene("a watch corrects the files that an earlier version has merged", async ({ change, sync, tree, cwd }) => {
  await change({ Token: "upper", "Db/a": "1" });
  await sync();
  await change({ token: "lower", "db/b": "2" });
  const record = join(
    cwd,
    "out",
    fs.readdirSync(join(cwd, "out")).find((name) => name.startsWith("..")),
  );
  const saved = JSON.parse(fs.readFileSync(record, "utf8"));
  fs.writeFileSync(record, JSON.stringify({ ...saved, files: [...saved.files, "token", "db/", "db/b"] }));
  fs.writeFileSync(join(cwd, "out/Token"), "lower");
  fs.writeFileSync(join(cwd, "out/Db/b"), "2");
  await sync();
  expect(tree()).toEqual({ Token: "upper", "Db/a": "1" });
});

testScene("a key uses a directory of another spelling that has no key, except .git", async (scene) => {
  const { change, sync, tree, cwd } = scene;
  for (const name of ["Conf", ".git"]) fs.mkdirSync(join(cwd, "out", name), { recursive: true });
  await change({ "conf/a": "1", ".GIT/config": "2" });
  expect([await sync(), tree()]).toEqual([skipped(".GIT/config", ".GIT/", ".git"), { "Conf/a": "1" }]);
  await change({ "conf/a": null, ".GIT/config": null });
  expect([await sync(), tree()]).toEqual(["", {}]);
});

testScene("the file system decides which names collide", async ({ change, sync, tree, cwd }) => {
  const pairs = [
    ["e\u0301", "\u00e9"],
    ["dot", "dot."],
    ["\u00c4", "\u00e4"],
    ["ss", "\u00df"],
    ["k", "\u212a"],
    ["Route.YML", "route.yml"],
    [`L${"x".repeat(254)}`, `l${"x".repeat(254)}`],
    ["M".repeat(255), "m".repeat(255)],
  ];
  await change(Object.fromEntries(pairs.flat().map((name) => [name, name])));
  const kept = pairs.flatMap(([first, second]) => (merges(cwd, first, second) ? [first] : [first, second]));
  expect((await sync()).match(/skipped/g).length).toBe(2 * pairs.length - kept.length);
  expect(Object.values(tree()).sort()).toEqual(kept.sort());
});

test("the files that test similar names are hidden, and have no extension", () => {
  const filesOf = (...names: string[]) => probesOf(names).map(({ file }) => file);
  expect(filesOf("App.yml", "app.yml")).toEqual([".A~", ".a~"]);
  expect(filesOf("a.yml", "A.YML")).toEqual([".a.yml~", ".A.YML~"]);
  expect(filesOf("caf\u00e9.yml", "cafe\u0301.yml")).toEqual([".\u00e9~", ".e\u0301~"]);
  expect(filesOf("a.yml", "a.yml.")).toEqual([".~", ".~."]);
});

testScene("an export names the colliding keys, and writes nothing", async ({ change, proa, cwd }) => {
  await change({ "Db/a": "1", "db/b": "2" });
  const { status, stderr } = await proa("kv export out --format dir --prefix app/");
  expect([status, stderr.split("\n")[0], fs.readdirSync(cwd)]).toEqual([
    9,
    "proa: error: Cannot write the file for app/db/b: the file system does not distinguish db from Db",
    [],
  ]);
});

testScene("a certificate does not replace that of a name in another case", async ({ proa, cwd }) => {
  for (const line of ["cert ca", "cert client ada", "cert client ada"])
    expect((await proa(`${line} --dir pki`)).status).toBe(0);
  const before = fs.readFileSync(join(cwd, "pki/ada.key"), "utf8");
  const { status, stderr } = await proa("cert client Ada --dir pki");
  expect([status, stderr]).toEqual([2, expect.stringContaining("does not distinguish Ada.crt from ada.crt")]);
  expect(fs.readFileSync(join(cwd, "pki/ada.key"), "utf8")).toBe(before);
});
