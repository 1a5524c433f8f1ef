/**
 * What npm packs, in a project outside of the checkout. Needs the package registry, for what it depends on and for other
 * versions of Node.js, so it is left out offline.
 */
import { expect, test } from "bun:test";
import { withoutPortWarning } from "../e2e/local_demo.ts";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { startNode } from "../../src/mod.ts";
import { followCounterTutorial } from "../helpers/counter_tutorial.ts";
import { freePort } from "../helpers/free_port.ts";
import { run, type Finished } from "../helpers/run.ts";
import { inProject, obstacleToRegistry, quiet, root } from "./project.ts";

const obstacle = await obstacleToRegistry();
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

/** The executables of Node.js that the registry has, and the one here. */
async function nodesIn(project: string): Promise<readonly string[]> {
  const here = execFileSync("node", ["--version"], { encoding: "utf8" });
  const versions = ["20", "22", "24"].filter((version) => !here.startsWith(`v${version}.`));
  const install = (version: string): Promise<Finished> =>
    run("npm", ["install", ...quiet, "--prefix", join(project, "nodes", version), `node@${version}`], { cwd: project });
  await Promise.all(versions.map(install));
  const found = versions.map((version) => join(project, "nodes", version, "node_modules", "node", "bin", "node"));
  return ["node", ...found.filter((path) => existsSync(path))];
}

test.skipIf(obstacle !== null)(
  "the npm package runs on every runtime and includes types and the CLI",
  async () => {
    const target = mkdtempSync(join(tmpdir(), "proa-packed-"));
    expect(await run("npm", ["pack", "--pack-destination", target], { cwd: root })).toMatchObject({ status: 0 });
    const [packed = ""] = readdirSync(target);
    const ports = [await freePort(), await freePort()] as const;
    const servers = `1,127.0.0.1:${ports[0]},127.0.0.1:${ports[1]}`;
    await using node = await startNode({ id: 1, servers, data: join(target, "n1") });
    await inProject(join(target, packed), async (project) => {
      expect(missingImports(join(project, "node_modules", "proa", "dist", "npm"))).toEqual([]);
      expect(existsSync(join(project, "node_modules", "proa", "docs", "start", "cluster.md"))).toBe(true);
      writeFileSync(join(project, "program.ts"), program);
      cpSync(join(project, "node_modules", "proa", "examples", "raft"), project, { recursive: true });
      writeFileSync(join(project, "simulation.ts"), simulation);
      const compiler = join(root, "node_modules", "typescript", "bin", "tsc6");
      const strict = [
        "--strict",
        "--module",
        "nodenext",
        "--target",
        "es2022",
        "--types",
        "node",
        "--skipLibCheck",
        "false",
      ];
      expect(
        await run("node", [compiler, ...strict, "program.ts", "counter.ts", "simulation.ts"], { cwd: project }),
      ).toMatchObject({
        stdout: "",
        status: 0,
      });
      const nodes = await nodesIn(project);
      const { bun, deno } = { bun: process.execPath, deno: join(root, "node_modules", ".bin", "deno") };
      for (const runtime of [...nodes.map((path) => [path]), [bun], [deno, "run", "--allow-all"]]) {
        const [command = "", ...before] = runtime;
        const finished = await run(command, [...before, "program.js", node.service], { cwd: project });
        expect([command, finished]).toEqual([command, { status: 0, stdout: "true 2\n1 here\n", stderr: "" }]);
      }
      const withSqlite = nodes.filter(
        (path) => !execFileSync(path, ["--version"], { encoding: "utf8" }).startsWith("v20."),
      );
      const runtimes = [[bun], [deno, "run", "--allow-all"], ...withSqlite.map((path) => [path, "--no-warnings"])];
      await followCounterTutorial(
        runtimes.map((runtime) => [...runtime, "counter.js"]),
        project,
      );
      const reports = new Set<string>();
      for (const [command = "", ...before] of runtimes)
        reports.add((await run(command, [...before, "simulation.js"], { cwd: project })).stdout);
      expect([...reports]).toEqual([expect.stringContaining('"seeds":1')]); // the same run on every runtime
      for (const path of nodes) await demoRuns(path, project);
    });
    await node.stop();
    rmSync(target, { recursive: true, force: true });
  },
  1_200_000,
);

/** Lazy imports fail only when a rarely used feature loads them, so this checks all of them. */
function missingImports(directory: string): string[] {
  const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".js"));
  return files.flatMap((name) =>
    [...readFileSync(join(directory, name), "utf8").matchAll(/\bimport\("(\.[^"]+)"/g)]
      .filter(([, path = ""]) => !existsSync(join(directory, dirname(name), path)))
      .map(([, path]) => `${name}: ${path}`),
  );
}

/** The command on this Node.js: a cluster, or a sentence that says what is missing. */
async function demoRuns(node: string, project: string): Promise<void> {
  const env = { ...process.env, XDG_STATE_HOME: join(project, "state") };
  const proa = (...args: readonly string[]): Promise<Finished> =>
    run(node, [join(project, "node_modules", ".bin", "proa"), ...args], { env, cwd: project });
  const version = execFileSync(node, ["--version"], { encoding: "utf8" }).trim().slice(1);
  if (version.startsWith("20.")) {
    const { status, stderr } = await proa("demo", "up");
    expect([status, stderr.split("\n")[0]]).toEqual([
      9,
      `proa: error: Cannot run proa on Node.js ${version}: it comes without SQLite`,
    ]);
    return;
  }
  try {
    expect(await proa("demo", "up", "--timeout", "60s")).toMatchObject({ status: 0, stderr: "" });
    expect(withoutPortWarning(await proa("kv", "put", "a", "1"))).toEqual({
      status: 0,
      stdout: "ok rev=2\n",
      stderr: "",
    });
  } finally {
    await proa("demo", "down", "--wipe");
  }
}
