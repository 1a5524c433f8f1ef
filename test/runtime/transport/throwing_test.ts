/** An exception in a message handler terminates the process, on every transport. */
import { spawnSync } from "../../helpers/child_process.ts";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { expect, test } from "bun:test";

const script = fileURLToPath(new URL("throwing_receiver.ts", import.meta.url));
const run = "deno" in process.versions ? ["run", "-A", "--no-check", script] : [script];

for (const kind of ["tcp", "udp"]) {
  test(`an exception in the message handler terminates the process, over ${kind}`, () => {
    const { status, stderr } = spawnSync(process.execPath, [...run, kind], { encoding: "utf8", timeout: 20_000 });
    expect(stderr).toContain("a broken belief");
    expect(status).toBe(1);
  });
}
