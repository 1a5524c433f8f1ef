/** The later batches of `proa kv watch --write`, which plan only the changed keys. */
import { expect, test } from "bun:test";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { WrittenFiles } from "../../cli/commands/kv/watch_files.ts";
import { warnings } from "../../cli/output/output.ts";
import { KeyValue } from "../../src/client/keys/key_value.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { orNull } from "../../src/lib/system_errors.ts";
import { openFileSystemSync } from "../../src/runtime/file_system_sync.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { proaCommand } from "./proa.ts";

const noStrace = missing(["strace"]);
const recordName = "..proa-watch-11cd0952";
/** These names make a record so large that it keeps a spare. */
const longNames = Array.from({ length: 17 }, (_, at) => String(at).padEnd(250, "x"));

function watchOf(path: string, isRepeated: boolean, reloads = false): WrittenFiles {
  return new WrittenFiles({ path, prefix: Buffer.from("app/"), space: "default", reloads, isRepeated });
}

function itemOf(name: string, value = "1"): KeyValue {
  const stamps = { createRevision: 2, modRevision: 2, version: 1, lease: 0 };
  return new KeyValue(Buffer.from(`app/${name}`), Buffer.from(value), stamps);
}

function treeOf(root: string): Record<string, string> {
  const entries = fs.readdirSync(root, { recursive: true, withFileTypes: true });
  const described = entries.map((entry) => {
    const path = join(entry.parentPath, entry.name);
    return [path.slice(root.length), entry.isFile() ? fs.readFileSync(path, "utf8") : String(entry.isDirectory())];
  });
  return Object.fromEntries(described.filter(([name]) => name !== `/${recordName}`));
}

