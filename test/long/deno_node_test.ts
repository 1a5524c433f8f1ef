/** `dist/proa.mjs` on Deno in place of the executable, as a node beside one on Bun and as a command. */
import { expect, test } from "bun:test";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { variants } from "../helpers/all_setups.ts";
import { hasDeno, moduleProgram } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

async function onDeno(line: string, cwd?: string): Promise<string> {
  const { status, stdout, stderr } = await run(moduleProgram(), line.split(" "), { cwd });
  expect([status, stderr], line).toEqual([0, ""]);
  return stdout;
}

test.skipIf(!hasDeno).each(variants(["tcp"], { extended: ["udp"] }))(
  "a node on Deno follows, leads and serves beside a node on Bun, over %s",
  async (transport) => {
    const started = await ProcessCluster.start(2, ["--transport", transport], { programs: { 2: [moduleProgram()] } });
    await withLogs(started, async (cluster) => {
      for (const leader of [1, 2]) {
        if ((await cluster.leader()) !== leader) await cluster.ok("leader", "transfer", "--to", `${leader}`);
        expect(await cluster.leader()).toBe(leader);
        expect((await cluster.fetch(2, "/v1/kv/a", { method: "PUT", body: `${leader}` })).status).toBe(200);
        await cluster.caughtUp();
      }
      expect(await onDeno(`kv put b 3 -e ${cluster.endpoint(1)} --timeout 30s`)).toBe("ok rev=4\n");
      expect(await onDeno(`kv get a -e ${cluster.endpoint(2)} --timeout 30s`)).toBe("2");
    }).finally(() => started.stop());
  },
);

test.skipIf(!hasDeno)("a command on Deno names its runtime, can spawn itself, and issues certificates", () =>
  inTempDirectory(async (cwd) => {
    expect(await onDeno("version")).toContain("(deno ");
    const report = await onDeno("sim --seeds 1..2 --jobs 2 --nodes 1 --duration 1s --json");
    expect(JSON.parse(report)).toMatchObject({ seeds: 2, failures: [] });
    await onDeno("cert ca --quiet", cwd);
  }),
);
