/** Stack traces of the executable, and its calls of the C library whose failure a fallback would hide. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { seedWorkerVariable } from "../../../cli/commands/sim/seed_worker.ts";
import { proa, proaCommand } from "../../cli/proa.ts";
import { run } from "../../helpers/run.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { leftOut, missing } from "../../helpers/tools.ts";
import { until } from "../../helpers/until.ts";
import { hostsTest } from "../host_network.ts";

const root = join(import.meta.dirname, "../../..");
const noTracer = missing(["strace", "setfacl"]);

test("the stack of an internal error names the source file and line, and no path of the build machine", async () => {
  const file = "cli/commands/sim/seed_worker.ts";
  const lines = readFileSync(join(root, file), "utf8").split("\n");
  const line = 1 + lines.findIndex((text) => text.includes("JSON.parse(line)"));
  const { stderr } = await proa(["sim"], { env: { [seedWorkerVariable]: "1" }, stdin: "null\n" });
  expect(stderr).toMatch(new RegExp(`^TypeError: .*\\n +at .*[( ](\\./)?${file}:${line}:\\d+`, "m"));
  expect(stderr).not.toContain(root);
});

test.skipIf(noTracer !== null)(`ACLs are copied through the C library, and by no program${leftOut(noTracer)}`, () =>
  inTempDirectory(async (cwd) => {
    const script = `touch proa.1; setfacl -m u:4001:r proa.1
      strace -f -qq -e signal=none -e trace=execve,fsetxattr -o calls "$@" man -q --dir .; getfacl -cn proa.1`;
    expect((await run("sh", ["-ec", script, "sh", ...proaCommand], { cwd })).stdout).toContain("user:4001:r--");
    expect(readFileSync(join(cwd, "calls"), "utf8").match(/\b\w+(?=\()/g)).toEqual(["execve", "fsetxattr"]);
  }),
);

hostsTest(
  "a running command shortens the DNS cache, and follows a host name to its new address",
  [],
  ["a"],
  async (host) => {
    const a = host("a");
    const start = "proa node start --allowed-hosts db.test --listen-client";
    await a.start(`${start} 127.0.0.2`);
    // The watch ends before Bun's own cache of 30 s would forget the first address.
    await a.ok(`echo 127.0.0.2 db.test >> /etc/hosts
    { proa watch k -e db.test:5001 --count 1 --timeout 25s; echo "exit $?"; } >log 2>&1 &`);
    await until("the watch runs", async () => (await a.ok("cat log")).includes("watching"));
    await a.kill();
    await a.ok(`hosts=$(sed 's/.2 db.test/.3 db.test/' /etc/hosts); echo "$hosts" > /etc/hosts`);
    await a.start(`${start} 127.0.0.3`);
    await a.ok("proa put k v -e db.test:5001; until grep -q exit log; do sleep 0.1; done");
    expect(await a.ok("cat log")).toEndWith("exit 0");
  },
);
