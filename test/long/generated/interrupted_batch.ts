/** A program that interrupts a batch of `kv watch --write` at each of its file operations, and throws at a wrong result. */
import { deepStrictEqual, ok } from "node:assert";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { disk, fs, type Operation } from "./observed_disk.ts";

const { WrittenFiles } = await import("../../../cli/commands/kv/watch_files.ts");
const { KeyValue } = await import("../../../src/client/keys/key_value.ts");
const { unlessFailed } = await import("../../../src/lib/errors.ts");

/** The content of each file; null for a directory. */
type Tree = Record<string, string | null>;

const batches: Record<string, readonly [before: Tree, after: Tree]> = {
  "creates the first file": [{}, { d: null, "d/a": "2" }],
  "removes the last file": [{ d: null, "d/a": "1" }, {}],
  "replaces, adds and removes files": [
    { a: "1", d: null, "d/gone": "1", "d/kept": "1" },
    { a: "2", b: "2", d: null, "d/kept": "1" },
  ],
  "swaps files and directories": [
    { a: "1", b: null, "b/x": "1" },
    { a: null, "a/x": "2", b: "2" },
  ],
};

const isRecord = (path: string): boolean => basename(path).startsWith("..proa-watch-");
const isVisible = (path: string): boolean => !`/${path}`.includes("/..proa");

/** Whether an operation after the first failure fails too. A killed process changes nothing more. */
const faults: Record<string, (operation: Operation) => boolean> = {
  "a kill": () => true,
  "an error": () => false,
  "an error that cannot be undone": ({ paths }) => paths.some(isVisible),
};

/** Long names make the record so large that it keeps a spare. */
const ballast = Object.fromEntries(Array.from({ length: 17 }, (_, at) => [String(at).padEnd(250, "x"), "1"]));
const [replaced, replacing] = batches["replaces, adds and removes files"];
batches["changes a few of many files"] = [
  { ...ballast, ...replaced, e: null, "e/gone": "1" },
  { ...ballast, ...replacing, f: null, "f/new": "2" },
];
batches["changes one value among many files"] = [
  { ...ballast, a: "1" },
  { ...ballast, a: "2" },
];

for (const [subject, [before, after]] of Object.entries(batches)) {
  for (const [fault, failsLater] of Object.entries(faults)) {
    check(`the next run repairs a batch that ${subject}, after ${fault} at any operation`, (root) => {
      for (let step = 0, count = 0; step <= count; step++) {
        // The keys may have changed back before the next run.
        for (const next of fault === "a kill" ? [after, before] : [before]) {
          const files = reloaded(root, before);
          let where = "";
          count = 0;
          disk.before = (operation) => {
            // A batch does not retry the deletion of a temporary file in a directory that it gives up.
            if (fault !== "a kill" && operation.call === "rmSync" && !operation.paths.some(isRecord)) return;
            if (count === step) where = `operation ${step}: ${JSON.stringify(operation)}`;
            if (count++ === step || (count > step && failsLater(operation)))
              throw Object.assign(new Error("injected"), { code: "EIO" });
          };
          const hasFailed = unlessFailed(() => update(files, after)) === null;
          disk.before = () => {};
          ok(count > 0, "no file operation was observed");
          const left = treeOf(root, isVisible);
          if (fault === "an error")
            deepStrictEqual([where, filesOf(left)], [where, filesOf(hasFailed ? before : after)]);
          const restarted = watchOf(root);
          update(restarted, next);
          deepStrictEqual([where, treeOf(root)], [where, next]);
          if (next === after || !isDeepStrictEqual(filesOf(left), filesOf(before)))
            deepStrictEqual([where, restarted.needsReload], [where, true]);
        }
      }
    });
  }

  check(`a batch that ${subject} syncs each step that the next step relies on`, (root) => {
    const files = reloaded(root, before);
    const [contents, removals, records] = [new Set<string>(), new Set<string>(), new Set<string>()];
    const problems: string[] = [];
    disk.before = ({ call, paths }) => {
      const [path, target] = paths;
      if (call === "fsyncSync") for (const unsynced of [contents, removals, records]) unsynced.delete(path);
      if (call === "writeFileSync") contents.add(path);
      if (call !== "renameSync" && call !== "rmdirSync") return;
      if (contents.has(path)) problems.push(`${target} may be empty`);
      if (paths.some(isVisible) && records.size > 0) problems.push(`${paths} may change without a record`);
      if (paths.some(isRecord) && removals.size > 0) problems.push(`files may return to ${[...removals]}`);
      if (paths.some(isRecord)) records.add(root);
      if (isVisible(path)) removals.add(dirname(path)).delete(path);
    };
    update(files, after);
    deepStrictEqual(problems, []);
  });
}

check("a watch removes no file of another prefix, space or cluster, and none that it has given up", (root) => {
  update(watchOf(root), { a: "1", b: "1" });
  update(watchOf(root), { a: "1" }, null);
  fs.writeFileSync(join(root, "b"), "local");
  update(watchOf(root, { space: "other" }), {});
  update(watchOf(root, { prefix: Buffer.from("other/") }), {});
  update(watchOf(root), {}, "another lineage");
  deepStrictEqual(treeOf(root), { a: "1", b: "local" });
  update(watchOf(root), {});
  deepStrictEqual(treeOf(root), { b: "local" });
});

function check(title: string, body: (root: string) => void): void {
  disk.before = () => {};
  try {
    body(fs.mkdtempSync(join(tmpdir(), "out-")));
  } catch (error) {
    console.error(`failed: ${title}`);
    throw error;
  }
}

function watchOf(path: string, options = {}) {
  const prefix = Buffer.from("app/");
  return new WrittenFiles({ path, prefix, space: "default", reloads: true, isRepeated: false, ...options });
}

/** A watch whose service has loaded `tree`. */
function reloaded(root: string, tree: Tree) {
  const files = watchOf(root, { isRepeated: Object.keys(ballast)[0] in tree });
  update(files, tree);
  files.onReloaded();
  return files;
}

function update(files: ReturnType<typeof watchOf>, tree: Tree, lineage: string | null = "lineage") {
  const stamps = { createRevision: 2, modRevision: 2, version: 1, lease: 0 };
  const items = filesOf(tree).map(
    ([name, text]) => new KeyValue(Buffer.from(`app/${name}`), Buffer.from(text), stamps),
  );
  return files.update(items, lineage);
}

function filesOf(tree: Tree) {
  return Object.entries(tree)
    .filter(([, text]) => text !== null)
    .sort();
}

function treeOf(root: string, isListed = (name: string): boolean => !isRecord(name)): Tree {
  const names = fs.readdirSync(root, { recursive: true, encoding: "utf8" }).filter(isListed);
  const read = (path: string): string | null => (fs.statSync(path).isFile() ? fs.readFileSync(path, "utf8") : null);
  return Object.fromEntries(names.map((name) => [name, read(join(root, name))]));
}
