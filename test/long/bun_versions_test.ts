/** The sources under the changes that a later version of Bun may bring. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { testedBunVersion, usableSettings } from "../../src/runtime/bun_settings.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { linuxTest } from "../helpers/tools.ts";
import { root } from "./project.ts";

const entry = join(root, "cli", "bun.ts");

test("the engine settings are those of the pinned Bun", () => {
  expect(testedBunVersion).toBe(Bun.version);
});

test("another version of Bun gets no engine setting that could keep it from starting", () => {
  const harmless = { MIMALLOC_PURGE_DELAY: "0", UV_THREADPOOL_SIZE: "16" };
  const settings = { ...harmless, BUN_JSC_largeHeapSize: "1" };
  expect(usableSettings(settings, testedBunVersion)).toEqual(settings);
  expect(usableSettings(settings, "9.0.0")).toEqual(harmless);
});

linuxTest("a node, a command and the library run without the unstable functions of Bun", () =>
  inTempDirectory(async (directory) => {
    const preload = join(directory, "preload.js");
    writeFileSync(preload, "Bun.shrink = undefined;");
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
