/** The sources under the changes that a later version of Bun may bring. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { acceptedSettings, testedBunVersion } from "../../src/runtime/bun_settings.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { linuxTest } from "../helpers/tools.ts";
import { root } from "./project.ts";

const entry = join(root, "cli", "bun.ts");

test("only the pinned Bun gets the engine settings without a trial", () => {
  expect(testedBunVersion).toBe(Bun.version);
});

test("engine settings that would keep Bun from starting are left out", () => {
  const known = { BUN_JSC_useFTLJIT: "0", MIMALLOC_PURGE_DELAY: "0", UV_THREADPOOL_SIZE: "16" };
  const rejected = { BUN_JSC_removedOption: "1", BUN_JSC_useJIT: "a value of another type" };
  expect(acceptedSettings(known)).toEqual(known);
  expect(acceptedSettings({ BUN_JSC_anotherRemovedOption: "1", ...known, ...rejected })).toEqual(known);
});

linuxTest("a node, a command and the library run without the unstable functions of Bun", () =>
  inTempDirectory(async (directory) => {
    const preload = join(directory, "preload.js");
    writeFileSync(preload, "Bun.unsafe = undefined; Bun.shrink = undefined;");
    await expectSourcesToRun([process.execPath, `--preload=${preload}`]);
  }),
);

/** The settings of a small node differ from those that it inherits, so the node re-executes itself. */
async function expectSourcesToRun([bun, ...flags]: readonly [string, ...string[]]): Promise<void> {
  const started = await ProcessCluster.start(1, ["--memory", "small"], { programs: { 1: [bun, ...flags, entry] } });
  await withLogs(started, async (cluster) => {
    expect(readFileSync(`/proc/${await cluster.pidOf(1)}/environ`, "latin1")).toContain("BUN_JSC_useFTLJIT=0");
    const env = { PROA_ENDPOINTS: cluster.endpoint(1), PROA_TIMEOUT: "30s" };
    const put = await run(bun, [...flags, entry, "kv", "put", "a", "1"], { env });
    expect(put).toEqual({ status: 0, stdout: "ok rev=2\n", stderr: "" });
    const program = `
      const client = (await import("./src/mod.ts")).connectFromEnv();
      console.log((await client.get("a")).text);
      client.close();`;
    const get = await run(bun, [...flags, "--eval", program], { env, cwd: root });
    expect(get).toEqual({ status: 0, stdout: "1\n", stderr: "" });
  }).finally(() => started.stop());
}
