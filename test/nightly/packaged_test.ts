/** The packed npm package on the oldest supported versions of Node.js: every command and bundle, Jest and the linters. */
import { expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { commands } from "../../cli/commands/index.ts";
import { ProcessCluster } from "../cluster/process_cluster.ts";
import { deviations, stepsOf } from "../e2e/transcript.ts";
import { freePorts } from "../helpers/free_port.ts";
import { nodeBuild, nodeVersions } from "../helpers/node_builds.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { clientConsumer, expectBundleToRun, serverConsumer, sourceOf, withConsumerServers } from "../long/consumers.ts";
import { inProject, modulesIn, obstacleToRegistry, root, withPackedPackage } from "../long/project.ts";

const obstacle = missing(["micromamba"]) ?? (await obstacleToRegistry());
const transcripts = [join(root, "test", "e2e", "verbs.txt"), join(root, "test", "nightly", "other_verbs.txt")];

test("the transcripts contain every command", () => {
  const steps = transcripts.flatMap((path) => stepsOf(readFileSync(path, "utf8")));
  const text = steps.map(({ command }) => command).join("\n");
  const names = commands.map(({ path }) => path.join(" "));
  expect(names.filter((name) => !new RegExp(`\\bproa ${name}\\b`).test(text))).toEqual([]);
});

test.skipIf(obstacle !== null)(
  `every command runs on Node.js ${nodeVersions.oldestNode}${leftOut(obstacle)}`,
  () =>
    inPackedProject(async (project) => {
      const node = await nodeBuild(nodeVersions.oldestNode);
      const found = [];
      for (const path of transcripts) found.push(...(await play(path, node, join(project, "node_modules", ".bin"))));
      expect(found).toEqual([]);
    }),
  1_800_000,
);

test.skipIf(obstacle !== null)(
  `the package and the sources run as ESM and CommonJS bundles, minified or not${leftOut(obstacle)}`,
  () =>
    inPackedProject((installed) =>
      withConsumerServers(async (runConsumer) => {
        const oldestClient = await nodeBuild(nodeVersions.oldestClient);
        const oldestNode = await nodeBuild(nodeVersions.oldestNode);
        for (const project of [installed, null])
          for (const format of ["esm", "cjs"] as const)
            for (const minify of [false, true]) {
              await expectBundleToRun(clientConsumer, { project, format, minify }, [runConsumer, oldestClient]);
              await expectBundleToRun(serverConsumer, { project, format, minify }, [runConsumer, oldestNode]);
            }
      }),
    ),
  1_800_000,
);

// Jest's default mode loads only CommonJS, in a realm other than that of Node.js's own modules and their errors.
test.skipIf(obstacle !== null)(
  `every entry point works in Jest's default mode${leftOut(obstacle)}`,
  () =>
    inPackedProject(
      (project) =>
        withConsumerServers(async (runConsumer) => {
          const directory = join(project, "jest");
          mkdirSync(directory);
          writeFileSync(join(directory, "package.json"), "{}");
          const modules = modulesIn(join(project, "node_modules", "proa", "dist", "npm", "cjs"));
          const loadAll = `test("loads every module", () => ${JSON.stringify(modules)}.forEach((path) => require(path)));`;
          for (const [consumer, version, more] of [
            [clientConsumer, nodeVersions.oldestClient, ""],
            [serverConsumer, nodeVersions.oldestNode, loadAll],
            [serverConsumer, nodeVersions.recent, loadAll],
          ] as const) {
            writeFileSync(
              join(directory, "proa.test.js"),
              `${sourceOf(consumer, "cjs")}test("runs", main, 300_000);\n${more}`,
            );
            const jest = join(project, "node_modules", "jest", "bin", "jest.js");
            const { status, stderr } = await runConsumer(await nodeBuild(version), [jest], directory);
            expect(stderr).toMatch(/^Tests: +(\d) passed, \1 total$/m);
            expect(status).toBe(0);
          }
        }),
      ["jest@30.5.2"],
    ),
  1_800_000,
);

test.skipIf(obstacle !== null)(
  `the package passes publint and are-the-types-wrong${leftOut(obstacle)}`,
  () =>
    inPackedProject(
      async (project, packed) => {
        for (const [name, flag] of [
          ["publint", "--strict"],
          ["attw", "--no-definitely-typed"],
        ] as const) {
          const { status, stdout, stderr } = await run(join(project, "node_modules", ".bin", name), [flag, packed], {
            cwd: project,
          });
          expect(`${name} exited with ${status}\n${stdout}${stderr}`).toStartWith(`${name} exited with 0\n`);
        }
      },
      ["publint@0.3.25", "@arethetypeswrong/cli@0.18.5"],
    ),
  1_800_000,
);

/** `tools` are installed beside the package, so that `npm start` in a clone need not download them. */
function inPackedProject(
  use: (project: string, packed: string) => Promise<void>,
  tools: readonly string[] = [],
): Promise<void> {
  return withPackedPackage((packed) => inProject(packed, (project) => use(project, packed), tools));
}

/** Plays a transcript with the `proa` in `bin`, against three nodes that run the same program. */
async function play(transcript: string, node: string, bin: string): Promise<readonly string[]> {
  const program = [node, join(bin, "proa")];
  const cluster = await ProcessCluster.start(3, [], { programs: { 1: program, 2: program, 3: program } });
  try {
    const [A, B, C, D] = (await freePorts(4)).map(String);
    let found: readonly string[] = [];
    await inTempDirectory(async (directory) => {
      const env = {
        PATH: `${bin}:${dirname(node)}:${process.env["PATH"] ?? ""}`,
        ...{ PROA_TIMEOUT: "30s", PROA_ENDPOINTS: cluster.endpoints, JOIN: cluster.endpoints, A, B, C, D },
        ...{ HOME: directory, XDG_STATE_HOME: join(directory, "state"), LC_ALL: "C.UTF-8" },
      };
      found = await deviations(transcript, { directory, env });
    });
    return found;
  } finally {
    await cluster.stop();
  }
}
