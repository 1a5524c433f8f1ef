/**
 * The npm package in a project outside of the checkout. Needs micromamba for other versions of Node.js, and the
 * package registry for the bundlers. The release check installs the package with npm. test/extended/packaged_test.ts has
 * the slower checks.
 */
import { expect, test } from "bun:test";
import { runsAllSetups, variants } from "../helpers/all_setups.ts";
import { randomDemoPort } from "../e2e/local_demo.ts";
import { cpSync, existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { startNode } from "../../src/mod.ts";
import { followCounterTutorial } from "../helpers/counter_tutorial.ts";
import { freePorts } from "../helpers/free_port.ts";
import { nodeBuild, nodeVersions } from "../helpers/node_builds.ts";
import { obstacleToReleasedBuilds } from "../helpers/released_build.ts";
import { run, type Finished } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { missing } from "../helpers/tools.ts";
import { expectBundleToRun } from "./bundlers.ts";
import {
  clientConsumer,
  type RunConsumer,
  serverConsumer,
  simulationConsumer,
  sourceOf,
  withConsumerServers,
} from "./consumers.ts";
import {
  expectLeanClient,
  expectNoContinuedStrings,
  expectReadableNames,
  expectSelfContainedTypes,
  expectSmallInstall,
} from "./package_contents.ts";
import {
  inLinkedProject,
  inProject,
  modulesIn,
  npm,
  obstacleToRegistry,
  quiet,
  root,
  withPackedPackage,
} from "./project.ts";
import { expectReleasedApi } from "./released_api.ts";

const obstacle =
  missing(["micromamba"]) ?? obstacleToReleasedBuilds() ?? (runsAllSetups ? await obstacleToRegistry() : null);
if (obstacle !== null) console.error(`the npm package is not tested: ${obstacle}`);

const program = `
import { connect, type Client } from "proa";

const client: Client = connect({ endpoints: [process.argv[2] ?? ""], timeoutMs: 20_000 });
const { revision } = await client.put("a", "1");
await Promise.all([client.put("b", "2"), client.delete("c")]);
const { succeeded } = await client.txn({ if: [{ key: "a", value: "1" }], then: [{ put: "a", value: "2" }] });
for await (const { events } of client.watch({ key: "a" }, { from: revision + 1 })) {
  console.log(succeeded, events[0]?.now?.text);
  break;
}
const lock = await client.lock("job");
await lock.release();
await client.put("session", "here", { ttlMs: 60_000 });
console.log((await client.lease.list()).count, (await client.get("session"))?.text);
client.close();
`;

const simulation = `
import { startReplica } from "proa/raft";
import { simulate } from "proa/raft/testing";

function machine() {
  let sum = 0;
  return { apply: (n: number) => (sum += n), query: () => sum, snapshot: () => sum, restore: (n: number) => (sum = n) };
}
console.log(JSON.stringify(simulate({ machine, command: (random) => random.integer(1, 9), seeds: 1 })));

export async function isTyped(): Promise<number> {
  const replica = await startReplica({ id: 1, servers: "", data: "", machine });
  // @ts-expect-error a command is a number
  await replica.propose("1");
  return replica.read();
}
`;

/** A client has one type and an error has one class, whichever module kind and entry point they come from. */
const mixedModules = {
  "required.cts": `
import client = require("proa/client");
import raft = require("proa/raft");
export const connect = (): client.Client => client.connect();
export const errors = [client.ProaError, raft.ProaError];
`,
  "imported.ts": `
import { type Client, ProaError } from "proa";
import { connect, errors } from "./required.cjs";
const client: Client = connect();
client.close();
console.log(errors.map((error) => error === ProaError).join());
`,
};

interface Scene {
  readonly project: string;
  readonly nodes: Readonly<Record<keyof typeof nodeVersions | "current", string>>;
  readonly runConsumer: RunConsumer;
}

test.skipIf(obstacle !== null)(
  `the npm package is small, keeps the released declarations, and runs as a command, by import, by require and in bundles${runsAllSetups ? ", on every runtime" : ""}`,
  async () => {
    const nodes = {
      oldestClient: await nodeBuild(nodeVersions.oldestClient),
      oldestNode: await nodeBuild(nodeVersions.oldestNode),
      current: "node",
    };
    const check = async (scene: Scene): Promise<void> => {
      const checks = [
        commandRuns,
        entryPointsRun,
        bundlesRun,
        expectSmallInstall,
        expectLeanClient,
        expectReadableNames,
        expectNoContinuedStrings,
        expectSelfContainedTypes,
        ...(runsAllSetups ? [programsRun, sourceBundlesRun] : []),
      ];
      const results = await Promise.allSettled(checks.map((check) => check(scene)));
      // This check blocks the process for seconds, and the process serves the programs of the other checks.
      results.push(...(await Promise.allSettled([expectReleasedApi()])));
      expect(results.flatMap((result) => (result.status === "rejected" ? String(result.reason) : []))).toEqual([]);
    };
    const use = (project: string) => withConsumerServers((runConsumer) => check({ project, nodes, runConsumer }));
    await (runsAllSetups ? withPackedPackage((packed) => inProject(packed, use)) : inLinkedProject(use));
  },
  1_200_000,
);

/** Code for Bun has no types here, and the old types are less precise about some functions. */
const expectedTypeErrors = [
  /^src\/runtime\/(bun|.*Cannot find name 'Bun')/,
  /Type 'string \| Buffer<ArrayBufferLike>' is not assignable to type 'string'/, // KeyObject.export
  /^src\/sim\/whole\/world\/http\.ts.*No overload matches/, // Buffer.from
  // Node.js has always had the undocumented `reallyExit`, and the code calls `execve` only if it exists.
  /^cli\/process\/blocking_limit\.ts.*(Property '(reallyExit|execve)' does not exist|Parameter 'status')/,
];

// The old types are no development dependencies, because `deno check` would prefer them to the current types.
for (const [subject, config, version] of variants([], {
  extended: [
    ["the client and simulate() use", "tsconfig.client.json", "20.19.0"],
    ["nodes and commands use", "tsconfig.node.json", "22.13.17"],
  ],
})) {
  test.skipIf(obstacle !== null)(`${subject} only APIs that @types/node ${version} declares`, () =>
    inTempDirectory(async (prefix) => {
      expect((await npm(["install", ...quiet, "--prefix", prefix, `@types/node@${version}`])).status).toBe(0);
      const compiler = join(root, "node_modules", "@typescript", "native", "bin", "tsc");
      const types = join(prefix, "node_modules", "@types");
      const flags = ["--typeRoots", types, "--types", "node", "--listFiles", "--pretty", "false"];
      const lines = (await run("node", [compiler, "-p", config, ...flags], { cwd: root })).stdout.split("\n");
      expect(lines.filter((line) => line.endsWith("@types/node/index.d.ts"))).toEqual([
        join(types, "node", "index.d.ts"),
      ]);
      const errors = lines.filter((line) => line.includes("error TS"));
      expect(errors.filter((line) => !expectedTypeErrors.some((expected) => expected.test(line)))).toEqual([]);
    }),
  );
}

async function programsRun({ project, nodes }: Scene): Promise<void> {
  const [replicate, service] = await freePorts(2);
  const servers = `1,127.0.0.1:${replicate},127.0.0.1:${service}`;
  await using node = await startNode({ id: 1, servers, data: join(project, "store") });
  expect(existsSync(join(project, "node_modules", "proa", "docs", "start", "cluster.md"))).toBe(true);
  const sources = { "program.ts": program, "simulation.ts": simulation, ...mixedModules };
  for (const [name, source] of Object.entries(sources)) writeFileSync(join(project, name), source);
  cpSync(join(project, "node_modules", "proa", "examples", "raft"), project, { recursive: true });
  const compiler = join(root, "node_modules", "typescript", "bin", "tsc6");
  const strict = "--strict --module nodenext --target es2022 --types node --skipLibCheck false".split(" ");
  const compiled = await run("node", [compiler, ...strict, "counter.ts", ...Object.keys(sources)], { cwd: project });
  expect(compiled).toMatchObject({ stdout: "", status: 0 });

  const others = [[process.execPath], [join(root, "node_modules", ".bin", "deno"), "run", "--allow-all"]];
  for (const [command = "", ...before] of [...Object.values(nodes).map((path) => [path]), ...others]) {
    const finished = await run(command, [...before, "program.js", node.service], { cwd: project });
    expect([command, finished]).toEqual([command, { status: 0, stdout: "true 2\n1 here\n", stderr: "" }]);
    const mixed = await run(command, [...before, "imported.js"], { cwd: project });
    expect([command, mixed]).toEqual([command, { status: 0, stdout: "true,true\n", stderr: "" }]);
  }
  const runtimes = [...others, [nodes.oldestNode], [nodes.current]];
  await followCounterTutorial(
    runtimes.map((runtime) => [...runtime, "counter.js"]),
    project,
  );
  const reports = new Set<string>();
  for (const [command = "", ...before] of runtimes)
    reports.add((await run(command, [...before, "simulation.js"], { cwd: project })).stdout);
  expect([...reports]).toEqual([expect.stringContaining('"seeds":1')]); // the same run on every runtime
}

/** One run of each bundler. Only the fastest two bundle a node, and test/extended/packaged_test.ts has all combinations. */
async function bundlesRun({ project, nodes, runConsumer }: Scene): Promise<void> {
  for (const [consumer, node, bundling] of [
    [clientConsumer, nodes.oldestClient, { bundler: "rollup", format: "esm", minify: false }],
    [clientConsumer, nodes.oldestClient, { bundler: "vite7", format: "esm", minify: true }],
    [clientConsumer, nodes.oldestClient, { bundler: "webpack", format: "cjs", minify: false }],
    [serverConsumer, nodes.oldestNode, { bundler: "vite8", format: "esm", minify: true }],
    [serverConsumer, nodes.oldestNode, { bundler: "esbuild", format: "cjs", minify: true }],
  ] as const)
    await expectBundleToRun(consumer, { ...bundling, project }, [runConsumer, node]);
}

async function sourceBundlesRun({ nodes, runConsumer }: Scene): Promise<void> {
  const fromSource = { bundler: "esbuild", project: null, format: "esm", minify: false } as const;
  await expectBundleToRun(serverConsumer, fromSource, [runConsumer, nodes.oldestNode]);
  await expectBundleToRun(clientConsumer, fromSource, [runConsumer, nodes.oldestClient]);
}

/** Without `require` of ES modules, Node.js loads the CommonJS copy, as Jest does. */
async function entryPointsRun({ project, nodes, runConsumer }: Scene): Promise<void> {
  for (const [format, file, folder, load, ...flags] of [
    ["esm", "consumer.mjs", "", "await import"],
    ["cjs", "consumer.cjs", "cjs", "require", "--no-experimental-require-module"],
  ] as const) {
    const modules = modulesIn(join(project, "node_modules", "proa", "dist", "npm", folder));
    const mainEntryConsumer = { ...clientConsumer, imports: { proaClient: "proa" } };
    const clients =
      format === "esm"
        ? variants([mainEntryConsumer, simulationConsumer], { extended: [clientConsumer] })
        : variants([clientConsumer], { extended: [mainEntryConsumer, simulationConsumer] });
    for (const [node, consumer, paths] of [
      [nodes.oldestNode, serverConsumer, modules],
      ...(format === "esm" || runsAllSetups ? [[nodes.current, serverConsumer, modules] as const] : []),
      ...clients.map((client) => [nodes.oldestClient, client, []] as const),
    ] as const) {
      const source = `${sourceOf(consumer, format)}
        const required = process.getBuiltinModule("node:module").createRequire(process.argv[1]);
        for (const entry of ${JSON.stringify(Object.values(consumer.imports))}) assert.equal(required(entry), ${load}(entry));
        for (const path of ${JSON.stringify(paths)}) ${load}(path);
        main().then(() => console.log("done"));`;
      writeFileSync(join(project, file), source);
      const finished = await runConsumer(node, [...flags, file], project);
      expect(finished, `${node} ${file}`).toEqual({ status: 0, stdout: "done\n", stderr: "" });
    }
  }
}

async function commandRuns({ project, nodes }: Scene): Promise<void> {
  const env = {
    XDG_STATE_HOME: join(project, "state"),
    PROA_DEMO_PORT: String(randomDemoPort()),
    PROA_TIMEOUT: "30s", // as for every other test node: this one shares the cores with the compilers of the other checks
    NODE_COMPILE_CACHE: join(project, "cache"),
  };
  const proaOn =
    (node: string) =>
    (...args: readonly string[]): Promise<Finished> =>
      run(node, [join(project, "node_modules", ".bin", "proa"), ...args], { env, cwd: project });
  const { status, stderr } = await proaOn(nodes.oldestClient)("demo", "up");
  expect([status, stderr.split("\n")[0]]).toEqual([
    9,
    `proa: error: Cannot run proa on Node.js ${nodeVersions.oldestClient}: it comes without SQLite`,
  ]);
  // Bun orders the imports of the certificate code differently.
  expect(await proaOn(process.execPath)("cert", "ca", "--dir", "pki")).toMatchObject({ status: 0 });
  for (const proa of [nodes.oldestNode, nodes.current].map(proaOn)) {
    try {
      expect(await proa("demo", "up", "--nodes", "1", "--timeout", "60s")).toMatchObject({ status: 0, stderr: "" });
      const put = await proa("kv", "put", "a", "1");
      expect([put.status, put.stdout, put.stderr]).toEqual([0, "ok rev=2\n", ""]);
      expect(await proa("snapshot", "save", "saved")).toMatchObject({ status: 0 });
      expect(await proa("snapshot", "info", "saved")).toMatchObject({ status: 0 });
      rmSync(join(project, "saved"));
    } finally {
      await proa("demo", "down", "--wipe");
    }
  }
}
