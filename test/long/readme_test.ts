/** Runs the README's commands in order in a shell, against the cluster that the first command starts. */
import { expect, test } from "bun:test";
import { spawnSync } from "../helpers/child_process.ts";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withDemo } from "../e2e/local_demo.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const hasNpm = spawnSync("npm", ["--version"], { cwd: "/" }).status === 0;

const blocks = readFileSync(join(root, "README.md"), "utf8").match(/(?<=^```sh\n)[^`]*/gm) ?? [];

/** Each command, and the exit status that its comment names, 0 unless it names one. */
const commands = [...blocks.join("").matchAll(/^(.+?)(?: +# (.*))?$/gm)].map(([, line = "", comment = ""]) => ({
  line,
  status: Number(/\bexit (\d+)$/.exec(comment)?.[1] ?? 0),
}));

/** All tests would run this one, so `npm test` gets a file; and the demo of this test has ports of its own. */
function adapted(line: string, service: string): string {
  return line
    .replace(/^npm test$/, "npm test test/lib/quantities_test.ts")
    .replace(/ ui$/, " ui --print")
    .replace("127.0.0.1:5001", service);
}

test.skipIf(!hasNpm)(
  `the README's commands exit with the documented statuses${hasNpm ? "" : " (npm not installed)"}`,
  async () => {
    const [start, ...others] = commands;
    expect(start?.line).toBe("npm start");
    expect(others.length).toBeGreaterThan(8);
    await withDemo(async (demo) => {
      const env = { ...demo.environment, HOME: demo.home, npm_config_update_notifier: "false" };
      const cluster = run("npm", ["start"], { cwd: root, env });
      let end = "";
      void cluster.then(({ stderr }) => (end = `it has ended: ${stderr}`));
      await until("npm start serves", () => {
        if (end !== "") throw new Error(end);
        return Promise.resolve(existsSync(join(demo.directory, "endpoints")));
      });
      const service = (await demo.status()).nodes[0]?.service ?? "";
      const script = others.map(({ line }) => `${adapted(line, service)}\necho "= $?"\n`).join("");
      const { stdout } = await run("sh", ["-c", script], { cwd: root, env });
      const statuses = [...stdout.matchAll(/= (\d+)\n/g)].map(([, status]) => Number(status));
      expect(others.map(({ line }, at) => ({ line, status: statuses[at] }))).toEqual(others);
      expect(stdout).toContain("HTTP/1.1 200 OK");
      expect((await demo.proa("demo down")).status).toBe(0);
      expect((await cluster).stdout).toContain("demo: 3 nodes");
    });
  },
  120_000,
);