test.skipIf(noStrace !== null)(`a put, a new key and a delete touch only their own files${leftOut(noStrace)}`, () =>
  withSingleNode(({ client, endpoint }) =>
    inTempDirectory(async (cwd) => {
      const names = [...longNames, ...Array.from({ length: 200 }, (_, at) => `key${at}`), "key0/blocked", "marker/"];
      await client.txn({ then: names.map((name) => ({ put: `app/${name}`, value: "" })) }, { large: true });
      const changes = [
        () => client.put("app/key1", "2"),
        () => client.put("app/key1", "3"),
        () => client.put("app/new", "1"),
        () => client.put("app/folder/new", "1"),
        () => client.delete("app/key2"),
        () => client.delete("app/folder/new"),
      ];
      const strace = ["-o", "trace", "-y", "-s", "8", "-e", "trace=%file,write,getdents64"];
      const watch = `kv watch --prefix app/ --write out --count ${changes.length + 1} --exec`.split(" ");
      const running = run("strace", [...strace, ...proaCommand, ...watch, "echo >>reloads"], {
        cwd,
        env: { PROA_ENDPOINTS: endpoint },
      });
      for (const [at, change] of changes.entries()) {
        await until(() => orNull(() => fs.statSync(join(cwd, "reloads")).size) === at + 1);
        await change();
      }
      const { stdout } = await running;
      expect(stdout.match(/written=1 removed=0|written=0 removed=1/g)).toHaveLength(changes.length);
      const calls = fs.readFileSync(join(cwd, "trace"), "utf8").split(/"rev=/).slice(1).join("").split("\n");
      // The periodic look at all files uses absolute paths.
      expect(calls.filter((call) => call.includes('"out/key100"') || /^getdents64\(\d+<[^>]*out>/.test(call))).toEqual(
        [],
      );
      const isRecordWrite = (call: string): boolean => /^write\(\d+<[^>]*\/out\/.*"\{\\"vers/.test(call);
      // The first reload writes the record once. Each of the four changes of names writes it with both values of `reload`.
      expect(calls.filter(isRecordWrite)).toHaveLength(1 + 4 * 2);
      expect(fs.readdirSync(join(cwd, "out")).filter((name) => name.startsWith("..proa"))).toEqual([recordName]);
    }),
  ),
);

const noSharedSync = noStrace ?? (sharesSyncs() ? null : "syncfs is not used on this file system");

test.skipIf(noSharedSync !== null).each([
  ["2,048 files share one sync", 2048, true],
  ["260 files are synced one by one", 260, false],
])(`%s, before any gets its name${leftOut(noSharedSync)}`, (_, length, isShared) =>
  withSingleNode(({ client, endpoint }) =>
    inTempDirectory(async (cwd) => {
      const then = Array.from({ length }, (_, at) => ({ put: `app/key${at}`, value: "content" }));
      await client.txn({ then }, { large: true });
      const watch = "kv watch --prefix app/ --write out --count 1".split(" ");
      const strace = ["-o", "trace", "-e", "trace=fsync,syncfs,write,/^rename"];
      await run("strace", [...strace, ...proaCommand, ...watch], { cwd, env: { PROA_ENDPOINTS: endpoint } });
      const steps = fs.readFileSync(join(cwd, "trace"), "utf8").match(/^fsync|^syncfs|"content"|"out\/key/gm);
      const [writes, renames] = ['"content"', '"out/key'].map((step) => then.map(() => step));
      const synced = isShared ? [...writes, "syncfs"] : writes.flatMap((write) => [write, "fsync"]);
      // The record and its directory come first.
      expect(steps).toEqual(["fsync", "fsync", ...synced, ...renames, "fsync"]);
    }),
  ),
);

test.each([1, 2, 3])("after any changes and local edits, a batch does what a new run does (seed %d)", (seed) =>
  inTempDirectory(async (directory) => {
    const random = seededRandom(seed);
    const pick = <T>(choices: readonly T[]): T => choices[random.integer(0, choices.length - 1)];
    const names = ["a", "A", "b", "a/x", "a/y/deep", "c/d/e", "c/d/f", "c/g", "c/", "h/i", "j", "k", "l/m", "../up"];
    const edits: readonly ((path: string) => void)[] = [
      (path) => fs.writeFileSync(path, "x"),
      (path) => fs.rmSync(path, { recursive: true }),
      (path) => fs.rmSync(join(path, ".."), { recursive: true }),
      (path) => fs.mkdirSync(path),
      (path) => fs.renameSync(path, `${path}.moved`),
      (path) => (fs.rmSync(path, { recursive: true, force: true }), fs.symlinkSync("nowhere", path)),
    ];
    const [kept, fresh] = ["kept", "fresh"].map((name) => join(directory, name));
    const watch = watchOf(kept, true);
    const items = new Map(longNames.map((name) => [name, itemOf(name)]));
    using _ = silencedWarnings();
    for (let step = 0; step < 60; step++) {
      do {
        const name = pick(names);
        if (random.next() < 0.4) items.delete(name);
        else items.set(name, itemOf(name, pick(["1", "2", "3"])));
      } while (random.next() < 0.4);
      const [edit, edited] = [pick(edits), pick([...names.slice(0, -1), "c/d", "h"])];
      if (step > 0 && random.next() < 0.25) for (const root of [kept, fresh]) orNull(() => edit(join(root, edited)));
      const outcomes = [watch, watchOf(fresh, false)].map((each) => each.update([...items.values()], "lineage"));
      expect([step, outcomes[0], treeOf(kept)]).toEqual([step, outcomes[1], treeOf(fresh)]);
    }
    // Equal records remove the same files.
    for (const root of [kept, fresh]) watchOf(root, false).update([], "lineage");
    expect(treeOf(kept)).toEqual(treeOf(fresh));
  }),
);

test("a batch undoes an edit in a directory that was replaced by its copy, and one through a hard link", () =>
  inTempDirectory(async (directory) => {
    const at = (name: string): string => join(directory, name);
    const [watch, items] = [watchOf(at("out"), true), [itemOf("sub/a"), itemOf("b")]];
    const written = (): number => watch.update(items, "lineage").written;
    written();
    fs.renameSync(at("out/sub"), at("moved"));
    fs.cpSync(at("moved"), at("out/sub"), { recursive: true });
    fs.linkSync(at("out/b"), at("link"));
    expect(written()).toBe(0);
    for (const name of ["out/sub/a", "link"]) {
      fs.writeFileSync(at(name), "x");
      expect([name, written()]).toEqual([name, 1]);
    }
  }));

test("the next batch undoes an edit through a new hard link, also to a file that an earlier batch has replaced", () =>
  inTempDirectory(async (directory) => {
    const [file, link] = ["out/a", "link"].map((name) => join(directory, name));
    const watch = watchOf(join(directory, "out"), true);
    watch.update([itemOf("a", "0")], "lineage");
    for (const value of ["1", "2"]) {
      const items = [itemOf("a", value)];
      watch.update(items, "lineage");
      fs.linkSync(file, link);
      fs.writeFileSync(link, "x");
      fs.rmSync(link);
      expect([watch.update(items, "lineage").written, fs.readFileSync(file, "utf8")]).toEqual([1, value]);
    }
  }));

test("a large record stays one JSON value with the pending reload, and a hard link to it never changes", () =>
  inTempDirectory(async (directory) => {
    const [root, record] = [join(directory, "out"), join(directory, "out", recordName)];
    const watch = watchOf(root, true, true);
    const ballast = longNames.map((name) => itemOf(name));
    const backups = new Map<string, string>();
    const check = (reload: boolean, files: readonly string[]): void => {
      const [text, backup] = [fs.readFileSync(record, "utf8"), join(directory, `backup${backups.size}`)];
      expect(JSON.parse(text)).toEqual({ version: 1, reload, files, lineage: "lineage" });
      fs.linkSync(record, backup);
      backups.set(backup, text);
    };
    for (const [step, names] of [["a"], ["a"], ["a"], ["a", "b"], ["a", "b"], ["b"], ["b"], ["b"]].entries()) {
      watch.update([...ballast, ...names.map((name) => itemOf(name, String(step)))], "lineage");
      check(true, [...longNames, ...names]);
      if (step === 6) watchOf(root, false); // another run removes the spare
      watch.onReloaded();
      check(false, [...longNames, ...names]);
    }
    for (const [backup, text] of backups) expect(fs.readFileSync(backup, "utf8")).toBe(text);
  }));

function sharesSyncs(): boolean {
  using sync = openFileSystemSync(tmpdir());
  return sync !== null;
}

function silencedWarnings(): Disposable {
  const { printed } = warnings;
  warnings.printed = Object.assign(new Set<string>(), { has: () => true });
  return { [Symbol.dispose]: () => void (warnings.printed = printed) };
}
