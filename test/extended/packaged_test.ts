/** The packed npm package with every command, every bundler, Jest, the linters and TypeScript. */
import { expect, test } from "bun:test";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { play, transcripts } from "../e2e/transcript.ts";
import { run } from "../helpers/run.ts";
import { leftOut } from "../helpers/tools.ts";
import { bundlers, expectBundleToRun } from "../long/bundlers.ts";
import { clientConsumer, serverConsumer, sourceOf, withConsumerServers } from "../long/consumers.ts";
import { inProject, modulesIn, obstacleToRegistry, root, withPackedPackage } from "../long/project.ts";

const obstacle = await obstacleToRegistry();

test.skipIf(obstacle !== null)(
  `every command runs on Node.js${leftOut(obstacle)}`,
  () =>
    inPackedProject(async (project) => {
      const proa = join(project, "node_modules", ".bin", "proa");
      for (const name of transcripts) expect(await play(name, ["node", proa])).toEqual([]);
    }),
  1_800_000,
);

test.skipIf(obstacle !== null)(
  `the package and the sources run as ESM and CommonJS bundles of every bundler, minified or not${leftOut(obstacle)}`,
  () =>
    inPackedProject((installed) =>
      withConsumerServers(async (runConsumer) => {
        const sources = { bundler: "esbuild", project: null } as const;
        for (const input of [sources, ...bundlers.map((bundler) => ({ bundler, project: installed }))])
          for (const format of ["esm", "cjs"] as const)
            for (const minify of [false, true]) {
              await expectBundleToRun(clientConsumer, { ...input, format, minify }, runConsumer);
              await expectBundleToRun(serverConsumer, { ...input, format, minify }, runConsumer);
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
          for (const [consumer, more] of [
            [clientConsumer, ""],
            [serverConsumer, loadAll],
          ] as const) {
            writeFileSync(
              join(directory, "proa.test.js"),
              `${sourceOf(consumer, "cjs")}test("runs", main, 300_000);\n${more}`,
            );
            const jest = join(project, "node_modules", "jest", "bin", "jest.js");
            const { status, stderr } = await runConsumer([jest], directory);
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
        for (const [name, ...flags] of [
          ["publint", "--strict"],
          ["attw", "--no-definitely-typed", "--profile=node16"], // TypeScript has dropped the resolution node10
        ] as const) {
          const { status, stdout, stderr } = await run(
            join(project, "node_modules", ".bin", name),
            [...flags, packed],
            {
              cwd: project,
            },
          );
          expect(`${name} exited with ${status}\n${stdout}${stderr}`).toStartWith(`${name} exited with 0\n`);
        }
      },
      ["publint@0.3.25", "@arethetypeswrong/cli@0.18.6"],
    ),
  1_800_000,
);

/** Each expected error shows that a type has not become `any`. */
const typedProgram = `
import { startNode } from "proa";
import { connect } from "proa/client";
import { startReplica } from "proa/raft";
import { simulate } from "proa/raft/testing";

const machine = () => ({ apply: (n: number) => n, query: () => 0, snapshot: () => 0, restore() {} });

export async function main(): Promise<void> {
  await using node = await startNode({ id: 1, servers: "", data: "" });
  using client = connect({ endpoints: [node.service] });
  // @ts-expect-error a value is bytes
  (await client.get("a"))?.value.toUpperCase();
  // @ts-expect-error a term is a number
  (await client.admin.status()).term.toUpperCase();
  // @ts-expect-error a command is a number
  await startReplica({ id: 1, servers: "", data: "", machine, onApplied: ({ command }) => command.toUpperCase() });
  // @ts-expect-error a command is a number
  simulate({ machine, command: () => "1" });
}
`;

test.skipIf(obstacle !== null)(
  `TypeScript compiles against every entry point${leftOut(obstacle)}`,
  () =>
    inPackedProject(async (project) => {
      const compiler = join(root, "node_modules", "@typescript", "native", "bin", "tsc");
      for (const file of ["typed.mts", "typed.cts"]) writeFileSync(join(project, file), typedProgram);
      for (const settings of [
        "--module nodenext typed.mts typed.cts",
        "--module esnext --moduleResolution bundler typed.mts",
      ]) {
        const flags =
          `--strict --noEmit --target es2022 --lib es2022 --types node --skipLibCheck false ${settings}`.split(" ");
        const compiled = await run("node", [compiler, ...flags], { cwd: project });
        expect(compiled, settings).toEqual({ status: 0, stdout: "", stderr: "" });
      }
    }),
  1_800_000,
);

/** `tools` are installed beside the package, so that `npm start` in a clone need not download them. */
function inPackedProject(
  use: (project: string, packed: string) => Promise<void>,
  tools: readonly string[] = [],
): Promise<void> {
  return withPackedPackage((packed) => inProject(packed, (project) => use(project, packed), tools));
}
