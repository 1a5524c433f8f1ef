/** Rules P1, P7 and P10 in system calls: no rename or acknowledgement precedes its sync, or follows a failed sync. */
import { expect, test } from "bun:test";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { spawnSync } from "../helpers/child_process.ts";
import { runFile } from "../helpers/runtime.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { syncViolations, traceOptions } from "./sync_rules.ts";
import { scenarios } from "./sync_scenarios.ts";

const noStrace = missing(["strace"]);

/** Runs the scenarios in one process, and returns "done" or the error of each. */
function outcomesOf(root: string, names: readonly string[], options: readonly string[]): readonly string[] {
  for (const at of names.keys()) mkdirSync(join(root, `${at}.run`, "files"), { recursive: true });
  const program = [...runFile, join(import.meta.dirname, "sync_scenarios.ts"), root, JSON.stringify(names)];
  const args = ["-f", "--seccomp-bpf", "-o", join(root, "trace"), ...options, ...program];
  const { status, stdout, stderr } = spawnSync("strace", args, { encoding: "utf8" });
  expect(status, stderr).toBe(0);
  return JSON.parse(stdout);
}

test.skipIf(noStrace !== null)(`every change is synced before anything depends on it${leftOut(noStrace)}`, () =>
  inTempDirectory((root) => {
    const names = Object.keys(scenarios);
    expect(outcomesOf(root, names, traceOptions)).toEqual(names.map(() => "done"));
    const trace = readFileSync(join(root, "trace"), "utf8");
    const problems = names.flatMap((name, at) => {
      const { violations, acknowledgements } = syncViolations(trace, join(root, `${at}.run`));
      expect(acknowledgements, name).toBeGreaterThan(0);
      return violations.map((violation) => `${name}: ${violation}`);
    });
    expect(problems).toEqual([]);
  }),
);

/** For each system call, the paths on which it fails in turn. SQLite itself calls only fsync. */
const failures = {
  "fsync,fdatasync": {
    "whole files": ["file.tmp", "a/b", "pki"],
    "a scheduled backup": ["file.tmp", ""],
    "a blocking snapshot": ["0-1-1.snapshot.1.tmp", ""],
    "a background snapshot": ["0-1-1.snapshot.1.tmp", "0-1-1.snapshot.2.tmp", ""],
    "a segment": ["segments/0-1.segment", "segments", ""],
    "a restore and a recovery": ["data/segments/0-1.segment"],
  },
  fdatasync: {
    "a log with background syncs": ["raft.db-wal", "raft.db"],
    "a blocking snapshot": ["0-1-1.snapshot.1.tmp"],
  },
};

for (const [calls, byScenario] of Object.entries(failures)) {
  test.skipIf(noStrace !== null)(`an error of ${calls} fails the operation${leftOut(noStrace)}`, () =>
    inTempDirectory((root) => {
      const runs = Object.entries(byScenario).flatMap(([name, paths]) => paths.map((path) => ({ name, path })));
      const paths = runs.flatMap(({ path }, at) => ["-P", join(root, `${at}.run`, "files", path)]);
      const options = [...paths, "-e", `trace=${calls}`, "-e", `inject=${calls}:error=EIO`];
      const outcomes = outcomesOf(
        root,
        runs.map(({ name }) => name),
        options,
      );
      for (const [at, { name, path }] of runs.entries())
        expect(outcomes[at], `${name}: ${path}`).toMatch(/EIO|i\/o error/i);
    }),
  );
}

test.skipIf(noStrace !== null)(
  `only internal files need a file system that syncs directories${leftOut(noStrace)}`,
  () =>
    inTempDirectory((root) => {
      const paths = ["0.run/files/a/b", "1.run/files/pki", "2.run/files"].flatMap((path) => ["-P", join(root, path)]);
      const options = [...paths, "-e", "trace=fsync", "-e", "inject=fsync:error=EINVAL"];
      const failed = expect.stringContaining("EINVAL");
      expect(outcomesOf(root, ["whole files", "whole files", "a scheduled backup"], options)).toEqual([
        "done",
        failed,
        failed,
      ]);
    }),
);
