/** TLS clusters, set up as the manual describes. test/extended/tls_change_test.ts covers the migration to TLS. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { PATH, proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { withDemo } from "./local_demo.ts";

const binary = proaBinary();
const manual = readFileSync(
  join(dirname(dirname(dirname(fileURLToPath(import.meta.url)))), "docs", "operating", "static.md"),
  "utf8",
);

test("one command starts a secure demo, and other commands find its certificates", async () => {
  await withDemo(async (demo) => {
    const up = await demo.proa("demo up --secure --nodes 1");
    expect([up.status, up.stdout.split("\n")[0]]).toEqual([0, "demo: one node with TLS, node 1 leads"]);
    expect(await demo.proa("kv put greeting hello")).toEqual({ status: 0, stdout: "ok rev=2\n", stderr: "" });
    const { service = "" } = (await demo.status()).nodes[0] ?? {};
    const refused = await run(binary, ["kv", "get", "greeting", "-e", service], { env: { PATH } });
    expect([refused.status, refused.stderr.split("\n")[0]]).toEqual([
      8,
      "proa: error: Cannot serve this client: this node requires TLS",
    ]);
    expect((await demo.proa("demo down --wipe")).status).toBe(0);
  });
});

/** The commands of a section of the manual, without their comments. */
function commandsUnder(title: string): readonly string[] {
  const section = manual.split(/^## /m).find((part) => part.startsWith(title)) ?? "";
  return [...section.matchAll(/```sh\n([^]*?)\n```/g)]
    .flatMap(([, block = ""]) => block.split("\n"))
    .map((line) => line.replace(/ +# .*$/, ""));
}

test("the five commands in the manual create a secure three-node cluster", async () => {
  const ports = await freePorts(6);
  const places = (text: string): string =>
    text
      .replace(
        /10\.0\.0\.(\d):4001/g,
        (_, id: string) => `127.0.0.1:${ports[Number(id) - 1]},127.0.0.1:${ports[Number(id) + 2]}`,
      )
      .replace(/10\.0\.0\.(\d):5001/g, (_, id: string) => `127.0.0.1:${ports[Number(id) + 2]}`);
  const lines = commandsUnder("Set up three nodes").map(places);
  expect(lines.filter((line) => /^proa (cert (ca|node)|node)/.test(line)).length).toBe(5);
  const script = lines.map((line) => {
    if (line.startsWith("proa node start")) return `${line} >>log 2>&1 & pids="$pids $!"`;
    return line.startsWith("proa kv put") ? `proa wait ready --timeout 20s && ${line}` : line;
  });
  await inTempDirectory(async (directory) => {
    const whole = ["set -e", "trap 'kill $pids' EXIT", ...script].join("\n");
    const { status, stdout, stderr } = await run("sh", ["-c", whole], { cwd: directory, env: { PATH } });
    expect([status, stderr]).toEqual([0, ""]);
    expect(stdout).toContain("ok rev=2\nhello");
  });
});
