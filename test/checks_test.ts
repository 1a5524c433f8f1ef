/** The runner of the release check, with small shell commands in a repository of their own. */
import { describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { runSteps } from "../scripts/checks/runner.ts";
import { Sources } from "../scripts/checks/sources.ts";
import { execFileSync } from "./helpers/child_process.ts";
import { inTempDirectory } from "./helpers/temp_directory.ts";
import { leftOut, missing } from "./helpers/tools.ts";
import { until } from "./helpers/until.ts";

const reason = missing(["git", "setsid"]);
const page = "README.md";
const project = {
  ".gitignore": "dist",
  [page]: "",
  "src/product.ts": "",
  "test/a_test.ts": `import "./helper.ts"; // ${page} is named only in a comment`,
  "test/b_test.ts": 'read("samples", name);',
  "test/manual_test.ts": `read("../${page}");`,
  "test/helper.ts": 'read("table.txt");',
  "test/table.txt": "",
  "test/samples/one": "",
  "test/unused.txt": "",
};
const tests = ["test/a_test.ts", "test/b_test.ts", "test/manual_test.ts"];

class Clone {
  interruption = new AbortController();
  output = "";

  constructor(readonly root: string) {
    execFileSync("git", ["init", "--quiet", root]);
    for (const [path, text] of Object.entries(project)) this.append(path, text);
  }

  append(path: string, text = "\n"): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text, { flag: "a" });
  }

  /** Returns the lines of a file in `dist`, and removes it. */
  take(name: string): string[] {
    const path = join(this.root, "dist", name);
    const lines = existsSync(path) ? readFileSync(path, "utf8").trim().split("\n") : [];
    rmSync(path, { force: true });
    return lines;
  }

  /** Each step runs its `script` for one test after another, with the path in `$0`. */
  async check(...steps: object[]) {
    const sources = new Sources(this.root);
    const stepOf = ({ script = "", ...own }, at: number) => ({
      ...{ name: `step${at}`, minutes: 5, slots: 1, parts: tests, files: (file) => sources.reachedFrom(file) },
      command: (files) => ["sh", "-c", `echo $0 >>dist/ran; ${script}`, ...files],
      ...own,
    });
    const [directory, print] = [join(this.root, "dist"), (line) => (this.output += `${line}\n`)];
    const run = { sources, directory, slots: 1, interrupted: this.interruption.signal, print };
    return { results: await runSteps(steps.map(stepOf), run), ran: this.take("ran") };
  }
}

const inClone = (body: (clone: Clone) => Promise<void>) => () => inTempDirectory((root) => body(new Clone(root)));

describe.skipIf(reason !== null)(`the release check${leftOut(reason)}`, () => {
  test(
    "repeats only the tests that can reach a changed file",
    inClone(async (clone) => {
      expect(await clone.check({})).toEqual({ results: ["passed"], ran: tests });
      expect(await clone.check({})).toEqual({ results: ["remembered"], ran: [] });
      for (const [changed, repeated] of Object.entries({
        [page]: ["test/manual_test.ts"],
        "test/b_test.ts": ["test/b_test.ts"],
        "test/table.txt": ["test/a_test.ts"],
        "test/samples/two": ["test/b_test.ts"],
        "test/unused.txt": tests,
        "src/product.ts": tests,
      })) {
        clone.append(changed);
        expect((await clone.check({})).ran, changed).toEqual(repeated);
      }
    }),
  );

  test(
    "continues after a failure, and remembers no failure, no skip, and no test that was edited meanwhile",
    inClone(async (clone) => {
      const failing = { script: "echo the cause; [ $0 != test/a_test.ts ]" };
      const skipping = { script: "echo ' 1 skip'", parts: ["test/b_test.ts"] };
      const batched = { script: "false", batch: 3 };
      const results = ["failed", "failed", "failed"];
      expect(await clone.check(failing, skipping, batched)).toMatchObject({ results, ran: { length: 5 } });
      expect(clone.output).toContain("a_test.ts failed, see dist/step0/test-a_test.ts.log\nthe cause\n");
      expect(clone.output).toMatch(/^step2 +failed +\d+:\d\d +\d+:\d\d\ntotal +\d+:\d\d/m);
      expect(await clone.check(failing, skipping)).toEqual({ results: results.slice(1), ran: tests.slice(0, 2) });
      expect((await clone.check({ ...batched, batch: 1 })).ran).toEqual(tests);

      expect((await clone.check({ ...skipping, maySkip: true })).results).toEqual(["passed"]);

      const editing = { script: "echo edited >$0", parts: ["test/table.txt"] };
      await clone.check(editing);
      writeFileSync(join(clone.root, "test/table.txt"), "");
      expect(await clone.check(editing)).toEqual({ results: ["passed"], ran: ["test/table.txt"] });
    }),
  );

  test(
    "leaves no process after a failure, a time limit or an interruption, and resumes",
    inClone(async (clone) => {
      const detach = "env -i setsid sh -c 'sleep 600 & echo $! >>dist/pids'";
      const parts = ["test/a_test.ts"];
      const expectNoProcess = (count: number): void =>
        expect(clone.take("pids").map((pid) => existsSync(`/proc/${pid}`))).toEqual(Array(count).fill(false));

      expect((await clone.check({ parts, script: `${detach}; false` })).results).toEqual(["failed"]);
      expectNoProcess(1);
      expect((await clone.check({ script: "sleep 600", minutes: 0.001 })).results).toEqual(["timed out"]);

      const hanging = {
        script: `[ $0 = test/a_test.ts ] || [ -e dist/hangs ] || { ${detach}; : >dist/hangs; sleep 600; }`,
      };
      const checking = clone.check({ parts, script: "false" }, hanging, { parts });
      await until(() => existsSync(join(clone.root, "dist/hangs")));
      clone.interruption.abort();
      expect(await checking).toEqual({
        results: ["failed", "interrupted", "interrupted"],
        ran: [...parts, ...tests.slice(0, 2)],
      });
      expectNoProcess(1);
      clone.interruption = new AbortController();
      expect(await clone.check(hanging)).toEqual({ results: ["passed"], ran: tests.slice(1) });
    }),
  );

  test(
    "reaps a detached process that ends while its test runs",
    inClone(async (clone) => {
      const script =
        "pid=$(setsid sh -c 'sleep 600 >&- & echo $!'); kill $pid; while kill -0 $pid; do sleep 0.01; done";
      expect((await clone.check({ script, parts: ["test/a_test.ts"], minutes: 1 })).results).toEqual(["passed"]);
    }),
  );
});
