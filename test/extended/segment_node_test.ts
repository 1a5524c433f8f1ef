/** `npm run test:node` also runs on versions that cannot host a node, so the engine's runtime test runs here. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { nodeBuild, nodeVersions } from "../helpers/node_builds.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const obstacle = missing(["micromamba"]);

test.skipIf(obstacle !== null)(
  `values on disk work on Node.js ${nodeVersions.oldestNode}${leftOut(obstacle)}`,
  async () => {
    const args = ["scripts/node_tests.mjs", "test/runtime/storage/segments_test.ts"];
    const result = await run(await nodeBuild(nodeVersions.oldestNode), args, {
      cwd: join(import.meta.dirname, "../.."),
    });
    expect(result).toMatchObject({ status: 0, stdout: expect.stringContaining("pass 2") });
  },
);
