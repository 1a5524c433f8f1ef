/** `dist/proa.mjs` on Deno in place of the executable, as a node beside one on Bun and as a command. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildModule } from "../../scripts/build.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { variants } from "../helpers/all_setups.ts";
import { hasDeno, moduleProgram } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { root } from "./project.ts";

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

test.skipIf(!hasDeno)(
  "each use runs with the permissions that the manual lists, and an error names a missing flag",
  async () => {
    const [, section = ""] = readFileSync(join(root, "docs/reference/runtimes.md"), "utf8").split(
      "## Deno permissions",
    );
    const rows = [...section.matchAll(/^\| (.+) \| `(--allow-[^`]+)` \|$/gm)];
    const denoFor = (use: string): string[] => {
      const [row] = rows.splice(
        rows.findIndex(([, text]) => text?.includes(use)),
        1,
      );
      expect(row?.[1]).toContain(use);
      return [join(root, "node_modules/.bin/deno"), "run", ...(row?.[2]?.split(" ") ?? [])];
    };
    const module = buildModule();
    const started = await ProcessCluster.start(1, [], { programs: { 1: [...denoFor("`node start`"), module] } });
    await withLogs(started, async (cluster) => {
      const endpoint = cluster.endpoint(1);
      const env = { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" };
      const outcomeOf = ([deno = "", ...flags]: readonly string[], ...args: string[]) =>
        run(deno, [...flags, ...args], { env });
      const printing = (stdout: string) => ({ status: 0, stdout, stderr: "" });
      const program = join(cluster.directory, "program.mjs");
      writeFileSync(
        program,
        `import * as proa from ${JSON.stringify(join(root, "src/connect.ts"))};
      const client = await proa[Deno.args[0]]({ endpoints: ["${endpoint}"], timeoutMs: 30_000 });
      await client.put("a", Deno.args[0]);
      client.close();`,
      );
      for (const name of ["connect", "connectFromEnv"])
        expect(await outcomeOf(denoFor(`\`${name}\``), "--config", join(root, "deno.json"), program, name)).toEqual(
          printing(""),
        );
      const client = denoFor("Client commands");
      expect(await outcomeOf(client, module, "kv", "get", "a", "-e", endpoint)).toEqual(printing("connectFromEnv"));
      expect(await outcomeOf(denoFor("`lock`"), module, "lock", "job", "-q", "--", "echo", "held")).toEqual(
        printing("held\n"),
      );
      expect(rows).toEqual([]);

      const denied = await outcomeOf(client, module, "node", "start", "--data", join(cluster.directory, "other"));
      expect([denied.status, denied.stderr]).toEqual([
        9,
        expect.stringMatching(/^proa: error: .* --allow-sys .*\nhint: .*\n$/),
      ]);
    }).finally(() => started.stop());
  },
);
