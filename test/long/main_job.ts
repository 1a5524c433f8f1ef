/** What users do first with an installed npm package: start a node, then write and read by the command and the library. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { randomDemoPort } from "../e2e/local_demo.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { root } from "./project.ts";

/** The words that run a script on Node.js, Bun and Deno. */
export const runtimes: readonly (readonly [string, ...string[]])[] = [
  ["node"],
  [process.execPath, "--no-install"],
  [join(root, "node_modules", ".bin", "deno"), "run", "--allow-all"],
];

/** Uses the node that the command has started, and then a node of its own. */
const program = `
import { connect, connectFromEnv, startNode } from "proa";

using shared = connectFromEnv();
await shared.put("b", "from the library");
console.log((await shared.get("a")).text);

await using node = await startNode({ id: 1, servers: process.argv[2], data: process.argv[3] });
using client = connect({ endpoints: [node.service], timeoutMs: 30_000 });
await client.put("c", "embedded");
console.log((await client.get("c")).text);
`;

/** Runs the package of `project` on each of {@link runtimes}. */
export async function expectMainJobToRun(project: string): Promise<void> {
  writeFileSync(join(project, "main_job.mjs"), program);
  for (const runtime of runtimes) await inTempDirectory((directory) => runMainJob(project, runtime, directory));
}

async function runMainJob(
  project: string,
  [runtime, ...flags]: (typeof runtimes)[number],
  directory: string,
): Promise<void> {
  const env = {
    XDG_STATE_HOME: join(directory, "state"),
    PROA_DEMO_PORT: String(randomDemoPort()),
    PROA_TIMEOUT: "30s", // as for every other test node: this one shares the cores with the compilers of other checks
    NODE_COMPILE_CACHE: join(project, "cache"),
  };
  const outputOf = async (...args: readonly string[]): Promise<string> => {
    const { status, stdout, stderr } = await run(runtime, [...flags, ...args], { env, cwd: project });
    expect({ status, stderr }, [runtime, ...args].join(" ")).toEqual({ status: 0, stderr: "" });
    return stdout;
  };
  const proa = (...args: readonly string[]) => outputOf(join(project, "node_modules", ".bin", "proa"), ...args);
  try {
    await proa("demo", "up", "--nodes", "1", "--timeout", "60s");
    expect(await proa("kv", "put", "a", "from the command")).toBe("ok rev=2\n");
    const [replicate, service] = await freePorts(2);
    const servers = `1,127.0.0.1:${replicate},127.0.0.1:${service}`;
    expect(await outputOf("main_job.mjs", servers, join(directory, "data"))).toBe("from the command\nembedded\n");
    expect(await proa("kv", "get", "b")).toBe("from the library");
    await proa("backup", "save", join(directory, "saved"));
    await proa("backup", "info", join(directory, "saved"));
  } finally {
    await proa("demo", "down", "--wipe");
  }
}
