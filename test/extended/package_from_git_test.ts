/** The npm package, installed from git. This test has its own file because it mostly waits for the registry. */
import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { run } from "../helpers/run.ts";
import { inProject, obstacleToRegistry, root } from "../long/project.ts";

const obstacle = existsSync(join(root, ".git")) ? await obstacleToRegistry() : "this is not a git clone";
if (obstacle !== null) console.error(`the npm package is not tested: ${obstacle}`);

test.skipIf(obstacle !== null)(
  "the npm package installs from git as well",
  () =>
    inProject(`git+file://${root}`, async (project) => {
      const asked = [
        "--input-type=module",
        "--eval",
        'import { connect } from "proa/client"; console.log(typeof connect)',
      ];
      expect(await run("node", asked, { cwd: project })).toEqual({ status: 0, stdout: "function\n", stderr: "" });
    }),
  900_000,
);
