/** The npm package, installed from git. This test has its own file because it mostly waits for the registry. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../helpers/run.ts";
import { installerEnvironment } from "../helpers/child_process.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { expectMainJobToRun } from "../long/main_job.ts";
import { inProject, npm, obstacleToRegistry, root } from "../long/project.ts";

const obstacle = existsSync(join(root, ".git")) ? await obstacleToRegistry() : "this is not a git clone";
if (obstacle !== null) console.error(`the npm package is not tested: ${obstacle}`);

test.skipIf(obstacle !== null)(
  "the npm package installs from git, and runs a node, commands and the library on every runtime",
  () => inProject(`git+file://${root}`, expectMainJobToRun),
  900_000,
);

test.skipIf(obstacle !== null)(
  "Bun installs the library from git without building it",
  () =>
    inTempDirectory(async (project) => {
      const bun = (...args: string[]) => run(process.execPath, args, { cwd: project, env: installerEnvironment });
      writeFileSync(join(project, "package.json"), "{}");
      expect(await bun("add", `git+file://${root}`)).toMatchObject({ status: 0 });
      const program =
        'console.log(typeof (await import("proa")).connect, typeof (await import("proa/raft")).startReplica)';
      expect(await bun("--eval", program)).toEqual({ status: 0, stdout: "function function\n", stderr: "" });
    }),
  900_000,
);

test.skipIf(obstacle !== null)(
  "npm pack leaves a clone unchanged, and its tarball works on every runtime without another package or a script",
  () =>
    inTempDirectory(async (project) => {
      const clone = join(project, "clone");
      expect(await run("git", ["clone", "--quiet", root, clone])).toMatchObject({ status: 0 });
      expect(await npm(["pack", "--pack-destination", project], clone)).toMatchObject({ status: 0 });
      const tarball = readdirSync(project).find((name) => name.endsWith(".tgz"));
      expect((await run("git", ["status", "--short"], { cwd: clone })).stdout).toBe("");
      writeFileSync(join(project, "package.json"), "{}");
      const installed = await npm(["install", "--offline", `./${tarball}`], project);
      expect(installed).toMatchObject({ status: 0, stderr: expect.not.stringContaining("install script") });
      expect(readdirSync(join(project, "node_modules")).filter((name) => !name.startsWith("."))).toEqual(["proa"]);
      await expectMainJobToRun(project);
    }),
  900_000,
);
